// SPDX-License-Identifier: Apache-2.0
// OldMetadata: all metads were put back to an earlier state, and only the chunkds can tell [18].
//
// Such metads would give the ids of chunks again, and name epochs that the chunkds have left
// behind. So each chunkd keeps the newest Standing that it has obeyed on its disks, and says it
// with each beat. A leader that lacks its command is *outdated*, however far it has got since, and
// serves nobody. That is a record: the next leader may not hear that chunkd.
//
// People bring the right disks back, or they order the *adoption* of what there is:
//   1. a new generation begins, in front of all ids, epochs and incarnations;
//   2. all sessions end, as their mounts remember what is no more;
//   3. each chunk gets an epoch of that generation, a page in each command;
//   4. the chunkds return, and clients wait for the chunks to be located (ChunkLocator).
// Each step may be repeated, and a new leader goes on. Chunks that this metadata does not know stay
// on the disks until a person frees them (metad/jobs/restore/review.h).
//
// An adoption lasts, in effect, until a chunkd has registered: one that says before then that this
// generation was begun once already makes it begin the next, as nothing on the chunkds is of ours.
// single-thread: the metad loop.
#pragma once

#include "metad/chunks/state/chunk_scan.h"
#include "metad/service/leader.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {

class OldMetadata {
public:
    static constexpr const char* kRefusal =
        "the metadata was rolled back to an earlier state: see `lumeofs status`";

    OldMetadata(Leader& leader, SessionService& sessions) : leader_(leader), sessions_(sessions) {}

    // Neither clients nor chunkds are served.
    bool stops_service() const;
    bool stops_clients() const;
    bool has_chunkd() const;      // one is online
    bool awaits_witness() const;  // for a moment: names are served whatever the chunkds do
    bool is_adopting() const;     // and until the chunkds have had the time to come back
    wire::Standing standing() const;
    // Requires: a read barrier since the chunkd has said it; a deposed leader lacks it, too.
    void compare(NodeId node, const wire::Standing* obeyed);
    void adopt(std::function<void(Status)> done);
    void tick();

private:
    bool is_locating() const;
    bool is_unused_generation() const;
    void note(const RecordChange& change, std::function<void(Status)> done = {});
    void begin_generation(uint64_t generation);
    void raise_epochs();
    void end_adoption();
    void step(wire::CommandOpUnion op);

    Leader& leader_;
    SessionService& sessions_;
    int proposed_ = 0;  // commands without an answer
    ChunkScan epoch_scan_;
    bool has_witness_ = false;
    Nanos adopting_until_ = 0;
};

}  // namespace lumeofs::metad
