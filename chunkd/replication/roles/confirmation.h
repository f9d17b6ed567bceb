// SPDX-License-Identifier: Apache-2.0
// Confirmation: whether our copy is as new as what others know of.
//
// A disk that lost the end of its log, or all of it, or is an older image of itself, opens without
// an error and has less than it had answered for. Commits are a prefix, and every member has them.
// So whoever knows a commit point knows how far each whole copy must reach, and one that ends
// before it is none:
//   - of a member: the primary has it taken out, and filled again. Writes in doubt are sent again
//     in any case; committed ones are not, so nothing else would bring them back.
//   - of the primary: any member's commit point tells it when it gathers; another one takes over.
//     Without this its old bytes would be "the truth" and win over all good copies [5].
// Metad knows it too: clients' commits say how far a chunk has got. A primary asks it before it
// settles. A copy that was loaded from the disk is not read from until it is confirmed: when
// another confirmed copy ends with the same write, when the chain goes on from its end, or when
// it has been settled. That costs one small message at the first read after a start. Without a
// primary all others may be unconfirmed, so metad is asked, too. If no other member can be
// reached the copy is the best there is, and serves; but not a client that knows of a later
// write, because it made the write or because metad named it. The client is not believed beyond
// that: only its own read waits. Until metad has answered this start's report of the chunk, it is
// asked first.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/replication/copies/local_copy.h"

namespace lumeofs::replication {

template <typename T>
using PeerAnswer = std::function<void(T, Buffer)>;

class Confirmation {
public:
    Confirmation(ReplicaHost& host, ChunkReplica& replica, LocalCopy& copy)
        : host_(host), replica_(replica), copy_(copy) {}

    // Asks another member whether its copy ends as ours does.
    void ask(Nanos now);
    // Metad has answered. True if it was only asked whether we are a member. The others are asked
    // then, as ever: they know of writes that no commit has named yet.
    bool ask_if_held_back();
    // A fenced session may have left a write on the primary that no member has heard of. False
    // until the primary's copy has been seen to end like ours since the latest fence.
    bool matches_primary() const { return matched_fences_ == host_.fence_count(); }
    void compare_with_primary();  // then the waiting requests run again
    // Another member asks us.
    void answer(const Configuration& config, const PeerAnswer<wire::CompareReplyT>& answer) const;

    // --- what clients have committed, as metad says
    const WriteName& reached() const { return reached_; }
    void told_reached(const WriteName& reached);
    Nanos heard_at() const { return heard_at_; }
    // Since this start, or the chunk is younger than that. If not, metad is asked.
    bool has_heard_metad();
    void ask_metad();
    void ask_metad_anew() { metad_asked_at_ = 0; }
    // False: metad has not answered yet. A copy that ends before is no whole one from now on.
    bool measure();

private:
    // `done` gets false if there is no answer, too.
    void compare(NodeId node, const std::function<void(bool is_equal)>& done);
    bool ends_alike(NodeId node, const RpcReply& rpc);

    ReplicaHost& host_;
    ChunkReplica& replica_;
    LocalCopy& copy_;
    bool asking_ = false;
    bool held_back_ = false;
    bool asking_primary_ = false;
    size_t matched_fences_ = 0;
    uint32_t tries_ = 0;
    Nanos not_before_ = 0;
    WriteName reached_;   // a whole copy ends there or later
    Nanos heard_at_ = 0;  // 0 = not since it was loaded
    Nanos metad_asked_at_ = 0;
};

}  // namespace lumeofs::replication
