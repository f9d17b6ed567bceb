// SPDX-License-Identifier: Apache-2.0
// Doorway: the bounds on connections that have come and have not logged in yet.
//
// When there are too many an old one goes, never the newest: else whoever says nothing would lock
// everybody out [94 a doorway full of strangers]. An honest caller needs a round trip at most.
// A handshake of TLS costs 70 KB, and a recorded hello is enough to begin one. So there are fewer
// of them, and the host that has the most gives one up.
// single-thread: the loop.
#pragma once

#include <map>
#include <string>

#include "common/env/loop.h"

namespace lumeofs {

class Doorway {
public:
    static constexpr size_t kMaxWaiting = 1'024;  // for their hello
    static constexpr size_t kMaxHandshakes = 256;

    // Numbers rise. `send_away` may be called when another one enters, or begins a handshake.
    void enter(uint64_t number, std::string host, Task send_away);
    void begin_handshake(uint64_t number);
    void leave(uint64_t number);  // harmless if it is not here

private:
    struct Caller {
        std::string host;
        Task send_away;
    };

    std::map<uint64_t, Caller> waiting_, handshakes_;
};

}  // namespace lumeofs
