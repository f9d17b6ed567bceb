// SPDX-License-Identifier: Apache-2.0
// Losses: the ledger of acknowledged changes that a mount may lose, or has lost, and the rule for
// what may follow (docs/GUARANTEES.md).
//
//   L1  Every acknowledged change is durable, an *exposure*, or recorded as a loss.
//   L2  A file that has lost data other than appends is *marked*. It gets no new name until it is
//       written anew or touched.
//   L3  A loss that no write or fsync has reported *fences* its author, who can create, remove,
//       truncate, rename and link nothing, nor read the files that lost data.
//   L4  A fence binds no other user, unless it is root's. After a lack of space it stops no
//       removal, and no creation unless a directory operation was lost.
//   L5  A marked *output* (inode/unwritten.h) also gets InodeFlags::kDataPending, so that nobody
//       reads it, unless a write or fsync through a handle that still works has reported the loss.
//   L6  A fence for lost data ends with its files: when each is removed, emptied or touched. The
//       author may always do that. It may also save its last one again: it may use the name that
//       the file had before a rename from memory, and rename a file over it if it is incomplete.
//
// A failed write-back, a conflict after an outage and a crash all turn exposures into losses here.
// Each kind of call then receives the error once: a reader does not use up that of an fsync.
// Losses is large on purpose: it is the only place that decides what may follow a loss.
// single-thread: the loop.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "client/inode/inode.h"
#include "client/inode/loss_table.h"

namespace lumeofs::client {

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
    void buffered(const Caller& caller, const Handle& file, LossKind kind);  // data or appends
    void closed(const Handle& file);  // a close returns without waiting
    void released(const Handle& file);
    void renamed(InodeId ino, const Location& from);  // from memory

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

    // --- the rule. `subject` is the file that is removed, named or read, if that is known,
    // and `redone` the lost file that the call helps to save again (L6).
    Status admit(const Caller& caller, Act act, InodeId subject = {}, InodeId redone = {});
    InodeId renamed_from(const Caller& caller, const Location& name) const;  // it fences the caller
    InodeId former_directory(const Caller& caller) const;  // of such a file; 0: none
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
    void discarded(InodeId ino, const Counts& began);  // it was emptied or touched
    void found_missing(InodeId ino);                   // the leader does not have it
    // A write has failed with a predecessor's crash. The handle's next write fails too.
    void write_failed(const Handle& file) { end_fences(file); }
    std::vector<FenceStatus> fences() const;  // one for each author
    void accept(uint32_t uid);                // root accepts those of all users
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
    using Fences = std::set<std::tuple<Author, Act>>;  // and the calls that they stop

    const Fences& distinct_fences();
    void lose(const LossKey& exposure, uint8_t flags, Errc error, uint64_t foreign_version);
    void put_mark(InodeId ino, uint8_t flags, Errc error, uint64_t foreign_version);
    void raise_fence(const LossKey& key, uint8_t flags, Errc error);
    bool is_fenced_for(const Caller& caller, InodeId ino) const;  // for its data
    bool is_fenced_only_for(const Caller& caller, InodeId ino) const;
    bool end_fences(const Handle& file);  // false: it had none
    void put_error(const LossKey& key, uint8_t flags, Errc error);
    void keep_readable(InodeId ino);
    void fail_barriers(Errc error);
    Status take(const LossKey& key);

    const Handles& handles_;
    const OnLoss policy_;
    LossTable exposed_;
    LossTable lost_;
    Fences distinct_;
    uint64_t distinct_at_ = 0;  // changes of `lost_`
    Counts counts_;
};

}  // namespace lumeofs::client
