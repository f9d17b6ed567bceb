// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/health.h"

#include "common/base/log.h"

namespace lumeofs::store {

Status Health::check(const Status& status) {
    if (status.code() == Errc::corrupt || status.code() == Errc::nospc) return status;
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

void Health::note_full() {
    LFS_LOG(error, "disk {} ({}): writes wait until its file system has free space", disk_, dir_);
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
