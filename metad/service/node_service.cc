// SPDX-License-Identifier: Apache-2.0
#include "metad/service/node_service.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "metad/chunks/configs/copy_checks.h"
#include "metad/chunks/repair/errands.h"
#include "metad/leader/addresses.h"
#include "metad/leader/cluster_settings.h"
#include "metad/leader/preloading.h"
#include "metad/service/node_figures.h"
#include "metad/service/registration.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kRemovalsPerBeat = 1'000;
constexpr size_t kOrdersPerBeat = 256;
constexpr uint32_t kFencesPerBeat = 1'000;
constexpr Nanos kSaveDiskLogs = 600 * kSecond;

template <typename Reply>
Bytes error_of(Errc code, const std::string& text, NodeId leader, const std::string& address) {
    typename Reply::NativeTableType reply;
    reply.errc = static_cast<uint16_t>(code);
    reply.text = text;
    reply.leader = leader.value;
    reply.leader_address = address;
    return wire::encode<Reply>(reply);
}

wire::ApplyNodeT command_of(const wire::RegisterT& op) {
    wire::ApplyNodeT command;
    command.boot_id = op.boot_id;
    command.node = op.node;
    command.role = static_cast<uint8_t>(Role::chunkd);
    command.uuid_high = op.uuid_high;
    command.uuid_low = op.uuid_low;
    command.address = op.address;
    command.http_address = op.http_address;
    command.zone = op.zone;
    command.release = op.release;
    command.new_incarnation = true;
    command.attempt = op.attempt;
    return command;
}

// In whose name it is.
NodeId sender_of(const wire::NodeOpUnion& op) {
    switch (op.type) {
        case wire::NodeOp::Register: return NodeId{op.AsRegister()->node};
        case wire::NodeOp::Heartbeat: return NodeId{op.AsHeartbeat()->node};
        case wire::NodeOp::ReportMembers: return NodeId{op.AsReportMembers()->node};
        case wire::NodeOp::JoinDone: return NodeId{op.AsJoinDone()->node};
        case wire::NodeOp::GetConfigs: return NodeId{op.AsGetConfigs()->node};
        case wire::NodeOp::ChunkReport: return NodeId{op.AsChunkReport()->node};
        case wire::NodeOp::ChunkDigest: return NodeId{op.AsChunkDigest()->node};
        case wire::NodeOp::Cloned: return NodeId{op.AsCloned()->node};
        case wire::NodeOp::NONE: break;
    }
    return {};
}

}  // namespace

Bytes NodeService::error_for(const wire::NodeRequestT& request,
                             Errc code,
                             const std::string& text,
                             NodeId leader,
                             const std::string& leader_address) {
    if (request.op.AsRegister()) {
        return error_of<wire::RegisterReply>(code, text, leader, leader_address);
    }
    if (request.op.AsHeartbeat()) {
        return error_of<wire::HeartbeatReply>(code, text, leader, leader_address);
    }
    return error_of<wire::ConfigReply>(code, text, leader, leader_address);
}

void NodeService::handle(const std::shared_ptr<RpcPeer>& peer, const RpcRequest& request) {
    auto message = wire::decode<wire::NodeRequest>(request.body);
    if (!message) return request.responder.reply(message.status());
    if (const Hello& caller = peer->hello(); caller.login.is_set()) {
        // One that is removed is told so when it registers.
        const bool is_out = leader_.is_removed(caller.node) && !message->op.AsRegister() &&
                            !message->op.AsHeartbeat();
        if (is_out || sender_of(message->op) != caller.node)
            return request.responder.reply(Status(Errc::perm, "this key belongs to another node"));
    }
    const auto asked = std::make_shared<const wire::NodeRequestT>(std::move(*message));
    const Task serve = [this, peer, asked, responder = request.responder] {
        leader_.consensus.read_barrier(leader_.guarded([=, this](const Status& status) {
            if (status.is_ok()) return dispatch(peer, *asked, responder);
            responder.reply_ok(
                error_for(*asked, status.code(), std::string(status.text()), {}, ""));
        }));
    };
    if (preload(leader_, asked, serve)) serve();
}

// An outdated leader gives no lease and no order. The chunkd goes back to its registration.
Errc NodeService::judge_standing(const wire::NodeOpUnion& op) {
    const auto* start = op.AsRegister();
    const auto* beat = op.AsHeartbeat();
    if (start) old_.compare(NodeId{start->node}, start->obeyed.get());
    if (beat) old_.compare(NodeId{beat->node}, beat->obeyed.get());
    if (old_.stops_service())
        return start ? Errc::conflict : beat ? Errc::fenced : Errc::unavailable;
    const bool of_earlier =
        beat && generation_of(Incarnation{beat->incarnation}) != old_.standing().generation();
    return of_earlier ? Errc::fenced : Errc::ok;
}

void NodeService::dispatch(const std::shared_ptr<RpcPeer>& peer,
                           const wire::NodeRequestT& request,
                           const Responder& responder) {
    const auto answer = [responder](const wire::ConfigReplyT& reply) {
        responder.reply_ok(wire::encode<wire::ConfigReply>(reply));
    };
    if (const Errc refused = judge_standing(request.op); refused != Errc::ok) {
        return responder.reply_ok(error_for(request, refused, OldMetadata::kRefusal, {}, ""));
    }
    if (const auto* op = request.op.AsRegister()) {
        const Status unique = check_unique(leader_, *op, peer);
        if (unique.is_ok()) return register_node(peer, *op, responder);
        responder.reply_ok(error_for(request, unique.code(), std::string(unique.text()), {}, ""));
    } else if (const auto* beat = request.op.AsHeartbeat()) {
        heartbeat(peer, *beat, responder);
    } else if (const auto* members = request.op.AsReportMembers()) {
        configs_.report_members(*members, answer);
    } else if (const auto* join = request.op.AsJoinDone()) {
        joins_.report(*join, [this, answer](const wire::ConfigReplyT& reply) {
            answer(reply);
            events_.joined();
        });
    } else if (const auto* cloned = request.op.AsCloned()) {
        configs_.cloned(*cloned, answer);
    } else if (const auto* get = request.op.AsGetConfigs()) {
        answer(get_configs(*get));
    } else if (const auto* report = request.op.AsChunkReport()) {
        answer(chunk_report(*report));
    } else if (const auto* digest = request.op.AsChunkDigest()) {
        compare_holdings(leader_.chunkds, *digest, answer);
    } else {
        responder.reply(
            Status(Errc::protocol, "a node request without an operation that is known"));
    }
}

void NodeService::register_node(const std::shared_ptr<RpcPeer>& peer,
                                const wire::RegisterT& op,
                                const Responder& responder) {
    if (!leader_.state.is_bootstrapped() || !group_0_agrees(op)) {
        return responder.reply_ok(error_of<wire::RegisterReply>(
            Errc::unavailable, "the cluster is being set up", NodeId{}, ""));
    }
    wire::ApplyNodeT command = command_of(op);
    const NodeId id{op.node};
    LiveNode* live = leader_.chunkds.nodes.find(id);
    DiskLogs logs = live ? live->disk_logs : DiskLogs();
    const auto older = std::make_shared<DiskInfos>(older_disks(logs, op.disks));
    learn_disk_logs(&logs, op.disks);
    command.disk_logs = format_disk_logs(logs);
    wire::CommandOpUnion command_op;
    command_op.Set(std::move(command));
    const auto refuse = [this, id, address = op.address, responder](Errc code,
                                                                    const std::string& text) {
        wire::RegisterReplyT reply;
        reply.errc = static_cast<uint16_t>(code);
        reply.text = refusal(id, address, code, text);
        responder.reply_ok(wire::encode<wire::RegisterReply>(reply));
    };
    const bool taken_out = live && live->taken_out && !planted_bug("metad.no_way_back");
    if (leader_.is_removed(id)) return refuse(Errc::perm, "");
    if (live && !taken_out && is_removed(id)) return refuse(Errc::busy, "");
    if (const Status taken = peer->hello().login.is_set() && leader_.settings.group == 0
                                 ? check_address(leader_, op, peer->address())
                                 : Status();
        !taken.is_ok())
        return refuse(taken.code(), std::string(taken.text()));
    if (live) live->registering = true;
    leader_.propose(std::move(command_op), [=, this](Result<wire::MetaReplyT> applied) {
        if (LiveNode* earlier = leader_.chunkds.nodes.find(id)) earlier->registering = false;
        if (!applied) return refuse(applied.code(), std::string(applied.status().text()));
        if (applied->errc != 0) return refuse(static_cast<Errc>(applied->errc), applied->text);
        wire::RegisterReplyT reply;
        LiveNode& node = leader_.chunkds.nodes.enroll(id);
        node.refused.clear();
        node.taken_out = false;
        const Incarnation incarnation{applied->incarnation};
        if (node.incarnation != incarnation) {
            // The earlier start is dead (this one holds its lock) and this one serves nothing
            // before its first heartbeat is answered.
            node.lease_until = leader_.loop.now();
            node.last_beat = 0;
            node.orders.clear();
            node.holdings_reported = false;
            leader_.chunkds.complaints.note_restart(id, leader_.loop.now());
        }
        node.peer = peer;
        // One that is new, or was stopped for long, must not look dead until its first heartbeat.
        const bool was_due = node.goodbye || !node.incarnation;
        if (was_due && node.lease_until <= leader_.loop.now()) node.last_beat = leader_.loop.now();
        node.incarnation = incarnation;
        node.goodbye = false;
        node.disk_logs = logs;
        node.here_since = node.disk_logs_saved = leader_.loop.now();
        for (const auto& disk : *older) {
            LFS_LOG(error, "chunkd {}: disk {} holds less than before", id.value, disk->uuid);
        }
        reply.older_disks = std::move(*older);
        reply.incarnation = incarnation.value;
        fill_cluster(&reply);
        reply.keys = leader_.passes.give(peer->hello(), nullptr);
        LFS_LOG(info, "chunkd {} registered, incarnation {}", id.value, incarnation.value);
        responder.reply_ok(wire::encode<wire::RegisterReply>(reply));
        events_.fence_progress();
    });
}

// Group 0 says who a chunkd is. If that has taken it in with another disk, so does a volume: as
// after `lumeofs node readmit`, it is first taken out of all chunks.
bool NodeService::group_0_agrees(const wire::RegisterT& op) {
    if (leader_.settings.group == 0) return true;
    const auto has_its_disk = [&op](const NodeRow& row) {
        return row.uuid_high == op.uuid_high && row.uuid_low == op.uuid_low;
    };
    const auto known = leader_.cluster->state.node(NodeId{op.node});
    if (!known || !has_its_disk(*known) || known->address != op.address ||
        known->state == static_cast<uint8_t>(wire::NodeState::removed)) {
        return false;
    }
    const auto own = leader_.state.node(known->id);
    if (!own || has_its_disk(*own) || is_removed(own->id)) return true;
    LiveNode& live = leader_.chunkds.nodes.at(own->id);
    if (leader_.chunkds.nodes.may_serve(own->id) || std::exchange(live.registering, true))
        return false;
    wire::ApplyNodeT command;
    command.node = op.node;
    command.state = static_cast<uint8_t>(wire::NodeState::removed);
    propose(leader_, std::move(command), [&live](bool) { live.registering = false; });
    return false;
}

std::unique_ptr<wire::VolumeListT> NodeService::volume_list() {
    if (leader_.settings.group != 0 || leader_.cluster->map().volumes.empty()) return nullptr;
    auto list = std::make_unique<wire::VolumeListT>();
    for (const auto& [group, volume] : leader_.cluster->map().volumes)
        (volume.is_deleted() ? list->deleted : list->living).push_back(group);
    return list;
}

void NodeService::fill_cluster(wire::RegisterReplyT* reply) {
    reply->volumes = volume_list();
    const ClusterRow cluster = leader_.state.cluster();
    reply->cluster_id_high = cluster.cluster_id_high;
    reply->cluster_id_low = cluster.cluster_id_low;
    reply->min_write_replicas = cluster.min_write_replicas;
    reply->format = static_cast<uint32_t>(leader_.format().number);
    reply->last_chunk = leader_.state.last_chunk().value;
    reply->default_replicas = cluster.default_replicas;
    reply->nodes = node_addresses(leader_, leader_.chunkds, 0);
    reply->nodes_version = leader_.state.nodes_version();
}

void NodeService::heartbeat(const std::shared_ptr<RpcPeer>& peer,
                            const wire::HeartbeatT& op,
                            const Responder& responder) {
    LiveNode* node = leader_.chunkds.nodes.find(NodeId{op.node});
    // One that is being taken in again [node readmit] was only cut off: it registers as who comes
    // back.
    if (!node || node->incarnation.value != op.incarnation || is_removed(node->node)) {
        responder.reply_ok(error_of<wire::HeartbeatReply>(
            Errc::fenced,
            "this start of the node is not registered; register first",
            NodeId{},
            ""));
        return;
    }
    const Nanos now = leader_.loop.now();
    node->peer = peer;
    if (node->last_beat == 0) node->here_since = now;
    node->last_beat = now;
    node->refused.clear();  // that was another one with its number
    const uint64_t next_fence = node->acked_fence + 1;
    node->acked_fence = std::max(node->acked_fence, op.acked_fence);
    node->given_up = false;
    note_figures(op, node);
    boots_.hear(node->node, op.boot_id);
    leader_.chunkds.pace.note_disks(node->node, op.disk_p99_ns, now);
    const auto own = std::ranges::count(op.copying_metads, leader_.settings.self.value);
    leader_.chunkds.pace.share_with(node->node,
                                    op.copying_metads.size() - static_cast<size_t>(own));
    learn_disk_logs(&node->disk_logs, op.disks);
    if (!op.goodbye && now - node->disk_logs_saved >= kSaveDiskLogs)
        save_for_next_leader(*node, [](bool) {});
    wire::HeartbeatReplyT reply;
    reply.sent_ns = op.sent_ns;
    reply.term = leader_.term.value;
    reply.standing = std::make_unique<wire::Standing>(old_.standing());
    reply.leader = leader_.settings.self.value;
    reply.cluster_time_ns = leader_.cluster_time();
    reply.nodes_version = leader_.state.nodes_version();
    if (op.nodes_version != reply.nodes_version) {
        reply.nodes = node_addresses(leader_, leader_.chunkds, op.nodes_version);
        reply.volumes = volume_list();
    }
    reply.keys = leader_.passes.give(peer->hello(), op.keys.get());
    reply.format = static_cast<uint32_t>(leader_.format().number);
    reply.copies = leader_.chunkds.pace.uses(node->node, now);
    if (leader_.settings.group == 0) reply.settings = chunkd_settings_text(leader_.records());
    reply.straight_clients = !leader_.settings.exports->empty();
    configs_.acknowledged(node->node, op.acked_removals);
    node->note_heard(op.heard_removals);
    reply.min_write_replicas = leader_.state.cluster().min_write_replicas;
    if (op.orders_term == leader_.term.value) finish_orders(*node, op);
    if (op.goodbye)
        return take_goodbye(*node, wire::encode<wire::HeartbeatReply>(reply), responder);
    const bool told_removals = tell_removals(*node, &reply);
    const bool told_fences = tell_fences(op.acked_fence, &reply);
    // Never renewed without having been told what it is out of [3], and whom it refuses [9].
    if (told_removals && told_fences) {
        reply.lease_ns = static_cast<uint64_t>(leader_.lease_lengths.granted_to_nodes());
        node->lease_until = now + leader_.settings.node_lease;
    }
    give_orders(*node, &reply);
    auto answer = [responder, body = wire::encode<wire::HeartbeatReply>(reply)](bool is_queued) {
        responder.reply_ok(is_queued ? body
                                     : error_of<wire::HeartbeatReply>(Errc::busy, "", {}, ""));
    };
    queue_displaced(leader_, op.displaced, std::move(answer));
    if (op.acked_fence >= next_fence && leader_.chunkds.fence_in_force(next_fence))
        events_.fence_progress();
}

// It is acknowledged once it is committed, because this leader may be stopping too.
void NodeService::take_goodbye(LiveNode& node, Bytes reply, const Responder& responder) {
    node.goodbye = true;
    node.lease_until = leader_.loop.now();
    save_for_next_leader(node, [reply = std::move(reply), responder](bool is_saved) {
        responder.reply_ok(is_saved ? reply
                                    : error_of<wire::HeartbeatReply>(Errc::not_leader, "", {}, ""));
    });
    events_.fence_progress();
}

// The state of its disks, and that it was stopped cleanly, until it registers again.
void NodeService::save_for_next_leader(LiveNode& node, std::function<void(bool)> done) {
    node.disk_logs_saved = leader_.loop.now();
    wire::ApplyNodeT command;
    command.node = node.node.value;
    command.disk_logs = format_disk_logs(node.disk_logs);
    // A late goodbye must not be applied after the registration of the next start.
    if (node.goodbye && !node.registering)
        command.state = static_cast<uint8_t>(wire::NodeState::maintenance);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op),
                    [this, stopped = node.goodbye, done = std::move(done)](
                        const Result<wire::MetaReplyT>& reply) {
                        if (reply && stopped)
                            leader_.chunkds.call_all();  // so that no primary waits for it
                        done(reply.is_ok());
                    });
}

bool NodeService::is_removed(NodeId id) const {
    const auto row = leader_.state.node(id);
    return row && row->state == static_cast<uint8_t>(wire::NodeState::removed);
}

// A trouble that a person can mend is told to the chunkd, to our log, and in the
// status until it is let in.
std::string NodeService::refusal(NodeId id,
                                 const std::string& address,
                                 Errc code,
                                 std::string text) {
    if (code == Errc::busy) {
        text = fmt::format("chunkd {} is being readmitted and will register afterwards", id.value);
    } else if (code == Errc::perm) {
        text = fmt::format(
            "{} was removed from the cluster: stop it. To use it again, run `lumeofs node readmit "
            "{}`",
            chunkd_name(id),
            chunkd_name(id));
    } else if (code == Errc::conflict) {
        const auto row = leader_.state.node(id);
        if (row && leader_.chunkds.nodes.usable(id) && row->address != address) {
            text = fmt::format(
                "node_id {} is in use by the chunkd at {}, which is online: a new "
                "chunkd needs a node_id of its own",
                id.value,
                row->address);
        } else {
            text = fmt::format(
                "{} started with a different or empty data directory, so its replicas are missing. "
                "Are its disks mounted? Restore the original directory with its chunkd.identity "
                "or, if that is lost, run `lumeofs node readmit {}` to re-replicate its chunks. A "
                "new chunkd needs a node_id of its own",
                chunkd_name(id),
                chunkd_name(id));
        }
    } else if (code != Errc::exist) {
        return text;
    }
    LiveNode* node = leader_.chunkds.nodes.find(id);
    if (node && std::exchange(node->refused, text) != text) LFS_LOG(warn, "refused: {}", text);
    return text;
}

// False: there are more to come.
bool NodeService::tell_removals(LiveNode& node, wire::HeartbeatReplyT* reply) {
    configs_.read_absent(&node);
    // Heard ones are repeated in case storing them fails, but they do not hold up the lease.
    for (const bool heard : {false, true}) {
        for (auto next = node.removals.begin(); next != node.removals.end();) {
            const auto it = next++;
            if ((it->second.heard_by == node.incarnation) != heard) continue;
            if (reply->removals.size() == kRemovalsPerBeat) return heard && node.absent_known;
            if (const auto row = leader_.state.chunk(it->first)) {
                reply->removals.push_back(
                    std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(*row)));
            } else {
                node.removals.erase(it);
            }
        }
    }
    return node.absent_known;
}

// A page of those that it has not acknowledged. Each start begins with none, and acknowledges a
// page at once while nothing is written. False: there may be more.
bool NodeService::tell_fences(uint64_t acked, wire::HeartbeatReplyT* reply) {
    const auto fences = leader_.state.fences_since(acked, kFencesPerBeat);
    for (const FenceRow& fence : fences) reply->fenced_sessions.push_back(fence.session.value);
    reply->fence_number = fences.empty() ? leader_.state.last_fence() : fences.back().number;
    return fences.size() < kFencesPerBeat;
}

void NodeService::finish_orders(LiveNode& node, const wire::HeartbeatT& beat) {
    for (const wire::OrderOutcome& outcome : beat.outcomes) {
        const auto order = node.orders.extract(outcome.number());
        if (order.empty() || !order.mapped().stripe) continue;
        const auto errc = static_cast<Errc>(outcome.errc());
        events_.ended(order.mapped(), errc == Errc::ok ? Result(outcome.blocks()) : errc);
    }
    wire::ApplyGarbageDoneT command;
    command.node = node.node.value;
    std::vector<std::pair<ChunkId, Epoch>> adopted;
    std::vector<std::pair<ChunkId, uint64_t>> checked;
    for (uint64_t number : beat.done_orders) {
        auto it = node.orders.find(number);
        if (it == node.orders.end()) continue;
        const wire::ChunkGrantT& grant = *it->second.grant;
        if (it->second.kind == wire::OrderKind::remove_chunk) {
            command.chunks.push_back(grant.chunk);
        } else if (it->second.kind == wire::OrderKind::adopt) {
            adopted.emplace_back(ChunkId{grant.chunk}, Epoch{grant.epoch});
        } else if (it->second.kind == wire::OrderKind::check_copies) {
            checked.emplace_back(ChunkId{grant.chunk}, number);
        }
        node.orders.erase(it);
    }
    for (const auto& [chunk, epoch] : adopted) events_.adopted(node.node, chunk, epoch);
    for (const auto& [chunk, number] : checked) events_.checked(node.node, chunk, number);
    if (command.chunks.empty()) return;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [](const Result<wire::MetaReplyT>&) {});  // else ordered again
}

// As the garbage list says now: who is to have a copy again must not be told to remove it.
void NodeService::order_removals(LiveNode& node) {
    std::map<uint64_t, uint64_t> garbage;  // epochs
    for (const GarbageRow& row :
         leader_.state.garbage_of_node(node.node, ChunkId{}, kOrdersPerBeat)) {
        garbage.emplace(row.chunk.value, row.epoch.value);
    }
    std::erase_if(node.orders, [&garbage](const auto& entry) {
        const wire::OrderT& order = entry.second;
        if (order.kind != wire::OrderKind::remove_chunk) return false;
        const auto row = garbage.find(order.grant->chunk);
        if (row == garbage.end() || row->second != order.grant->epoch) return true;
        garbage.erase(row);
        return false;
    });
    for (const auto& [chunk, epoch] : garbage) {
        auto grant = std::make_unique<wire::ChunkGrantT>();
        grant->chunk = chunk;
        grant->epoch = epoch;
        const uint64_t order =
            leader_.chunkds.order(node, wire::OrderKind::remove_chunk, std::move(grant));
        // Its successor may lack blocks that only this shard has.
        if (const auto stripe = leader_.state.stripe(ChunkId{chunk}))
            node.orders.at(order).stripe = to_wire_ptr(*stripe);
    }
}

// Orders stay until they are reported done; they carry the term, and this is behind a read barrier
// of the term: nothing is deleted on the word of a deposed leader [19 deletion by absence].
void NodeService::give_orders(LiveNode& node, wire::HeartbeatReplyT* reply) {
    order_removals(node);
    // Removals last: nobody waits for them.
    for (const bool removals : {false, true}) {
        for (const auto& [number, order] : node.orders) {
            if (reply->orders.size() == kOrdersPerBeat) break;
            if ((order.kind == wire::OrderKind::remove_chunk) != removals) continue;
            reply->orders.push_back(std::make_unique<wire::OrderT>(order));
        }
    }
}

// At once, with what is in force. Of the rest nothing is said yet: the chunkd asks again.
wire::ConfigReplyT NodeService::get_configs(const wire::GetConfigsT& op) {
    wire::ConfigReplyT reply;
    for (uint64_t chunk : op.chunks) {
        const auto row = leader_.state.chunk(ChunkId{chunk});
        if (row && op.needed) configs_.needed(*row);
        if (!row) {
            // Its copies are gone; whoever reads it, or mends a shard, needs the stripe.
            if (const auto coded = leader_.state.any_chunk(ChunkId{chunk})) {
                reply.grants.push_back(
                    std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(*coded)));
            }
            reply.unknown.push_back(chunk);
        } else if (configs_.in_force(*row)) {
            reply.grants.push_back(
                std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(*row)));
        }
    }
    return reply;
}

// The report of a node's copies is answered with the removals that it does not know yet. Copies
// of deleted chunks become garbage; chunks that nobody knows are left alone [19]. Missing
// copies are looked into.
wire::ConfigReplyT NodeService::chunk_report(const wire::ChunkReportT& op) {
    wire::ConfigReplyT reply;
    std::vector<std::pair<ChunkId, Epoch>> unknown;
    for (const auto& held : op.chunks) {
        const auto row = leader_.state.chunk(ChunkId{held->chunk});
        if (!row) {
            reply.unknown.push_back(held->chunk);
            unknown.emplace_back(ChunkId{held->chunk}, Epoch{held->epoch});
        } else if (row->epoch.value <= held->epoch) {
            continue;
        } else if (configs_.in_force(*row)) {
            reply.grants.push_back(
                std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(*row)));
        } else if (std::ranges::count(row->members, NodeId{op.node}) == 0) {
            // It may take itself for a member, and must not hear of this configuration yet [3].
            reply.errc = static_cast<uint16_t>(Errc::busy);
            return reply;
        }
    }
    configs_.condemn_deleted(NodeId{op.node}, unknown);
    events_.reported(op);
    if (LiveNode* node = leader_.chunkds.nodes.find(NodeId{op.node}))
        node->holdings_reported |= op.end == UINT64_MAX;
    return reply;
}

void NodeService::peer_closed(const RpcPeer* peer) {
    for (auto& [id, node] : leader_.chunkds.nodes) {
        if (node.peer.get() != peer) continue;
        node.peer.reset();
        if (!node.goodbye) save_for_next_leader(node, [](bool) {});
    }
}

}  // namespace lumeofs::metad
