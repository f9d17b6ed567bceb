// SPDX-License-Identifier: Apache-2.0
// RollCall: asks every server that counts as online whether it is still there.
//
// Leases and heartbeats show a failure only seconds later, so a status that somebody requests is
// preceded by a round. It ends when each server has responded or counts as down: after one round
// trip in a healthy cluster, and after about two seconds at most. Requests that arrive during a
// round share the next one. Only reports use the outcome; leases and repairs do not.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

class RollCall {
public:
    explicit RollCall(const JobContext& context)
        : leader_(context.parts.leader), asker_(context.asker) {}

    // `then` may come from inside.
    void take(Task then);
    // The chunkd has missed a round, and has sent no heartbeat since.
    bool is_missing(NodeId chunkd) const;

private:
    void begin_round();
    void ask(const std::string& address, NodeId node, bool is_metad);
    void poll();
    void end_round_if_complete();

    Leader& leader_;
    Asker& asker_;
    uint64_t round_ = 0;
    Nanos began_ = 0;
    std::vector<Task> current_, next_;
    std::set<NodeId> metads_, chunkds_;  // that the round waits for
    std::map<NodeId, Nanos> missed_at_;
};

}  // namespace lumeofs::metad
