// SPDX-License-Identifier: Apache-2.0
// LossKeeper: the background work after a loss (inode/losses.h). It moves marks into the cluster,
// where they bind all hosts, logs new fences, and ends those whose files other hosts have removed.
//
// A mark is set only on the version of the inode that was just read, so it never follows a rewrite.
// A cluster that does not take a mark leaves it to this mount. single-thread: the loop.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "client/inode/inodes.h"
#include "client/names/known_names.h"
#include "common/base/lifetime.h"

namespace lumeofs::client {

class LossKeeper {
public:
    LossKeeper(Loop& loop, KnownNames& names, Inodes& inodes, const ClientOptions& options)
        : loop_(loop), names_(names), inodes_(inodes), options_(options) {}

    void tick();
    // False: no mark is on its way to the cluster.
    bool send_marks();
    void when_marks_sent(Task done);

    std::vector<InodeId> marked() const;  // the first that only this mount knows

private:
    bool is_settled(InodeId ino) const;
    bool was_interrupted(const Status& status, const Losses::Counts& before) const;
    void on_attributes(InodeId ino, const MetaAnswer& answer);
    void end_try(InodeId ino, bool is_refused);
    void look_for_files(const Author& author, std::vector<InodeId> files);

    Loop& loop_;
    KnownNames& names_;
    Inodes& inodes_;
    const ClientOptions& options_;
    std::set<InodeId> sending_;
    std::vector<Task> waiting_for_marks_;
    InodeId next_;                       // of the present pass over the marks
    std::map<InodeId, Nanos> refusals_;  // the time of the next try
    std::set<Author> logged_;
    std::set<Author> looking_for_files_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::client
