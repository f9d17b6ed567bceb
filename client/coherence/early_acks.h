// SPDX-License-Identifier: Apache-2.0
// EarlyAcks: the rule for when a call may return before its change is committed.
//
//   A1  A close, directory operation or attribute change returns from memory only in a private
//       directory (client/names/written_directories.h), and only for an entry created there.
//   A2  Such a close concerns a file that has InodeFlags::kDataPending until its data is committed.
//   A3  Nothing returns from memory while an earlier such call is over a second old.
//   A4  A removal or truncation commits after the data of all files that were closed before it.
//   A7  A file that this mount has synced is removed, renamed or replaced only by a commit.
//   A8  Attributes that the commit of a new file's data would undo go with that commit, or behind
//       it in the log. They never become durable before it, since an mtime ends the mark of A2.
//   A10 An attribute change of a private tree's top directory commits after all closed files.
//
// A file is *new* for as long as its directory is private and the mark of A2 is in force: until the
// first commit of its data is due. Calls on a new file need not wait for that data, through
// whichever handle they come, because a crash cannot leave the file readable without it.
//
// Nothing of a kernel thread returns from memory, except writes.
// With `sole_writer`, a close after pure appends returns from memory too.
// single-thread: the loop.
#pragma once

#include <deque>

#include "client/coherence/flusher.h"
#include "client/coherence/synced_files.h"

namespace lumeofs::client {

class EarlyAcks {
public:
    EarlyAcks(Loop& loop,
              MetaClient& meta,
              KnownNames& names,
              Flusher& flusher,
              const ClientOptions& options)
        : loop_(loop), meta_(meta), names_(names), flusher_(flusher), options_(options) {}

    Deferred allowed() const { return options_.deferred(); }  // by the mount options
    bool may_log_names();
    bool may_defer_data();  // that of a close or a fallocate
    bool is_new(const Inode& inode) const;
    // For a writer's open. True: the file was closed empty, and is new again. The end of its mark
    // had not left the log, so the cluster never has the file without it.
    bool reopen_new(const InodePtr& inode, int32_t pid);
    // True if this close need not wait; it is then recorded. Requires: the write lease is usable.
    bool close_early(const Handle& file);

    // False if the data of all closed files is committed, or precedes further entries of the name
    // log. Otherwise `then` is called when that is so. The data of `removed` does not count.
    bool wait_for_closed_data(InodeId removed, const Task& then);
    // Calls `then` when the present entries of the name log are committed or dropped.
    void after_log(const Task& then);

    void inherit_closed(const InodePtr& inode) {
        closed_.push_back({inode, inode->last_change(), loop_.now()});
    }
    bool has_closed_data() const;  // that is not committed
    void forget_committed();
    SyncedFiles& synced() { return synced_; }

private:
    struct Closed {
        InodePtr inode;
        uint64_t last_change = 0;
        Nanos at = 0;

        bool is_settled() const;
    };

    bool keeps_up();

    Loop& loop_;
    MetaClient& meta_;
    KnownNames& names_;
    Flusher& flusher_;
    const ClientOptions& options_;
    std::deque<Closed> closed_;  // oldest first
    SyncedFiles synced_;
};

}  // namespace lumeofs::client
