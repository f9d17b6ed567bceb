// SPDX-License-Identifier: Apache-2.0
// LeaderCore: the part of a leadership that all its services need: the replicated state, proposals,
// cluster time and credentials. It is made when the first entry of the term is applied, and
// destroyed when the leadership ends.
//
// Nothing in here is needed for safety after a crash of this node: what must survive is in the
// replicated state. Callbacks that outlive the leader are cut off by guarded().
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/base/settings.h"
#include "common/env/request_stats.h"
#include "metad/leader/disk_room.h"
#include "metad/leader/lease_lengths.h"
#include "metad/leader/passes.h"
#include "metad/leader/volume_map.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

struct ServiceSettings {
    NodeId self;
    SettingValues file;          // of this metad's configuration; see LeaderCore::config()
    bool grow_replicas = false;  // the file's numbers of replicas are a goal (replica_growth.h)
    Nanos maintenance = 600 * kSecond;  // node_timeout after a clean stop
    // A leader waits so long for a lease to expire. It may grant shorter ones (lease_lengths.h).
    Nanos node_lease = kNodeLease;
    Nanos client_lease = kClientLease;
    uint32_t joins_per_node = 8;  // replicas that one node is being filled with at a time
    uint64_t coded_min_bytes = uint64_t{1} << 20;  // shorter chunks would save no space
    std::shared_ptr<auth::ClusterKeys> keys = {};  // null: it has none
    std::shared_ptr<ExportRules> exports = std::make_shared<ExportRules>();
    uint32_t group = 0;
    std::shared_ptr<ClusterView> cluster = {};  // null: the own state, of group 0
    uint64_t counted_chunks_max = 20'000;       // by a rebalance (balancer.h)
};

class LeaderCore : public SharedLifetime<LeaderCore> {
public:
    LeaderCore(Loop& loop_in,
               Consensus& consensus_in,
               StateMachine& state_in,
               const ServiceSettings& settings_in,
               Prng prng_in);

    Loop& loop;
    Consensus& consensus;
    StateMachine& state;
    ServiceSettings settings;                    // changed by lease_lengths
    const std::shared_ptr<ClusterView> cluster;  // credentials and the map are asked there
    Prng prng;
    const Nanos since;  // when this leadership began
    const Term term;
    const uint64_t reign = prng.fork("reign").next() | 1;

    DiskRoom disk;  // of this metad
    Passes passes{*this};
    LeaseLengths lease_lengths{*this};
    std::shared_ptr<RequestStats> requests;  // of all leaderships of this process

    // Proposes with a fresh time stamp. `done` is not called any more once leadership is lost.
    void propose(wire::CommandOpUnion op, std::function<void(Result<wire::MetaReplyT>)> done);
    // The same, for a reply that is passed on as it is.
    void propose_raw(wire::CommandOpUnion op, std::function<void(Result<Bytes>)> done);
    // The same, for the saving or erasure of a record. `done` may be empty.
    void propose(const RecordChange& change, std::function<void(Status)> done = {});
    // Of the cluster. A command that it lacks is not proposed: Errc::nosys.
    ClusterFormat format() const;

    // Read again when one has changed. The types in metad/namespace/records load from them.
    const Records& records() const;
    // The settings in force: those of `lumeofs config set`, or else those of this metad's file.
    const SettingValues& config() const;
    bool is_removed(NodeId id) const;
    bool is_decommissioning(NodeId id) const;
    bool is_stopped() const;                  // by `lumeofs cluster stop`
    bool is_in_maintenance(NodeId id) const;  // by an order that has not ended
    // In maintenance, or being decommissioned.
    bool is_drained(NodeId id) const;

    // The table of nodes, read again when one has changed.
    const std::vector<NodeRow>& node_rows() const;
    // Whether it has changed since then, as far as this leader can tell.
    bool changed_since(NodeId id, uint64_t nodes_version) const;
    // Cluster time: our wall clock, or a later time that slews towards it (cluster_time.h).
    int64_t cluster_time();
    Nanos clock_lead() { return std::max<Nanos>(cluster_time() - loop.wall_now(), 0); }
    // No later time is believed of a client.
    Nanos latest_time();
    // The cluster's time without its steps (retention_clock.h).
    Nanos retention_time();
    // The cluster's time without the steps that are not applied yet. Compare stored deadlines
    // with this one before anything is deleted.
    Nanos recorded_time() const;
    bool has_unrecorded_step() const;

private:
    Nanos expected_time(Nanos local) const;  // the cluster's, if the clock has not stepped

    struct {
        Nanos cluster = 0, local = 0, wall = 0;
    } last_time_;
    std::optional<Nanos> clock_offset_;  // once this leader has seen a step
    bool has_unproposed_step_ = false;
    mutable std::vector<NodeRow> node_rows_;
    mutable Records records_;
    mutable SettingValues config_ = settings.file;
    mutable std::map<NodeId, uint64_t> node_versions_;
    mutable uint64_t node_rows_version_ = 0;
};

// An encoded MetaReply that says what went wrong.
Bytes error_reply(Errc code, std::string_view text);
Bytes encoded(const wire::MetaReplyT& reply);

}  // namespace lumeofs::metad
