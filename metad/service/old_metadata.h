// SPDX-License-Identifier: Apache-2.0
// OldMetadata: all metads were put back to an earlier state, and only the chunkds can tell [18].
//
// Such metads would give the ids of chunks again, and name epochs that the chunkds have left
// behind. So each chunkd keeps the newest Standing that it has obeyed on its disks, and says it
// with each beat. A leader that lacks it is *outdated*, and serves nobody. That is a directive:
// later elections raise the term and the index, and would hide it.
//
// People bring the right disks back, or they order the *adoption* of what there is:
//   1. a new generation begins, in front of all ids, epochs and incarnations;
//   2. all sessions end, as their mounts remember what is no more;
//   3. each chunk gets an epoch of that generation, a page in each command.
// Each step may be repeated, and a new leader goes on. Chunks that this metadata does not know stay
// on the disks. single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"
#include "metad/service/session_service.h"

namespace lumeofs::metad {

class OldMetadata {
public:
    static constexpr const char* kRefusal =
        "the metads have an earlier state than the cluster had: `lumeofs status` says what helps";

    OldMetadata(Leader& leader, SessionService& sessions)
        : leader_(leader), sessions_(sessions), first_index_(leader.state.applied().value) {}

    // Neither clients nor chunkds are served.
    bool stops_service() const;
    bool awaits_witness() const;  // for a moment: names are served whatever the chunkds do
    wire::Standing standing() const;
    // Requires: a read barrier since the chunkd has said it; a deposed leader lacks it, too.
    void compare(NodeId node, const wire::Standing* obeyed);
    void adopt(std::function<void(Status)> done);
    void tick();

private:
    void decide(Directive kind, uint64_t generation, std::function<void(Status)> done);
    void begin_generation(uint64_t generation);
    void raise_epochs();
    void step(wire::CommandOpUnion op);

    Leader& leader_;
    SessionService& sessions_;
    const uint64_t first_index_;  // of this term: earlier leaders have applied no more
    int proposed_ = 0;            // commands without an answer
    ChunkId raised_to_;
    bool has_witness_ = false;
};

}  // namespace lumeofs::metad
