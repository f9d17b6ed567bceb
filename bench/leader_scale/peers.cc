// SPDX-License-Identifier: Apache-2.0
#include "bench/leader_scale/peers.h"

#include <fmt/format.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/wire/codec.h"
#include "common/wire/holdings.h"

namespace lumeofs::leader_scale {
namespace {

constexpr Nanos kReportPause = 100 * kMillisecond;  // as in chunkd/service/holdings_report.cc

template <typename Op>
Bytes node_request(Op op) {
    wire::NodeRequestT request;
    request.op.Set(std::move(op));
    return wire::encode<wire::NodeRequest>(request);
}

}  // namespace

void Peer::connect(Transport& transport, Role role, size_t leader) {
    leader_ = leader;
    Hello hello;
    hello.role = role;
    if (role == Role::chunkd) hello.node = NodeId{number_};
    for (size_t at = 0; at < kMetads; ++at) {
        const auto connected = [this, at](Result<std::shared_ptr<Link>> link) {
            LFS_ASSERT(link.is_ok());
            RpcHandlers handlers;
            handlers.on_push = [this, at](const RpcPush& push) {
                if (push.method == static_cast<uint16_t>(Method::leader_hello))
                    greeted(std::exchange(leader_, at) != at);
            };
            links_[at] = RpcPeer::create(loop_, *link, std::move(handlers));
            if (++connected_ == kMetads) start();
        };
        transport.connect(
            fmt::format("10.0.1.{}:9100", at + 1), hello, loop_.now() + kMinute, connected);
    }
}

template <typename Reply, typename Done>
void Peer::call(Method method, const Bytes& body, Done done) {
    links_[leader_]->call(
        static_cast<uint16_t>(method), body, {}, 0, [=, this](const RpcReply& rpc) {
            const auto reply = wire::decode<Reply>(rpc.body);
            if (reply && reply->errc == 0) {
                done(*reply);
                return;
            }
            const Errc errc = reply ? static_cast<Errc>(reply->errc) : rpc.status.code();
            if (errc == Errc::superseded) return;  // an attach that a later one has replaced
            if (++failures_ == 100)
                LFS_LOG(
                    error, "peer {}: {} {}", number_, errc_text(errc), reply ? reply->text : "");
            // It has missed the greeting if it connected during an election.
            if (reply && errc == Errc::not_leader && reply->leader != 0 &&
                reply->leader - 1 != leader_) {
                leader_ = reply->leader - 1;
                greeted(true);
            }
            loop_.after(kBeat / 4, [=, this] { call<Reply>(method, body, done); });
        });
}

void Peer::every_beat(const Task& task) {
    const auto phase = static_cast<Nanos>(wire::RangeDigest::hash(number_) % kBeat);
    beats_.start(phase, [this, task] { beats_.repeat(kBeat, task); });
}

Chunkd::Chunkd(Loop& loop,
               uint64_t node,
               const std::vector<ChunkId>& held,
               uint64_t capacity_chunks)
    : Peer(loop, node), chunks(held.size()), total_bytes_(capacity_chunks * kChunkSize) {
    wire::ChunkDigestT digest;
    next_.node = digest.node = node;
    digest.of_ranges = true;
    for (size_t at = 0; digest.end != UINT64_MAX; digest.after = digest.end) {
        const size_t last = at + wire::kCopiesPerSum - 1;
        digest.end = last < held.size() ? wire::end_of_range(held[last]).value : UINT64_MAX;
        wire::RangeDigest sum;
        while (at < held.size() && held[at].value <= digest.end) sum.add(held[at++]);
        digest.count = sum.count;
        digest.sum = sum.sum;
        digests_.push_back(digest);
    }
}

void Chunkd::start() {
    wire::RegisterT op;
    op.node = op.uuid_low = op.attempt = number_;
    op.address = fmt::format("10.0.2.{}:9200", number_);
    call<wire::RegisterReply>(Method::node, node_request(op), [this](const auto& reply) {
        next_.incarnation = reply.incarnation;
        beat();
        every_beat([this] { beat(); });
    });
}

void Chunkd::greeted(bool is_new_leader) {
    if (next_.incarnation != 0) beat();
    if (is_new_leader)
        loop_.after(static_cast<Nanos>((number_ - 1) % 100 + 1) * kReportPause,
                    [this] { report(0); });
}

void Chunkd::report(size_t piece) {
    if (piece == digests_.size()) {
        ++matched_reports;
        return;
    }
    call<wire::ConfigReply>(
        Method::node, node_request(digests_[piece]), [=, this](const auto& reply) {
            if (!reply.differs) loop_.after(kReportPause, [=, this] { report(piece + 1); });
        });
}

void Chunkd::beat(const Task& done) {
    if (done) after_beat_.push_back(done);
    is_called_ = is_beating_;
    if (is_dead || std::exchange(is_beating_, true)) return;
    wire::HeartbeatT op = next_;
    next_.done_orders.clear();
    next_.acked_removals.clear();
    op.sent_ns = loop_.now();
    wire::DiskInfoT& disk = *op.disks.emplace_back(std::make_unique<wire::DiskInfoT>());
    disk.uuid = std::to_string(number_);
    op.chunks = disk.chunks = chunks;
    op.total_bytes = disk.total_bytes = total_bytes_;
    op.used_bytes = disk.used_bytes = chunks * kChunkSize;
    op.free_bytes = disk.free_bytes = total_bytes_ - op.used_bytes;
    call<wire::HeartbeatReply>(
        Method::node, node_request(std::move(op)), [this](const auto& reply) {
            is_beating_ = false;
            obey(reply);
            for (const Task& task : std::exchange(after_beat_, {})) task();
            if (is_called_ || !next_.done_orders.empty() || !next_.acked_removals.empty()) beat();
        });
}

void Chunkd::obey(const wire::HeartbeatReplyT& reply) {
    has_lease = reply.lease_ns != 0;
    next_.acked_fence = reply.fence_number;
    next_.nodes_version = reply.nodes_version;
    next_.orders_term = reply.term;
    for (const auto& grant : reply.removals)
        next_.acked_removals.insert(next_.acked_removals.end(), {grant->chunk, grant->epoch});
    for (const auto& order : reply.orders) {
        next_.done_orders.push_back(order->number);
        if (order->kind != wire::OrderKind::fill_joiner) continue;
        on_fill(*order);
        wire::JoinDoneT op;
        op.node = number_;
        op.incarnation = next_.incarnation;
        op.chunk = order->grant->chunk;
        op.epoch = order->grant->epoch;
        op.joiner = order->node;
        op.ok = true;
        call<wire::ConfigReply>(Method::node, node_request(op), [this](const auto& joined) {
            joins += joined.grants.size();
        });
    }
}

template <typename Op>
void Session::ask(Op op, const std::function<void(const wire::MetaReplyT&)>& done) {
    wire::SessionRequestT request;
    request.session = id_;
    request.op.Set(std::move(op));
    call<wire::MetaReply>(Method::session, wire::encode<wire::SessionRequest>(request), done);
}

void Session::start() {
    wire::OpenSessionT op;
    op.client_id_high = op.client_id_low = number_;
    op.host = fmt::format("host{}", number_);
    ask(op, [this](const wire::MetaReplyT& opened) {
        id_ = opened.session;
        attached_at = loop_.now();
        every_beat([this] {
            if (std::exchange(is_renewing_, true)) return;
            wire::RenewT renew;
            renew.nodes_version = nodes_version_;
            ask(std::move(renew), [this](const auto& reply) {
                is_renewing_ = false;
                nodes_version_ = reply.nodes_version;
            });
        });
    });
}

void Session::greeted(bool) {
    if (id_ == 0) return;
    greeted_at = loop_.now();
    wire::AttachT op;
    op.number = ++attaches_;
    ask(std::move(op), [this](const auto&) { attached_at = loop_.now(); });
}

void Session::get_attributes(InodeId ino, const Task& done) {
    wire::GetAttrT op;
    op.ino = ino.value;
    wire::QueryT query;
    query.session = id_;
    query.op.Set(wire::GetAttrT(op));
    call<wire::MetaReply>(
        Method::query, wire::encode<wire::Query>(query), [done](const auto&) { done(); });
}

}  // namespace lumeofs::leader_scale
