// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/health.h"

#include "common/base/log.h"
#include "common/env/shortage.h"

namespace lumeofs::store {

Status Health::check(const Status& status) {
    if (status.code() == Errc::corrupt || status.code() == Errc::nospc) return status;
    if (is_shortage(status.code())) return Status(Errc::busy, status.text());
    return require(status);
}

Status Health::require(const Status& status) {
    if (status.is_ok()) return status;
    take_out(DiskState::failed, status);
    return error();
}

void Health::note_stalled(bool stalled) {
    if (stalled && !stalled_) LFS_LOG(warn, "disk {} ({}) does not respond", disk_, dir_);
    stalled_ = stalled;
}

void Health::note_waiting(const Status& why) {
    LFS_LOG(error,
            "disk {} ({}): writes wait until {}",
            disk_,
            dir_,
            is_shortage(why.code())
                ? "this process has free file descriptors and memory: " + why.to_string()
                : "its file system has free space");
    stalled_ = true;
}

void Health::take_out(DiskState state, const Status& why) {
    if (!ok()) return;
    state_ = state;
    reason_ = why.to_string();
    LFS_LOG(error, "disk {} ({}) is taken offline: {}", disk_, dir_, reason_);
    taken_out_(why);
}

void Health::close() {
    closed_ = true;
    if (!ok()) return;
    state_ = DiskState::failed;
    reason_ = "it was removed";
    taken_out_(error());
}

}  // namespace lumeofs::store
