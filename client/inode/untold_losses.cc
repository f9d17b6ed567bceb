// SPDX-License-Identifier: Apache-2.0
#include "client/inode/untold_losses.h"

#include <algorithm>

#include "common/wire/handover.h"

namespace lumeofs::client {
namespace {

constexpr size_t kInodesNoted = 64 * 1024;

Status names_lost() { return Status(Errc::io, "directory changes were lost"); }

}  // namespace

void UntoldLosses::note(const Status& error) {
    last_ = error;
    users_told_.clear();
}

void UntoldLosses::note_data(InodeId ino, const Status& error, bool closed_early) {
    if (data_.size() >= kInodesNoted) data_.erase(data_.begin());
    const bool fails_open = closed_early || has_data(ino);
    data_[ino] = {error, fails_open ? std::set<Use>() : std::set{Use::open}, !fails_open};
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
    if (!has_ended) return;
    std::erase_if(threads_, [&](int32_t one) { return !is_unidentified(one) && has_ended(one); });
}

Status UntoldLosses::tell_data(InodeId ino, Use use) {
    const auto lost = data_.find(ino);
    if (lost == data_.end() || !lost->second.told.insert(use).second) return Status();
    ++data_told_;
    return lost->second.error;
}

bool UntoldLosses::fails_new_name(InodeId ino) const {
    const auto lost = data_.find(ino);
    return lost != data_.end() && !lost->second.told.contains(Use::new_name);
}

Status UntoldLosses::tell_fsync(InodeId ino, int32_t thread) {
    const Status data = tell_data(ino, Use::fsync);
    if (!data.is_ok() && data_.at(ino).ends_at_fsync) data_.erase(ino);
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

std::vector<InodeId> UntoldLosses::inodes() const {
    std::vector<InodeId> all(touched_.begin(), touched_.end());
    for (const auto& [ino, loss] : data_) all.push_back(ino);
    return all;
}

void UntoldLosses::save(wire::SavedLossesT* saved) const {
    for (const auto& [ino, loss] : data_) {
        wire::SavedDataLossT& one = wire::append(saved->data);
        one.ino = ino.value;
        one.errc = static_cast<uint16_t>(loss.error.code());
        for (const Use use : loss.told)
            one.told |= static_cast<uint8_t>(1 << static_cast<int>(use));
    }
    for (const InodeId ino : touched_) saved->touched.push_back(ino.value);
    saved->threads.assign(threads_.begin(), threads_.end());
    saved->last_errc = static_cast<uint16_t>(last_.code());
    saved->users_told.assign(users_told_.begin(), users_told_.end());
}

void UntoldLosses::restore(const wire::SavedLossesT& saved) {
    for (const auto& one : saved.data) {
        LostData& loss = data_[InodeId{one->ino}];
        loss.error = Status(static_cast<Errc>(one->errc));
        for (const Use use : {Use::open, Use::fsync, Use::new_name}) {
            if ((one->told >> static_cast<int>(use) & 1) != 0) loss.told.insert(use);
        }
    }
    for (const uint64_t ino : saved.touched) touched_.insert(InodeId{ino});
    threads_.insert(saved.threads.begin(), saved.threads.end());
    if (saved.last_errc != 0) last_ = Status(static_cast<Errc>(saved.last_errc));
    users_told_.insert(saved.users_told.begin(), saved.users_told.end());
}

}  // namespace lumeofs::client
