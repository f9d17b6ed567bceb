// SPDX-License-Identifier: Apache-2.0
#include "client/ops/lock_fence.h"

#include <algorithm>

#include "common/wire/footprint.h"

namespace lumeofs::client {

void LockFence::declare(std::vector<wire::OpenRecordT>& opens) const {
    const std::set<InodeId> locked = locks_.held_in_outage();
    std::set<InodeId> missing = locked;
    missing.insert(abandoned_.begin(), abandoned_.end());
    for (const wire::OpenRecordT& open : opens) missing.erase(InodeId{open.ino});
    for (const InodeId ino : missing) opens.emplace_back().ino = ino.value;
    for (wire::OpenRecordT& open : opens) {
        open.locked = locked.contains(InodeId{open.ino});
        open.abandoned = abandoned_.contains(InodeId{open.ino});
    }
}

bool LockFence::is_guarded(int32_t pid) const {
    return !holders_known_ || pid == 0 || (options_.is_dying && options_.is_dying(pid)) ||
           !locks_.lost().check(pid).is_ok();
}

// Only writes record their process.
bool LockFence::has_guarded_changes(const Inode& inode) const {
    if (inode.lease.is_exclusive() || inode.may_store()) return true;
    if (!inode.dirty()) return false;
    const std::vector<int32_t>& writers = inode.writers.pids();
    return writers.empty() || (inode.held && inode.held->gathered != SetAttrs{}) ||
           std::ranges::any_of(writers, [this](int32_t pid) { return is_guarded(pid); });
}

void LockFence::on_locks_lost(const std::vector<uint64_t>& inodes) {
    losses_ += inodes.size();
    holders_known_ = true;
    std::set<InodeId> files;
    for (const uint64_t ino : inodes) {
        const Locks::Loss loss = locks_.lose(InodeId{ino});
        holders_known_ &= loss.holders_known;
        if (loss.was_held) files.insert(InodeId{ino});
    }
    // A process that believes it holds the lock must not go on through a descriptor or mapping.
    for (const auto& [id, file] : inodes_.handles()) {
        if (files.empty() || !file->writer || !file->inode || file->inode->is_lost()) continue;
        if (file->opener == 0 || !locks_.lost().check(file->opener).is_ok())
            files.insert(file->ino);
    }
    for (const auto& [ino, inode] : inodes_.all()) {
        if (has_guarded_changes(*inode)) files.insert(ino);
    }
    const bool drops_log =
        std::ranges::any_of(files, [this](InodeId ino) { return log_.position_of(ino) != 0; }) ||
        std::ranges::any_of(log_.entries(), [this](const NameLog::Entry& entry) {
            return !entry.done && is_guarded(entry.thread);
        });
    for (const NameLog::Entry& entry : log_.entries()) {
        if (drops_log && entry.done) files.insert(entry.touched.front().first);
    }
    withdraw(files, drops_log);
}

void LockFence::withdraw(const std::set<InodeId>& files, bool drops_log) {
    const std::vector<MetaDone> failed =
        meta_.withdraw([&](Change change, const wire::MutationT& mutation, int32_t pid) {
            if (mutation.batch) return drops_log;
            const InodeId file = wire::footprint_of(mutation.op).write_lease;
            return file ? files.contains(file) : change != Change::recovery && is_guarded(pid);
        });
    for (const InodeId ino : files) {
        abandoned_.insert(ino);
        pages_.on_lease_gone(inodes_.find(ino));
        leases_.abandon(ino);
    }
    if (drops_log) log_.lose_session();
    for (const MetaDone& done : failed)
        done({Status(Errc::io, "a lock was lost while the request was under way"), {}});
}

}  // namespace lumeofs::client
