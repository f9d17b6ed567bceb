// SPDX-License-Identifier: Apache-2.0
// Outbox: what the chunks of a node have to say to other nodes and to metad, put together: what is
// asked in one turn of the loop goes at its end, in one message to each.
//
// There is a new one for each start of the node; what comes back later finds nothing.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "chunkd/replication/base/context.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

inline constexpr size_t kGathersPerMessage = 256;
inline constexpr size_t kListedInDoubt = 16 * 1024;  // of a returning primary's chunks, at once

class Outbox : public SharedLifetime<Outbox> {
public:
    struct Events {
        // Metad has said this: to be adopted.
        std::function<void(const wire::ConfigReplyT&)> on_configs;
        // It has answered about this chunk, and what it said was adopted; not ok: it could not be.
        std::function<void(ChunkId, const Status&)> on_answered;
        // It has no node with room for a copy of this chunk, except possibly its joiner.
        std::function<void(ChunkId, bool has_joiner)> on_full;
        std::function<void(NodeId)> on_link_failed;
        // Another node has doubts about these chunks, which are ours to settle.
        std::function<void(const std::vector<ChunkId>&)> on_doubts;
    };
    Outbox(ReplicaHost& host, Events on) : host_(host), on_(std::move(on)) {}

    // --- other nodes
    void gather(NodeId node, ChunkId chunk, const Configuration& config, GatherDone done);
    void send_commit_point(NodeId node, ChunkId chunk, const WriteName& name);
    // Asks once for the chunks that it has doubts about.
    void ask_doubts(NodeId node);
    // --- metad
    void report(ChunkId chunk, Epoch epoch, std::vector<NodeId> failed, Errc why);
    // Whether some chunk has just reported this node for not answering.
    bool is_reported_silent(NodeId node) const;
    // Asks whether the chunk may go on from a copy that ends with `left`: no member has a
    // whole one. `holder`: the joiner has that copy, and is to lead.
    void ask_to_go_on(ChunkId chunk, Epoch epoch, const WriteName& left, NodeId holder);
    // Asks for the chunk's configuration, to adopt it.
    void ask_config(ChunkId chunk);

private:
    struct AskedGather {
        ChunkId chunk;
        Configuration config;
        GatherDone done;
    };

    void at_end(bool* asked, void (Outbox::*run)());
    void say(NodeId node, Errc why, ChunkId chunk);
    void send_gathers();
    void send_gather(NodeId node, std::vector<AskedGather> asked);
    void send_commit_points();
    void send_reports();
    void send_report(wire::ReportMembersT message);
    void send_config_requests();
    void configs_came(const std::vector<uint64_t>& asked, const Result<wire::ConfigReplyT>& reply);

    ReplicaHost& host_;
    const Events on_;
    std::map<NodeId, std::vector<AskedGather>> gathers_;
    std::map<NodeId, std::vector<wire::CommitPoint>> commit_points_;
    std::set<NodeId> doubts_told_;
    std::vector<wire::MemberFailureT> reports_;
    std::map<std::pair<NodeId, Errc>, Nanos> said_;  // when people heard of it last
    std::map<NodeId, Nanos> reported_silent_at_;
    std::set<uint64_t> configs_wanted_;  // questions for metad; one message is on its way at a time
    bool asking_configs_ = false;
    bool gathers_asked_ = false;
    bool points_asked_ = false;
    bool reports_asked_ = false;
    bool configs_asked_ = false;
};

}  // namespace lumeofs::replication
