// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/core.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/wire/codec.h"
#include "metad/leader/cluster_settings.h"
#include "metad/namespace/apply/command_time.h"
#include "metad/namespace/apply/format.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/nodes.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kClockJitter = 2 * kSecond;  // a smaller difference is not worth a record

}  // namespace

LeaderCore::LeaderCore(Loop& loop_in,
                       Consensus& consensus_in,
                       StateMachine& state_in,
                       const ServiceSettings& settings_in,
                       Prng prng_in)
    : loop(loop_in),
      consensus(consensus_in),
      state(state_in),
      settings(settings_in),
      cluster(settings.cluster ? settings.cluster
                               : std::make_shared<ClusterView>(state, consensus)),
      prng(prng_in),
      since(loop_in.now()),
      term(consensus_in.term()),
      requests(std::make_shared<RequestStats>(loop)) {
    lease_lengths.inherit();
}

Nanos LeaderCore::expected_time(Nanos local) const {
    return last_time_.cluster == 0 ? state.last_now_ns() + (local - since)
                                   : last_time_.cluster + (local - last_time_.local);
}

int64_t LeaderCore::cluster_time() {
    // In this order, a pause between the two readings cannot put cluster time ahead.
    const Nanos wall = loop.wall_now();
    const Nanos local = loop.now();
    const Nanos elapsed = local - last_time_.local, expected = expected_time(local);
    // Only a small adjustment of the wall clock counts as elapsed time. A mount's timestamps do
    // not, nor does the part of a large step that passes them.
    const Nanos adjusted = moved_time(moved_time(wall, -last_time_.wall), -elapsed);
    const Nanos counted = last_time_.cluster == 0     ? kClockStepMin
                          : adjusted <= kClockStepMin ? std::max<Nanos>(adjusted, 0)
                                                      : 0;
    last_time_ = {
        command_time(last_time_.cluster, elapsed, state.last_now_ns(), wall), local, wall};
    const Nanos step = last_time_.cluster - expected;
    const bool is_step = std::abs(step) > kClockStepMin || step > counted + kClockJitter;
    if (is_step && format().has(Feature::clock_corrections)) {
        clock_offset_ = clock_offset_.value_or(record::ClockOffset::load(records()).offset) + step;
        has_unproposed_step_ = true;
    }
    return last_time_.cluster;
}

Nanos LeaderCore::retention_time() {
    const Nanos now = cluster_time();
    return now - clock_offset_.value_or(record::ClockOffset::load(records()).offset);
}

Nanos LeaderCore::recorded_time() const {
    const Nanos stored = record::ClockOffset::load(records()).offset;
    return expected_time(loop.now()) - clock_offset_.value_or(stored) + stored;
}

// The stored offset alone would miss a step that undoes one whose record is still on its way.
bool LeaderCore::has_unrecorded_step() const {
    if (!clock_offset_) return false;
    const Nanos stored = record::ClockOffset::load(records()).offset;
    return has_unproposed_step_ || std::abs(*clock_offset_ - stored) > kClockJitter;
}

// A client has its time from the leaders, and an earlier one may have been ahead of this one (N8).
// The margin counts from the clock: the cluster's time follows the clients [102 a ratchet of time].
Nanos LeaderCore::latest_time() { return std::max(cluster_time(), loop.wall_now() + kMinute); }

void LeaderCore::propose_raw(wire::CommandOpUnion op, std::function<void(Result<Bytes>)> done) {
    if (const uint32_t needed = needed_format(op); needed > format().number) {
        const Status refusal(Errc::nosys,
                             fmt::format("this needs cluster format {}, but the cluster has {}: "
                                         "see `lumeofs upgrade status`",
                                         needed,
                                         format().number));
        return loop.post(guarded([done, refusal] { done(refusal); }));
    }
    wire::CommandT command;
    command.now_ns = cluster_time();
    if (state.reign().id != reign) command.reign = reign;
    std::optional<RecordChange> trash_time;
    if (has_unrecorded_step()) {
        trash_time = record::TrashTime{command.now_ns - *clock_offset_}.save();
        has_unproposed_step_ = false;
    } else if (!format().has(Feature::clock_corrections)) {
        trash_time = trash_time_before_step(records(), state.last_now_ns(), command.now_ns);
    }
    if (trash_time) {
        command.op = trash_time->command();
        consensus.propose(wire::encode<wire::Command>(command), [](const Result<Bytes>&) {});
    }
    command.op = std::move(op);
    consensus.propose(wire::encode<wire::Command>(command), guarded(std::move(done)));
}

void LeaderCore::propose(wire::CommandOpUnion op,
                         std::function<void(Result<wire::MetaReplyT>)> done) {
    propose_raw(std::move(op), [done = std::move(done)](const Result<Bytes>& bytes) {
        done(bytes ? wire::decode<wire::MetaReply>(*bytes) : bytes.status());
    });
}

const Records& LeaderCore::records() const {
    node_rows();
    return records_;
}

const SettingValues& LeaderCore::config() const {
    node_rows();
    return config_;
}

ClusterFormat LeaderCore::format() const { return record::Format::load(records()); }

void LeaderCore::propose(const RecordChange& change, std::function<void(Status)> done) {
    propose(change.command(), [done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
        if (done) done(reply ? Status(static_cast<Errc>(reply->errc)) : reply.status());
    });
}

bool LeaderCore::is_removed(NodeId id) const {
    return record::RemovedChunkd::exists(records(), id);
}

bool LeaderCore::is_decommissioning(NodeId id) const {
    return record::Decommission::load(records(), id).has_value();
}

bool LeaderCore::is_in_maintenance(NodeId id) const {
    return record::Maintenance::load(records(), id, loop.wall_now()).has_value();
}

bool LeaderCore::is_stopped() const { return record::ClusterStop::load(records()).has_value(); }

bool LeaderCore::is_drained(NodeId id) const {
    return is_in_maintenance(id) || is_decommissioning(id);
}

const std::vector<NodeRow>& LeaderCore::node_rows() const {
    if (const uint64_t now = state.nodes_version(); now != node_rows_version_) {
        const auto same = [](const NodeRow& a, const NodeRow& b) {
            return a.id == b.id && a.address == b.address && a.incarnation == b.incarnation &&
                   a.state == b.state && a.role == b.role;
        };
        std::vector<NodeRow> rows = state.nodes();
        auto old = node_rows_.begin();  // both ascend, and rows never go
        for (const NodeRow& row : rows) {
            while (old != node_rows_.end() && old->id < row.id) ++old;
            if (old == node_rows_.end() || !same(*old, row)) node_versions_[row.id] = now;
        }
        node_rows_ = std::move(rows);
        records_ = state.records();
        config_ = settings.file.overridden_by(stored_settings(records_));
        node_rows_version_ = now;
    }
    return node_rows_;
}

bool LeaderCore::changed_since(NodeId id, uint64_t nodes_version) const {
    const auto it = node_versions_.find(id);
    return it == node_versions_.end() || it->second > nodes_version;
}

Bytes encoded(const wire::MetaReplyT& reply) { return wire::encode<wire::MetaReply>(reply); }

Bytes error_reply(Errc code, std::string_view text) {
    wire::MetaReplyT reply;
    reply.errc = static_cast<uint16_t>(code);
    reply.text = text;
    return encoded(reply);
}

}  // namespace lumeofs::metad
