// SPDX-License-Identifier: Apache-2.0
#include "metad/service/metad_service.h"

#include "common/base/log.h"
#include "common/base/release.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/configs/copy_checks.h"
#include "metad/chunks/configs/mark_trimmer.h"
#include "metad/chunks/repair/housekeeper.h"
#include "metad/chunks/repair/planner.h"
#include "metad/chunks/repair/stray_copies.h"
#include "metad/leader/export_rules.h"
#include "metad/service/cluster_follower.h"
#include "metad/service/mirror_service.h"
#include "metad/service/node_service.h"
#include "metad/service/query_service.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kQuickTick = 100 * kMillisecond;  // fences, recalls, removals

}  // namespace

// Everything of one leadership, in the order in which it is built.
struct MetadService::Leadership {
    Leadership(Loop& loop,
               Consensus& consensus,
               StateMachine& state,
               const ServiceSettings& settings,
               Prng prng)
        : leader(std::make_shared<Leader>(loop, consensus, state, settings, prng)),
          configs(
              leader->chunkds,
              [this](const ChunkRow& row) { return copies.awaits_check(row); },
              [this](ChunkId chunk, NodeId primary) { copies.doubt(chunk, primary); }),
          sessions(leader->clients, std::bind_front(&ConfigService::client_report, &configs)),
          copies(leader->chunkds, configs),
          marks(leader->chunkds, configs, copies),
          names(*leader, sessions, mirror, [this] { marks.tick_soon(); }),
          mirror(*leader, sessions, names, housekeeper),
          queries(*leader, sessions, mirror),
          old(*leader, sessions),
          nodes(*leader,
                configs,
                old,
                {[this] { sessions.tick(); },
                 [this](NodeId node, ChunkId chunk, Epoch epoch) {
                     marks.adopted(node, chunk, epoch);
                 },
                 [this] { housekeeper.joined(); },
                 [this](const wire::ChunkReportT& report) {
                     copies.reported(report);
                     housekeeper.shards().reported(report);
                     strays.reported(report);
                 },
                 [this](NodeId primary, ChunkId chunk, uint64_t order) {
                     copies.done(primary, chunk, order);
                     marks.checked(chunk);
                 },
                 [this](const wire::OrderT& order, const Result<uint32_t>& blocks) {
                     if (order.kind == wire::OrderKind::measure_sharing)
                         return housekeeper.weights().measured(ChunkId{order.grant->chunk}, blocks);
                     if (order.kind == wire::OrderKind::place) {
                         const ChunkId chunk{order.grant->chunk};
                         return housekeeper.classes().ended(chunk, order.number, blocks);
                     }
                     const ChunkId stripe{order.stripe->id};
                     planner.ended(stripe, order.number, blocks);
                     housekeeper.shards().ended(stripe, order.number, blocks);
                 }}),
          housekeeper(
              leader->chunkds, configs, [this] { return sessions.recovery().is_running(); }),
          planner(leader->chunkds, configs, housekeeper.classes()),
          strays(leader->chunkds, configs, housekeeper.shards()),
          follower(*leader),
          quick(loop),
          slow(loop) {
        quick.repeat(kQuickTick, [this] { quick_tick(); });
        slow.repeat(kBeat, [this] { beat(); });
    }

    void quick_tick() {
        leader->chunkds.pace.set_rate(leader->config().get(setting::kRecoveryRate) * kMegabyte);
        configs.tick();
        sessions.tick();
        old.tick();
        if (leader->settings.group != 0) follower.tick();
        if (may_plan()) leader->lease_lengths.tick();
        if (may_plan()) mirror.go_on();
        housekeeper.move();
        if (may_plan()) planner.go_on();
    }

    void beat() {
        if (!sessions.recovery().is_running()) sessions.orphans().tick();
        housekeeper.tick();
        marks.tick();
        copies.tick();
        leader->passes.tick();
        if (!may_plan()) return;
        housekeeper.shards().tick();
        planner.tick();
        strays.tick();
    }

    // Metadata that may be old must not give up a job or a move that has ended since [18].
    bool may_plan() const {
        return !sessions.recovery().is_running() && !old.stops_clients() && !old.awaits_witness();
    }

    std::shared_ptr<Leader> leader;
    ConfigService configs;
    SessionService sessions;
    CopyChecks copies;
    MarkTrimmer marks;
    NamespaceService names;
    MirrorService mirror;
    QueryService queries;
    OldMetadata old;
    NodeService nodes;
    Housekeeper housekeeper;
    Planner planner;
    StrayCopies strays;
    ClusterFollower follower;
    Timer quick;
    Timer slow;
    std::vector<std::pair<std::shared_ptr<RpcPeer>, RpcRequest>>
        early;  // before any chunkd has spoken
    std::shared_ptr<void> kept;
};

MetadService::MetadService(
    Loop& loop, Consensus& consensus, StateMachine& state, ServiceSettings settings, Prng prng)
    : loop_(loop),
      consensus_(consensus),
      state_(state),
      settings_(settings),
      prng_(prng),
      requests_(std::make_shared<RequestStats>(
          loop, [&consensus] { return consensus.figures().syncs.times.ever().sum; })) {
    consensus_.on_leadership([this](bool ready) { leadership_changed(ready); });
}

MetadService::~MetadService() = default;

void MetadService::set_peers(
    std::function<void(const std::function<void(RpcPeer&)>&)> for_each_peer) {
    for_each_peer_ = std::move(for_each_peer);
}

void MetadService::set_disk(const DiskRoom& disk) {
    disk_ = disk;
    if (leadership_) leadership_->leader->disk = disk;
}

void MetadService::set_exports(const ExportRules& rules) {
    file_exports_ = rules;
    exports_standing_.reset();
    update_exports();
}

// Each session gets its export anew when it attaches.
const ExportRules& MetadService::update_exports() {
    ExportRules& rules = *settings_.exports;
    const uint64_t standing = settings_.cluster ? settings_.cluster->standing() : 0;
    if (std::exchange(exports_standing_, standing) == standing) return rules;
    const auto table = settings_.cluster ? record::ExportTable::load(settings_.cluster->records())
                                         : record::ExportTable();
    const ExportRules before =
        std::exchange(rules, rules_in_force(table, settings_.self, file_exports_));
    if (settings_.cluster) follow_volumes(rules, settings_.cluster->map());
    if (leadership_ && before != rules) {
        for (auto& [id, session] : leadership_->leader->clients.sessions) session.attached = false;
    }
    return rules;
}

Leader* MetadService::leader() { return leadership_ ? leadership_->leader.get() : nullptr; }

std::optional<LeaderParts> MetadService::leadership() {
    if (!leadership_ || !state_.is_bootstrapped()) return std::nullopt;
    return LeaderParts{*leadership_->leader,
                       leadership_->sessions,
                       leadership_->names,
                       leadership_->housekeeper.mover(),
                       leadership_->copies,
                       leadership_->old,
                       leadership_->housekeeper.shards(),
                       leadership_->planner,
                       leadership_->mirror};
}

void MetadService::keep_with_leadership(std::shared_ptr<void> part) {
    leadership_->kept = std::move(part);
}

void MetadService::leadership_changed(bool ready) {
    // The old one may be on the stack below us (an answer that ended it): let it go a task later.
    if (leadership_) {
        ended_.push_back(std::exchange(leadership_, nullptr));
        loop_.post(lifetime_.guard([this] { std::exchange(ended_, {}); }));
    }
    raise_.cancel();
    if (!ready) return;
    const uint64_t reign = prng_.fork("raise " + consensus_.term().to_string()).next() | 1;
    raise_.start(reign, [this] { begin_leadership(); });
}

void MetadService::begin_leadership() {
    LFS_LOG(info, "leading term {}", consensus_.term().value);
    leadership_ = std::make_shared<Leadership>(
        loop_, consensus_, state_, settings_, prng_.fork(consensus_.term().to_string()));
    leadership_->leader->disk = disk_;
    leadership_->leader->requests = requests_;
    if (!state_.is_bootstrapped()) return bootstrap();
    if (adopts_next_) {
        leadership_->old.adopt([this](const Status& status) { adopts_next_ = !status.is_ok(); });
    }
    greet();
}

void MetadService::bootstrap() {
    wire::ApplyBootstrapT command;
    const auth::Token* key = settings_.keys ? &settings_.keys->current() : nullptr;
    command.cluster_id_high = key ? key->cluster_id_high : prng_.next();
    command.cluster_id_low = key ? key->cluster_id_low : prng_.next();
    command.format = own_release().newest_format;
    const auto initial = [this](const SettingSpec& spec) {
        return settings_.grow_replicas ? 1 : static_cast<uint32_t>(settings_.file.get(spec));
    };
    command.default_replicas = initial(setting::kDefaultReplicas);
    command.min_write_replicas = initial(setting::kMinWriteReplicas);
    if (settings_.group != 0) {
        const ClusterRow cluster = settings_.cluster->state.cluster();
        command.cluster_id_high = cluster.cluster_id_high;
        command.cluster_id_low = cluster.cluster_id_low;
        command.default_replicas = cluster.default_replicas;
        command.min_write_replicas = cluster.min_write_replicas;
        // This metad's replica of group 0 may not have applied the raise yet (I46).
        command.format = std::max(static_cast<uint32_t>(settings_.cluster->state.format().number),
                                  own_release().oldest_format);
        command.group = settings_.group;
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leadership_->leader->propose(std::move(op), [this](const Result<wire::MetaReplyT>& reply) {
        if (!reply || reply->errc != 0) return;
        LFS_LOG(info, "a new {} was set up", settings_.group == 0 ? "cluster" : "volume");
        greet();
    });
}

// A session that hears nothing would find the new leader only by a time-out [36 constants
// contradict]. A client that came while this metad had no cluster, and knows another one, must not
// take this one for it.
void MetadService::greet() {
    leadership_->leader->passes.tick();
    if (!for_each_peer_) return;
    wire::LeaderHelloT hello;
    hello.term = consensus_.term().value;
    hello.node = settings_.self.value;
    const Bytes body = wire::encode<wire::LeaderHello>(hello);
    const ClusterRow own = state_.cluster();
    for_each_peer_([&](RpcPeer& peer) {
        if (peer.hello().role == Role::metad) return;
        const uint64_t high = peer.hello().cluster_id_high, low = peer.hello().cluster_id_low;
        const bool knows_one = high != 0 || low != 0;
        if (knows_one && (high != own.cluster_id_high || low != own.cluster_id_low)) {
            return peer.close();
        }
        peer.push(static_cast<uint16_t>(Method::leader_hello), body);
    });
}

void MetadService::name_leader(const RpcRequest& request) const {
    const Status why(Errc::not_leader, "this metad is not the leader");
    refuse(request, why, consensus_.leader(), consensus_.leader_address());
}

void refuse(const RpcRequest& request,
            const Status& why,
            NodeId leader,
            const std::string& address) {
    const std::string text(why.text());
    switch (static_cast<Method>(request.method)) {
        case Method::mutation:
        case Method::query:
        case Method::session: {
            wire::MetaReplyT reply;
            reply.errc = static_cast<uint16_t>(why.code());
            reply.text = text;
            reply.leader = leader.value;
            reply.leader_address = address;
            return request.responder.reply_ok(encoded(reply));
        }
        case Method::node: {
            auto message = wire::decode<wire::NodeRequest>(request.body);
            if (!message) return request.responder.reply(message.status());
            return request.responder.reply_ok(
                NodeService::error_for(*message, why.code(), text, leader, address));
        }
        case Method::admin:
        case Method::recall:
        case Method::leader_hello:
        case Method::write_chunk:
        case Method::read_chunk:
        case Method::chunk_extents:
        case Method::replicate:
        case Method::gather:
        case Method::copy_blocks:
        case Method::compare_blocks:
        case Method::commit_point:
        case Method::adopt_config:
        case Method::read_shard:
        case Method::put_shard:
        case Method::open_lane:
        case Method::lanes:
        case Method::raft:
        case Method::snapshot_piece: break;
    }
    request.responder.reply(
        Status(Errc::nosys, "a metad does not serve method " + std::to_string(request.method)));
}

void MetadService::on_request(RpcPeer& peer, RpcRequest request) {
    const auto method = static_cast<Method>(request.method);
    if (!leadership_ && settings_.group == 0 && settings_.cluster &&
        directions_.answer(*settings_.cluster, peer, request, loop_.now()))
        return;
    if (!leadership_ || !state_.is_bootstrapped()) return name_leader(request);
    update_exports();
    // Held for the call: an answer that is given inside may end this leadership.
    const std::shared_ptr<Leadership> leadership = leadership_;
    const bool of_client =
        method == Method::query || method == Method::mutation || method == Method::session;
    if (of_client && leadership->old.stops_clients()) {
        request.responder.reply_ok(error_reply(Errc::unavailable, OldMetadata::kRefusal));
    } else if (of_client &&
               (!leadership->early.empty() || (cold_ && leadership->old.awaits_witness()))) {
        if (leadership->early.empty()) serve_early();
        leadership->early.emplace_back(peer.shared_from_this(), std::move(request));
    } else if (method == Method::query) {
        leadership->queries.handle(peer, request);
    } else if (method == Method::mutation) {
        leadership->names.handle_mutation(peer, request);
    } else if (method == Method::session) {
        leadership->sessions.handle(peer.shared_from_this(), request);
    } else if (method == Method::node) {
        leadership->nodes.handle(peer.shared_from_this(), request);
    } else {
        name_leader(request);
    }
}

void MetadService::serve_early() {
    loop_.after(kQuickTick / 5, leadership_->leader->guarded([this] {
        if (!leadership_) return;
        for (auto& [peer, request] : std::exchange(leadership_->early, {}))
            on_request(*peer, std::move(request));
    }));
}

void MetadService::on_gone(RpcPeer& peer) {
    directions_.forget(peer);
    if (!leadership_) return;
    std::erase_if(leadership_->early,
                  [&peer](const auto& one) { return one.first.get() == &peer; });
    leadership_->sessions.peer_closed(&peer);
    leadership_->nodes.peer_closed(&peer);
}

}  // namespace lumeofs::metad
