// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/server.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/log.h"
#include "common/rpc/allowance.h"
#include "common/wire/frame.h"

namespace lumeofs {
namespace {

Status allows(const RpcServerEvents& events, const RpcPeer& peer, uint16_t method) {
    return events.allows ? events.allows(peer.hello(), method) : ok_status();
}

// 0: it has no allowance. Replication must not wait for one.
uint64_t key_of(const Hello& peer) { return peer.role == Role::chunkd ? 0 : peer.login.credential; }

}  // namespace

RpcServer::RpcServer(Loop& loop, Transport& transport, RpcServerEvents events)
    : loop_(loop),
      transport_(transport),
      events_(std::make_shared<RpcServerEvents>(std::move(events))) {}

RpcServer::~RpcServer() { stop(); }

Status RpcServer::listen(const std::string& address, std::function<Hello()> hello) {
    const auto alive = lifetime_.watch();
    auto check = [this, alive](const Hello& peer) {
        if (alive.expired()) return Status(Errc::shutting_down);
        if (peers_.size() >= kMaxPeers) return Status(Errc::busy, "too many connections");
        LFS_TRY(check_connections(peer));
        auto events = events_;
        return events->check ? events->check(peer) : ok_status();
    };
    auto on_link = [this, alive](std::shared_ptr<Link> link) {
        if (!alive.expired()) accepted(std::move(link));
    };
    LFS_ASSIGN(auto listener, transport_.listen(address, std::move(hello), check, on_link));
    if (listeners_.empty()) address_ = listener->address();
    listeners_.push_back(std::move(listener));
    return ok_status();
}

void RpcServer::stop() {
    lifetime_.restart();  // what is still under way from before is not ours any more
    listeners_.clear();
    address_.clear();
    allowances_.clear();
    count_timer_.stop();
    std::map<uint64_t, std::shared_ptr<RpcPeer>> peers = std::move(peers_);
    peers_.clear();
    for (auto& [id, peer] : peers) {
        peer->set_handlers({});
        peer->close();  // somebody else may hold it too
    }
}

void RpcServer::for_each_peer(const std::function<void(RpcPeer&)>& visit) {
    std::vector<std::shared_ptr<RpcPeer>> peers;  // a visit may end peers
    peers.reserve(peers_.size());
    for (auto& [id, peer] : peers_) peers.push_back(peer);
    for (auto& peer : peers) visit(*peer);
}

void RpcServer::close_if(const std::function<bool(const RpcPeer&)>& must_go) {
    for_each_peer([&must_go](RpcPeer& peer) {
        if (must_go(peer)) peer.close();
    });
}

Status RpcServer::check_connections(const Hello& peer) const {
    const auto his = allowances_.find(key_of(peer));
    if (his == allowances_.end() || his->second->connections < Allowance::kConnectionsMax)
        return ok_status();
    return Status(Errc::busy, fmt::format("key {} has too many connections", his->first));
}

void RpcServer::count_allowances() {
    std::erase_if(allowances_, [](const auto& one) {
        return one.second->connections == 0 && one.second->asked == 0;
    });
    if (allowances_.empty()) return count_timer_.stop();
    for (const auto& [key, allowance] : allowances_) allowance->buffered = 0;
    std::vector<std::pair<uint64_t, RpcPeer*>> buffers;
    for (const auto& [id, peer] : peers_) {
        const uint64_t key = key_of(peer->hello());
        const uint64_t bytes = key == 0 ? 0 : peer->bytes_buffered();
        if (bytes == 0) continue;
        allowances_.at(key)->buffered += bytes;
        buffers.emplace_back(bytes, peer.get());
    }
    std::ranges::stable_sort(buffers, std::greater(), [](const auto& one) { return one.first; });
    for (const auto& [bytes, peer] : buffers) {
        const uint64_t key = key_of(peer->hello());
        Allowance& allowance = *allowances_.at(key);
        if (!allowance.must_shed()) continue;
        LFS_LOG(warn, "key {} takes too much memory: {} is cut off", key, peer->address());
        allowance.buffered -= bytes;
        peer->close();
    }
}

void RpcServer::accepted(std::shared_ptr<Link> link) {
    const uint64_t id = ++last_peer_;
    auto events = events_;
    auto peer = RpcPeer::create(loop_, std::move(link), {});
    peers_.emplace(id, peer);
    if (const uint64_t key = key_of(peer->hello())) {
        std::shared_ptr<Allowance>& allowance = allowances_[key];
        if (!allowance) allowance = std::make_shared<Allowance>();
        ++allowance->connections;
        peer->hold_to(allowance);
        if (!count_timer_.running())
            count_timer_.repeat(Allowance::kCountEvery, [this] { count_allowances(); });
    }
    const auto alive = lifetime_.watch();
    // The handlers must not hold the peer: it holds them.
    std::weak_ptr<RpcPeer> weak = peer;
    RpcHandlers handlers;
    handlers.on_request = [events, weak](RpcRequest request) {
        auto from = weak.lock();
        const Status allowed = from && events->on_request
                                   ? allows(*events, *from, request.method)
                                   : Status(Errc::nosys, "nobody answers requests here");
        if (!allowed.is_ok()) return request.responder.reply(allowed);
        events->on_request(*from, std::move(request));
    };
    handlers.on_push = [events, weak](RpcPush push) {
        auto from = weak.lock();
        if (from && events->on_push && allows(*events, *from, push.method).is_ok())
            events->on_push(*from, std::move(push));
    };
    handlers.on_closed = [this, alive, events, weak, id](const Status& why) {
        auto gone = weak.lock();
        if (alive.expired() || !gone) return;
        peers_.erase(id);
        if (const uint64_t key = key_of(gone->hello())) --allowances_.at(key)->connections;
        LFS_LOG(debug,
                "{} at {} is gone: {}",
                describe(gone->hello()),
                gone->address(),
                why.to_string());
        if (events->on_gone) events->on_gone(*gone, why);
    };
    peer->set_handlers(std::move(handlers));
    if (events->on_peer) events->on_peer(*peer);
}

}  // namespace lumeofs
