// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/keepalive.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace lumeofs {

void enable_keepalive(int socket, Nanos patience) {
    const auto set = [socket](int level, int option, int value) {
        setsockopt(socket, level, option, &value, sizeof value);
    };
    set(SOL_SOCKET, SO_KEEPALIVE, 1);
    // The timeout also replaces the count of probes, three of which fit into it.
    set(IPPROTO_TCP, TCP_KEEPIDLE, static_cast<int>(patience / 2 / kSecond));
    set(IPPROTO_TCP, TCP_KEEPINTVL, static_cast<int>(patience / 6 / kSecond));
    set(IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(patience / kMillisecond));
}

}  // namespace lumeofs
