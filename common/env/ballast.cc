// SPDX-License-Identifier: Apache-2.0
#include "common/env/ballast.h"

#include <algorithm>

#include "common/base/log.h"

namespace lumeofs {
namespace {

constexpr uint64_t kFillStep = 1 << 20;

// ZFS accepts fallocate, but only extends the file.
void warn_if_sparse(File& file, const std::string& path, uint64_t size) {
    const uint64_t allocated = file.allocated_bytes();
    if (allocated == 0 || allocated >= size / 2) return;
    LFS_LOG(warn,
            "{}: this file system does not reserve space for fallocate, so the server has no "
            "emergency reserve. Keep other programs from filling it; on ZFS, set a refreservation",
            path);
}

}  // namespace

Status Ballast::open() {
    LFS_ASSIGN(file_, fs_.open(path_, {.create = true}));
    LFS_ASSIGN(held_, file_->size());
    if (held_ == 0) return ok_status();
    const Status whole = file_->allocate(0, held_);  // a copy of the directory may have holes
    if (whole.is_ok()) warn_if_sparse(*file_, path_, held_);
    if (whole.code() != Errc::nospc) return whole;
    held_ = 0;
    return file_->truncate(0);
}

Status Ballast::fill(uint64_t bytes) {
    const uint64_t before = held_;
    Status status;
    while (held_ < bytes && status.is_ok()) {
        const uint64_t step = std::min(kFillStep, bytes - held_);
        status = file_->allocate(held_, step);
        if (status.is_ok()) held_ += step;
    }
    short_ = held_ < bytes;
    if (held_ != before && status.is_ok()) status = file_->sync();
    if (before == 0 && held_ > 0) warn_if_sparse(*file_, path_, held_);
    return status.code() == Errc::nospc ? ok_status() : status;
}

Result<bool> Ballast::give(uint64_t bytes) {
    short_ = true;
    if (held_ < bytes) return false;
    LFS_TRY(file_->truncate(held_ - bytes));
    held_ -= bytes;
    LFS_TRY(file_->sync());  // a file system may keep what was freed until then
    return true;
}

}  // namespace lumeofs
