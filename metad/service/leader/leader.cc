// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/leader.h"

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/namespace/command_time.h"
#include "metad/namespace/format.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/nodes.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/leader/cluster_settings.h"
#include "metad/service/leader/porter.h"

namespace lumeofs::metad {

namespace {
constexpr Nanos kTakeAgain = 100 * kMillisecond;     // the queue was full
constexpr uint64_t kRoomyBytes = uint64_t{2} << 30;  // not filled before clients hear of it
}  // namespace

Leader::Leader(Loop& loop_in,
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
      leases(term,
             {[this](const PendingRecall& recall) { send_recall(recall); },
              [this](InodeId ino) { return state.taken(ino); },
              [this](InodeId ino, std::function<void()> done) { take(ino, std::move(done)); }}),
      readers(
          term,
          [this](const PendingRecall& recall) { send_recall(recall); },
          [this](SessionId id) { return sessions.contains(id) ? sessions.find(id)->grants : 0; }),
      pace(settings.recovery_rate, settings.joins_per_node, cluster->copy_budget),
      requests(std::make_shared<RequestStats>(loop)) {
    apply_settings(*this, settings_in);
    lease_lengths.inherit();
    for (const SessionRow& row : state.sessions()) {
        LiveSession& live = sessions.enroll(row.id);
        live.credential = row.credential;
        live.ending = row.state == SessionState::fenced;
    }
    for (const NodeRow& row : node_rows()) {
        if (row.role != static_cast<uint8_t>(Role::chunkd)) continue;
        LiveNode& live = nodes.enroll(row.id);
        live.incarnation = row.incarnation;
        live.disk_logs = parse_disk_logs(row.disk_logs);
        live.disk_logs_saved = since;
        live.goodbye = row.state == static_cast<uint8_t>(wire::NodeState::maintenance);
        live.lease_until = since + settings.node_lease;  // the leader before us may have renewed it
    }
}

void Leader::send_recall(const PendingRecall& recall) {
    LiveSession* holder = sessions.active(recall.session);
    if (holder && !holder->attached) on_recall_from_absent();
    if (!holder || !holder->peer) return;  // told again when it attaches
    wire::RecallT message;
    message.session = recall.session.value;
    message.ino = recall.ino.value;
    message.number = recall.number;
    message.kind = static_cast<wire::RecallKind>(recall.what);
    message.last_grant = holder->grants;
    message.look = recall.look;
    message.of_directory =
        (recall.what == RecallWhat::revoke || recall.what == RecallWhat::flush) &&
        state.directory_of(recall.ino) == recall.ino;
    holder->peer->push(static_cast<uint16_t>(Method::recall), wire::encode<wire::Recall>(message));
}

void Leader::take(InodeId ino, std::function<void()> done) {
    wire::ApplyTakeT command;
    command.inodes.push_back(ino.value);
    // The holder is unknown. The mark lasts, so only a file from shortly before this leadership
    // gets it; older ones are suspect while that holder is missing (may_be_incomplete).
    const auto attr = state.inode(ino);
    if (format().has(Feature::incomplete_files) && attr &&
        cluster_time() - attr->ctime_ns < 2 * kMinute)
        command.incomplete.push_back(ino.value);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(std::move(op),
            [this, ino, done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
                if (reply) return done();
                loop.after(kTakeAgain, guarded([this, ino, done] { take(ino, done); }));
            });
}

int64_t Leader::cluster_time() {
    // In this order, a pause between the two readings cannot put cluster time ahead.
    const Nanos wall = loop.wall_now();
    const Nanos local = loop.now();
    const Nanos elapsed = local - last_time_.local;
    last_time_ = {command_time(last_time_.cluster, elapsed, state.last_now_ns(), wall), local};
    return last_time_.cluster;
}

// A client has its time from the leaders, and an earlier one may have been ahead of this one (N8).
// The margin counts from the clock: the cluster's time follows the clients [102 a ratchet of time].
Nanos Leader::latest_time() { return std::max(cluster_time(), loop.wall_now() + kMinute); }

void Leader::propose_raw(wire::CommandOpUnion op, std::function<void(Result<Bytes>)> done) {
    if (const uint32_t needed = needed_format(op); needed > 0 && needed > format().number) {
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
    const auto trash_time = trash_time_before_step(records(), state.last_now_ns(), command.now_ns);
    if (trash_time && format().has(Feature::trash_clock)) {
        command.op = trash_time->command();
        consensus.propose(wire::encode<wire::Command>(command), [](const Result<Bytes>&) {});
    }
    command.op = std::move(op);
    consensus.propose(wire::encode<wire::Command>(command), guarded(std::move(done)));
}

void Leader::propose(wire::CommandOpUnion op, std::function<void(Result<wire::MetaReplyT>)> done) {
    propose_raw(std::move(op), [done = std::move(done)](const Result<Bytes>& bytes) {
        done(bytes ? wire::decode<wire::MetaReply>(*bytes) : bytes.status());
    });
}

uint64_t Leader::order(LiveNode& node,
                       wire::OrderKind kind,
                       std::unique_ptr<wire::ChunkGrantT> grant,
                       NodeId about) {
    wire::OrderT order;
    order.number = ++last_order_;
    order.kind = kind;
    order.term = term.value;
    order.node = about.value;
    order.grant = std::move(grant);
    node.orders.emplace(order.number, std::move(order));
    call_soon(node);
    return last_order_;
}

void Leader::order_fill(const ChunkRow& row) {
    LiveNode* primary = nodes.find(row.members[0]);
    if (!primary) return;
    for (auto it = primary->orders.begin(); it != primary->orders.end();) {
        const wire::OrderT& given = it->second;
        if (given.kind == wire::OrderKind::fill_joiner && given.grant->chunk == row.id.value) {
            if (given.grant->epoch == row.epoch.value && given.node == row.joiner.value) return;
            it = primary->orders.erase(it);  // of an older configuration
        } else {
            ++it;
        }
    }
    order(*primary,
          wire::OrderKind::fill_joiner,
          std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(row)),
          row.joiner);
}

const Records& Leader::records() const {
    node_rows();
    return records_;
}

ClusterFormat Leader::format() const { return record::Format::load(records()); }

void Leader::propose(const RecordChange& change, std::function<void(Status)> done) {
    propose(change.command(), [done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
        if (done) done(reply ? Status(static_cast<Errc>(reply->errc)) : reply.status());
    });
}

bool Leader::is_removed(NodeId id) const { return record::RemovedChunkd::exists(records(), id); }

bool Leader::is_decommissioning(NodeId id) const {
    return record::Decommission::load(records(), id).has_value();
}

bool Leader::is_in_maintenance(NodeId id) const {
    return record::Maintenance::load(records(), id, loop.wall_now()).has_value();
}

bool Leader::is_stopped() const { return record::ClusterStop::load(records()).has_value(); }

Status Leader::check_not_stopped(SessionId session, InodeId ino) const {
    if (planted_bug("metad.stopped_grants_leases")) return {};
    const LiveSession* live = sessions.find(session);
    const bool has_confirmed =
        (live && live->stop.is_recording) || record::StopConfirmation::exists(records(), session);
    if (!(is_stopped() || has_confirmed) || leases.held(session, ino) == Lease::write) return {};
    return {Errc::unavailable, "the cluster is stopped until `lumeofs cluster start`"};
}

bool Leader::is_drained(NodeId id) const { return is_in_maintenance(id) || is_decommissioning(id); }

void Leader::call_soon(LiveNode& node) {
    if (std::exchange(node.called, true)) return;
    loop.at_end_of_batch(guarded([this, id = node.node] { call(id); }));
}

void Leader::call_all() {
    for (const auto& [id, node] : nodes) call(id);
}

void Leader::call(NodeId id) {
    LiveNode* called = nodes.find(id);
    if (!called) return;
    called->called = false;
    if (!called->peer) return;
    wire::LeaderHelloT hello;
    hello.term = term.value;
    hello.node = settings.self.value;
    called->peer->push(static_cast<uint16_t>(Method::leader_hello),
                       wire::encode<wire::LeaderHello>(hello));
}

// While a cluster changes over, a mount with a key may have opened its session in clear.
LiveSession* Leader::session_of(const RpcPeer& caller, SessionId id) {
    LiveSession* found = sessions.active(id);
    if (!found || found->credential == caller.hello().login.credential) return found;
    // Both directions count: a mount returns to its old key if its upgrade fails.
    // The connections of a revoked key stay open for a few beats.
    const uint64_t key = caller.hello().login.credential;
    if (!passes.has_ended(key) && have_same_origin(cluster->state, found->credential, key))
        return found;
    return found->credential == 0 && settings.keys && settings.keys->optional ? found : nullptr;
}

wire::NodeState Leader::state_of(NodeId id) const {
    const LiveNode* node = nodes.find(id);
    if (!node) return wire::NodeState::unknown;
    if (nodes.usable(id)) return wire::NodeState::online;
    if (is_in_maintenance(id)) return wire::NodeState::maintenance;
    if (node->given_up || is_removed(id)) return wire::NodeState::offline;
    if (is_stopped()) return wire::NodeState::maintenance;
    const Nanos heard = std::max(node->last_beat, listens_since);
    const Nanos silent = loop.now() - heard;
    if (node->goodbye && silent < settings.maintenance) return wire::NodeState::maintenance;
    if (!node->goodbye && silent < settings.node_timeout) return wire::NodeState::suspect;
    return wire::NodeState::offline;
}

bool Leader::expected_back(NodeId id) const {
    const wire::NodeState now = state_of(id);
    return now == wire::NodeState::suspect || now == wire::NodeState::maintenance;
}

const std::vector<NodeRow>& Leader::node_rows() const {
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
        node_rows_version_ = now;
    }
    return node_rows_;
}

bool Leader::changed_since(NodeId id, uint64_t nodes_version) const {
    const auto it = node_versions_.find(id);
    return it == node_versions_.end() || it->second > nodes_version;
}

bool Leader::is_roomy() const {
    const auto roomy = std::ranges::count_if(nodes, [now = loop.now()](const auto& entry) {
        const LiveNode& node = entry.second;
        return node.is_usable(now) && !node.full &&
               node.free_bytes >= std::max(node.total_bytes / 20, kRoomyBytes);
    });
    return consensus.has_room() && roomy >= std::max(1u, state.cluster().min_write_replicas);
}

std::vector<Candidate> Leader::candidates() const {
    const Nanos now = loop.now();
    std::vector<Candidate> result;
    result.reserve(nodes.size());
    const auto here =
        static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(), [now](const auto& node) {
            return node.second.is_usable(now);
        }));
    const auto is_cut_off = [&](NodeId id) {
        return here > 0 && complaints.is_cut_off(id, here - 1, now);
    };
    // A cut through the middle makes all of them look so; then any is better than none.
    const auto connected = std::count_if(nodes.begin(), nodes.end(), [&](const auto& node) {
        return node.second.is_usable(now) && !is_cut_off(node.first);
    });
    const bool choosy = connected >= static_cast<int64_t>(state.cluster().min_write_replicas);
    const auto staying = std::count_if(nodes.begin(), nodes.end(), [&](const auto& node) {
        return node.second.is_usable(now) && !is_drained(node.first) &&
               node.second.free_bytes >= kChunkSize;
    });
    const ClusterRow copies = state.cluster();
    for (const NodeRow& row : node_rows()) {
        if (!nodes.contains(row.id)) continue;
        const bool cut_off = choosy && is_cut_off(row.id);
        const bool leaving = row.state == static_cast<uint8_t>(wire::NodeState::removed) ||
                             (staying >= copies.min_write_replicas && is_decommissioning(row.id)) ||
                             (staying >= copies.default_replicas && is_in_maintenance(row.id));
        const LiveNode& node = nodes.at(row.id);
        // Its last disk has failed: that is no want of room, and it will not beat much longer.
        const bool diskless = node.last_beat != 0 && node.total_bytes == 0;
        const bool may_have_room = node.last_beat == 0 || node.free_bytes >= kChunkSize;
        // Whether it died or was stopped: a restart is waited for, not the end of a long
        // maintenance.
        const Nanos heard = std::max(node.last_beat, listens_since);
        const bool restarts = !node.is_usable(now) && now - heard < settings.node_timeout;
        const bool is_shunned = node.slow || complaints.is_unreachable(row.id);
        result.push_back({row.id,
                          row.zone,
                          node.total_bytes,
                          node.free_bytes,
                          node.is_usable(now) && !leaving && !cut_off && !diskless,
                          restarts && !leaving && may_have_room,
                          !node.peer || !nodes.heard(row.id) || is_shunned,
                          row.host});
    }
    return result;
}

Bytes encoded(const wire::MetaReplyT& reply) { return wire::encode<wire::MetaReply>(reply); }

Bytes error_reply(Errc code, std::string_view text) {
    wire::MetaReplyT reply;
    reply.errc = static_cast<uint16_t>(code);
    reply.text = text;
    return encoded(reply);
}

}  // namespace lumeofs::metad
