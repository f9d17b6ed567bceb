// SPDX-License-Identifier: Apache-2.0
// chunkds: registration, heartbeats with node leases, fences, removals and orders, reports of what
// they hold (schema/cluster.fbs). Everything is answered after a read barrier, so that a deposed
// leader renews nobody [26 deposed leader renews]. single-thread: the metad loop.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "metad/chunks/configs/class_placement.h"
#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/configs/join_commits.h"
#include "metad/service/boot_reports.h"
#include "metad/service/leader.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {

class NodeService {
public:
    struct Events {
        // A fence may have come into force. Not for every heartbeat: this walks all sessions.
        std::function<void()> fence_progress;
        std::function<void(NodeId, ChunkId, Epoch)> adopted;  // durably, by an order
        std::function<void()> joined;                         // or a joiner was given up
        std::function<void(const wire::ChunkReportT&)> reported;
        // The primary has asked the members, by the order of this number.
        std::function<void(NodeId, ChunkId, uint64_t)> checked;
        // An order to encode, or to mend a shard, has ended.
        std::function<void(const wire::OrderT&, const Result<uint32_t>& blocks)> ended;
    };
    NodeService(Leader& leader, ConfigService& configs, OldMetadata& old, Events events)
        : leader_(leader), configs_(configs), old_(old), events_(std::move(events)) {}

    void handle(const std::shared_ptr<RpcPeer>& peer, const RpcRequest& request);
    void peer_closed(const RpcPeer* peer);
    // Encoded reply of the type that the request's operation has, for errors outside of it.
    static Bytes error_for(const wire::NodeRequestT& request,
                           Errc code,
                           const std::string& text,
                           NodeId leader,
                           const std::string& leader_address);

private:
    void dispatch(const std::shared_ptr<RpcPeer>& peer,
                  const wire::NodeRequestT& request,
                  const Responder& responder);
    Errc judge_standing(const wire::NodeOpUnion& op);
    void register_node(const std::shared_ptr<RpcPeer>& peer,
                       const wire::RegisterT& op,
                       const Responder& responder);
    bool group_0_agrees(const wire::RegisterT& op);
    std::unique_ptr<wire::VolumeListT> volume_list();
    void fill_cluster(wire::RegisterReplyT* reply);
    void heartbeat(const std::shared_ptr<RpcPeer>& peer,
                   const wire::HeartbeatT& op,
                   const Responder& responder);
    void take_goodbye(LiveNode& node, Bytes reply, const Responder& responder);
    void save_for_next_leader(LiveNode& node, std::function<void(bool)> done);
    bool is_removed(NodeId id) const;
    std::string refusal(NodeId id, const std::string& address, Errc code, std::string text);
    bool tell_removals(LiveNode& node, wire::HeartbeatReplyT* reply);
    bool tell_fences(uint64_t acked, wire::HeartbeatReplyT* reply);
    void finish_orders(LiveNode& node, const wire::HeartbeatT& beat);
    void order_removals(LiveNode& node);
    void give_orders(LiveNode& node, wire::HeartbeatReplyT* reply);
    wire::ConfigReplyT get_configs(const wire::GetConfigsT& op);
    wire::ConfigReplyT chunk_report(const wire::ChunkReportT& op);

    Leader& leader_;
    ConfigService& configs_;
    OldMetadata& old_;
    Events events_;
    JoinCommits joins_{leader_.chunkds, configs_};
    BootReports boots_{leader_};
};

}  // namespace lumeofs::metad
