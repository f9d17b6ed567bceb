// SPDX-License-Identifier: Apache-2.0
#include "common/env/disk_probe.h"

#include <algorithm>

#include "common/env/shortage.h"

namespace lumeofs {
namespace {

Status write_probe(FileSystem& fs, const std::string& path) {
    LFS_ASSIGN(const auto file, fs.open(path, {.create = true, .direct = true}));
    Buffer block = Buffer::allocate(Buffer::kAlignment);
    std::ranges::fill(block.mutable_view(), uint8_t{'p'});  // zeros may be stored as a hole
    LFS_TRY(file->write_at(0, block.view()));
    return file->sync();
}

}  // namespace

Status probe_disk(FileSystem& fs, const std::string& path) {
    const Status status = write_probe(fs, path);
    return status.code() == Errc::nospc || is_shortage(status.code()) ? ok_status() : status;
}

}  // namespace lumeofs
