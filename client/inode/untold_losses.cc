// SPDX-License-Identifier: Apache-2.0
#include "client/inode/untold_losses.h"

#include <algorithm>

namespace lumeofs::client {
namespace {

constexpr size_t kInodesNoted = 64 * 1024;

Status names_lost() { return Status(Errc::io, "directory changes were lost"); }

}  // namespace

void UntoldLosses::note(const Status& error) {
    last_ = error;
    users_told_.clear();
}

void UntoldLosses::note_data(InodeId ino, const Status& error) {
    if (data_.size() >= kInodesNoted) data_.erase(data_.begin());
    data_[ino] = {error, {}};
    note(error);
}

void UntoldLosses::note_change(InodeId touched, int32_t thread) {
    if (touched_.size() >= kInodesNoted) touched_.erase(touched_.begin());
    touched_.insert(touched);
    if (thread != 0) threads_.insert(thread);
    note(names_lost());
}

// Another program may get the number.
void UntoldLosses::forget_threads(const std::function<bool(int32_t)>& has_ended) {
    if (has_ended) std::erase_if(threads_, has_ended);
}

Status UntoldLosses::tell_data(InodeId ino, Use use) {
    const auto lost = data_.find(ino);
    if (lost == data_.end() || !lost->second.told.insert(use).second) return Status();
    ++data_told_;
    return lost->second.error;
}

Status UntoldLosses::tell_fsync(InodeId ino, int32_t thread) {
    const Status data = tell_data(ino, Use::fsync);
    return touched_.erase(ino) + threads_.erase(thread) > 0 ? names_lost() : data;
}

Status UntoldLosses::tell_sync_of_all(uint32_t uid) {
    return users_told_.insert(uid).second ? last_ : Status();
}

Status UntoldLosses::tell_unmount() const {
    const auto unknown = [](const auto& entry) { return entry.second.told.empty(); };
    const bool any = !touched_.empty() || std::ranges::any_of(data_, unknown);
    return any && users_told_.empty() ? last_ : Status();
}

}  // namespace lumeofs::client
