// SPDX-License-Identifier: Apache-2.0
// JoinCommits: makes filled joiners members, or gives them up. One command is in flight, and the
// reports that arrive meanwhile share the next, so small chunks do not cost a commit each.
//
// A report counts only for the very filling that made the joiner's copy whole: of this epoch, by
// this start of the primary. From before the primary reports until it is answered, nothing counts
// as written that the joiner lacks; an earlier filling or start says nothing of later writes. So
// reports are checked in the task that proposes them, and no registration can come between.
// single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>
#include <vector>

#include "metad/chunks/configs/config_service.h"

namespace lumeofs::metad {

class JoinCommits {
public:
    using Done = std::function<void(wire::ConfigReplyT)>;

    JoinCommits(Chunkds& chunkds, ConfigService& configs) : chunkds_(chunkds), configs_(configs) {}

    // The reply has no grant if the change did not take effect. The primary then reports again.
    void report(const wire::JoinDoneT& join, Done done);

private:
    struct Report {
        wire::JoinDoneT join;
        Done done;
    };
    struct Accepted {
        wire::ConfigChangeT change;
        ConfigService::Grants answer;
    };

    void flush_soon();
    void flush();
    bool is_current(const wire::JoinDoneT& join, const ChunkRow& row) const;
    wire::ConfigChangeT accept(const wire::JoinDoneT& join, const ChunkRow& row);
    void answer_deleted(const Report& late);
    void commit(std::vector<Accepted> batch);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    std::deque<Report> waiting_;
    bool is_committing_ = false;
    Timer next_{leader_.loop};
};

}  // namespace lumeofs::metad
