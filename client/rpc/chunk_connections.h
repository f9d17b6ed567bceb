// SPDX-License-Identifier: Apache-2.0
// ChunkConnections: the connections to one chunkd, and which of them a transfer takes.
//
// A window keeps the disks busy, so on a saturated link a stream's data queues in the socket for
// FlowWindow::kQueueTime, and nothing can overtake it there. A user who transfers little therefore
// takes a second, *express* connection while other users fill the main one. TCP shares the link
// between the two, and the streams keep their deep queue. single-thread: the loop.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "client/base/user_bytes.h"
#include "client/rpc/flow_window.h"
#include "common/rpc/connector.h"

namespace lumeofs::client {

// It connects at the first use.
struct ChunkConnection {
    ChunkConnection(
        Loop& loop, Transport& transport, Prng prng, ConnectorOptions how, ConnectorEvents on);

    Connector connector;
    FlowWindow reads;
    FlowWindow writes;
    UserBytes outstanding;    // in the windows or sent, in both directions
    Nanos unanswered_at = 0;  // when a request last got no answer; 0: never
};

class ChunkConnections {
public:
    // The most that a user may have outstanding here, and still take the express connection.
    static constexpr uint64_t kExpressBytes = 1 << 20;

    // The events are those of the main connection. The transports must not share a socket.
    ChunkConnections(Loop& loop,
                     Transport& transport,
                     Transport& express_transport,
                     Prng prng,
                     ConnectorOptions how,
                     ConnectorEvents on);

    ChunkConnection& choose(uint32_t user, uint64_t bytes);
    void move_to(const std::string& address);
    void stop();

    const std::string& address() const { return options_.address; }
    bool is_ready() const { return main_.connector.is_ready(); }
    bool is_full_of_reads() const { return main_.reads.is_full(); }
    Nanos last_progress() const;  // of either

private:
    Loop& loop_;
    Transport& express_transport_;
    Prng prng_;
    ConnectorOptions options_;
    ChunkConnection main_;
    std::unique_ptr<ChunkConnection> express_;  // from its first use on
};

}  // namespace lumeofs::client
