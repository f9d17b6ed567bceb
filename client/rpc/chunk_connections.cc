// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/chunk_connections.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {
namespace {

constexpr uint64_t kCrowdedBytes = 256 << 10;  // of other users, on the main connection
constexpr Nanos kExpressPause = 10 * kSecond;  // after a request without an answer

}  // namespace

ChunkConnection::ChunkConnection(
    Loop& loop, Transport& transport, Prng prng, ConnectorOptions how, ConnectorEvents on)
    : connector(loop, transport, prng, std::move(how), std::move(on)), reads(loop), writes(loop) {
    connector.start_asleep();
}

ChunkConnections::ChunkConnections(Loop& loop,
                                   Transport& transport,
                                   Transport& express_transport,
                                   Prng prng,
                                   ConnectorOptions how,
                                   ConnectorEvents on)
    : loop_(loop),
      express_transport_(express_transport),
      prng_(prng),
      options_(std::move(how)),
      main_(loop, transport, prng, options_, std::move(on)) {}

ChunkConnection& ChunkConnections::choose(uint32_t user, uint64_t bytes) {
    const uint64_t on_main = main_.outstanding.of(user);
    const uint64_t own = on_main + (express_ ? express_->outstanding.of(user) : 0);
    const bool is_crowded = main_.outstanding.total() - on_main > kCrowdedBytes;
    // A request without data names no user.
    if (!is_crowded || bytes == 0 || own + bytes > kExpressBytes) return main_;
    if (!express_) {
        express_ = std::make_unique<ChunkConnection>(
            loop_, express_transport_, prng_.fork("express"), options_, ConnectorEvents());
    }
    // It only saves time, so the main connection stands in whenever it is in doubt.
    const Nanos failed_at = express_->unanswered_at;
    const bool is_paused = failed_at != 0 && loop_.now() - failed_at < kExpressPause;
    return express_->connector.is_ready() && !is_paused ? *express_ : main_;
}

void ChunkConnections::move_to(const std::string& address) {
    options_.address = address;
    for (ChunkConnection* connection : {&main_, express_.get()}) {
        if (connection == nullptr) continue;
        connection->connector.set_address(address);
        connection->connector.reconnect();
    }
}

void ChunkConnections::stop() {
    for (ChunkConnection* connection : {&main_, express_.get()}) {
        if (connection == nullptr) continue;
        connection->connector.stop();
        connection->reads.clear();
        connection->writes.clear();
        connection->outstanding = {};
    }
}

Nanos ChunkConnections::last_progress() const {
    const auto of = [](const ChunkConnection& connection) {
        const RpcPeer* peer = connection.connector.peer();
        return peer != nullptr ? peer->last_progress() : 0;
    };
    return std::max(of(main_), express_ ? of(*express_) : 0);
}

}  // namespace lumeofs::client
