// SPDX-License-Identifier: Apache-2.0
// Losses: the ledger of acknowledged changes that a mount may lose, or has lost, and the rule for
// what may follow (docs/GUARANTEES.md).
//
//   L1  Every acknowledged change is durable, an *exposure*, or recorded as a loss.
//   L2  A file that has lost data other than appends is *marked*. It gets no new name until it is
//       written anew or touched, but can always be removed.
//   L3  A loss that no call has reported *fences* its author, who can remove, truncate, rename and
//       link nothing. After a lost directory operation, the author can create nothing either.
//   L4  A fence binds no other user, unless it is root's. It spares the removal of files that were
//       created later, and a lack of space never stops a removal.
//   L5  A program's copy has no mark. So a marked file cannot be opened read-only by an author who
//       is fenced, or who has failed to rename or link it. Others can: databases recover from it.
//       Nor can an author open a file for whose lost appends it is fenced.
//   L6  A fence for lost data ends with its files: when each is removed, emptied or touched. The
//       author may always do that, and may rename another file over the last of them, unless it
//       has tried to read that one.
//
// A failed write-back, a conflict after an outage and a crash all turn exposures into losses here.
// Each kind of call then receives the error once: a reader does not use up that of an fsync.
// Losses is large on purpose: it is the only place that decides what may follow a loss.
// single-thread: the loop.
#pragma once

#include <map>
#include <unordered_map>
#include <vector>

#include "client/inode/inode.h"
#include "client/inode/loss_table.h"

namespace lumeofs::client {

// The flags for L5. The leader also refuses to rename an empty file that it only suspects (R3).
inline uint32_t flags_with_suspicion(const Attr& file) {
    return file.flags | (file.size == 0 ? InodeFlags::kIncomplete : 0);
}

class Losses {
public:
    using Handles = std::map<HandleId, HandlePtr>;

    enum class Act : uint8_t {
        create,
        remove,  // or truncate
        rename,  // or link
        read,
    };

    struct Counts {
        uint64_t of_data = 0;
        uint64_t of_names = 0;
        uint64_t late_errors = 0;    // given to calls that came after a loss
        uint64_t lost_in_crash = 0;  // inodes
    };

    Losses(const Handles& handles, OnLoss policy) : handles_(handles), policy_(policy) {}

    // --- exposures, before the call is answered
    void logged(const Caller& caller, InodeId ino, uint64_t position);
    // Until the file is closed, a call through `file` can report the loss of its creation.
    void logged_creation(const Caller& caller, const Handle& file, InodeId dir, uint64_t position);
    void buffered(const Caller& caller, const Handle& file, bool appends);
    void closed(const Handle& file);  // a close returns without waiting
    void released(const Handle& file);

    // --- their end
    void names_committed(InodeId ino, uint64_t position);
    void data_settled(InodeId ino, uint64_t change);
    bool has_exposed_data(InodeId ino) const;
    void data_renumbered(const Inode& inode);  // its changes were made anew
    void removed(InodeId ino);                 // it has no name left

    // --- losses
    // `mapped`: just a page of that handle was refused. Only the kernel knew of its stores, so it
    // has no exposure.
    void lose_data(const Inode& inode, Errc error, HandleId mapped = 0);
    void lose_names(Errc error);  // the whole name log

    // --- the rule. `subject` is the file that is removed, named or read, if that is known.
    Status admit(const Caller& caller, Act act, InodeId subject = {}, uint32_t inode_flags = 0);
    // For a rename or link. `victim` is the file that would lose its name, if that is known.
    Status admit_name(const Caller& caller, InodeId subject, InodeId victim);
    // A rename or link has failed, here or at the leader.
    void refused(const Caller& caller, InodeId subject, uint32_t inode_flags);
    const LossEntry* mark_of(InodeId ino) const { return lost_.find({LossKind::mark, ino}); }
    bool is_marked(InodeId ino) const { return mark_of(ino) != nullptr; }
    bool has(LossKind kind) const { return !lost_.of(kind).empty(); }
    // For a call that has waited for earlier changes since `before`.
    Status check_names_since(const Counts& before) const;
    Status check_data_since(const Counts& before) const;

    // --- the error that each call receives now
    Status tell_open(InodeId ino);
    Status tell_write(const Handle& file);
    Status check_handle(const Handle& file) const;  // for a close, which may be an exit's
    Status tell_fsync(const Handle& file);
    Status tell_fsync(const Caller& caller, InodeId ino);
    void forget_sync_error(InodeId ino);  // that of its data
    Status tell_barrier(const Caller& caller);
    Status check_unmount() const;

    // --- the end of marks
    // `wholly`: it was emptied or touched. Other changes do not count while a writer from before
    // the loss is unaware of it.
    void rewritten(InodeId ino, bool wholly);
    bool has_unaware_writer(InodeId ino) const;
    // Only read-write handles had it open, so InodeFlags::kDataPending need not keep it closed.
    bool was_open_at_loss(InodeId ino) const;
    LossTable::Range marks(InodeId from = {}) const { return lost_.from(LossKind::mark, from); }
    void bind_mark(InodeId ino, uint64_t foreign_version);
    void forget_mark(InodeId ino) { lost_.erase({LossKind::mark, ino}); }

    // --- the end of fences
    void created(InodeId ino, const Counts& began);
    void discarded(InodeId ino, const Counts& began);  // it was emptied or touched
    void found_missing(InodeId ino);                   // the leader does not have it
    // A write has failed with a predecessor's crash. The handle's next write fails too.
    void write_failed(const Handle& file) { end_fences(file); }
    std::vector<FenceStatus> fences() const;  // one for each author
    void accept(uint32_t uid);                // root accepts those of all users
    void author_left(const Author& author, const Counts& seen);
    void forget_threads(const std::function<bool(int32_t)>& has_ended);

    // --- for a successor process
    void watch(const LossTable::Watcher& watcher);
    void visit(const LossTable::Watcher& visitor) const;
    void restore(const LossKey& key, LossEntry entry);
    // After a crash. `number_of` gives the change or position that ends an exposure now. Without
    // one, it is lost.
    using NumberOf = std::function<std::optional<uint64_t>(LossKind, InodeId)>;
    void inherit_exposures(const NumberOf& number_of);

    const Counts& counts() const { return counts_; }

private:
    using Fences = std::vector<std::pair<Author, LossEntry>>;

    const Fences& distinct_fences();
    void lose(const LossKey& exposure, uint8_t flags, Errc error, uint64_t foreign_version);
    void raise_fence(const LossKey& key, uint8_t flags, Errc error);
    bool is_fenced_for(const Caller& caller, InodeId ino) const;  // for its data
    bool end_fences(const Handle& file);                          // false: it had none
    void put_error(const LossKey& key, uint8_t flags, Errc error);
    void fail_barriers(Errc error);
    Status take(const LossKey& key);

    const Handles& handles_;
    const OnLoss policy_;
    LossTable exposed_;
    LossTable lost_;
    std::unordered_map<InodeId, uint64_t> created_after_;  // this many losses
    Fences distinct_;
    uint64_t distinct_at_ = 0;  // changes of `lost_`
    Counts counts_;
};

}  // namespace lumeofs::client
