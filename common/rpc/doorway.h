// SPDX-License-Identifier: Apache-2.0
// Doorway: the bounds on connections that have come and have not logged in yet.
//
// Memory. When there are too many an old one goes, never the newest: else whoever says nothing
// would lock everybody out [94 a doorway full of strangers]. An honest caller needs two round trips
// at most. A handshake of TLS costs 70 KB. So there are fewer of them, and the host that has the
// most gives one up. A hello that was heard lately begins none: an honest caller never repeats one.
//
// Time. Their bytes are looked at in turns. Turns have half of the loop at most, and kSlice of it
// in a row. Hosts take turns, and so do handshakes and new callers: nobody waits behind a crowd
// from elsewhere, and handshakes end as fast as they begin. For that, the padding that follows a
// login needs no turn. single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <unordered_set>

#include "common/env/loop.h"

namespace lumeofs {

class Doorway {
public:
    static constexpr size_t kMaxWaiting = 1'024;  // for their hello
    static constexpr size_t kMaxHandshakes = 256;
    static constexpr size_t kHellosKept = 16'384;  // at least
    static constexpr Nanos kSlice = 250 * kMicrosecond;

    // Numbers rise. `send_away` may be called when another one enters, or begins a handshake.
    void enter(uint64_t number, std::string host, Task send_away);
    // `proof` tells its hello from all others. False, and nothing begins: that was heard before.
    bool begin_handshake(uint64_t number, uint64_t proof);
    void leave(uint64_t number);  // harmless if it is not here

    // One at a time for each caller. `turn` is dropped when he goes.
    void await_turn(uint64_t number, Task turn);
    // Runs those that are due. The answer is the time after which to call again; none: a call is
    // awaited already, or nobody waits. `is_awaited`: this is that call.
    std::optional<Nanos> give_turns(const std::function<Nanos()>& now, bool is_awaited);

private:
    struct Caller {
        std::string host;
        Task send_away;
    };
    // Those who await a turn, by host and number.
    struct Line {
        std::map<std::pair<std::string, uint64_t>, Task> turns;
        std::string last_host;

        Task take_next();
    };

    void dismiss(const std::pair<const uint64_t, Caller>& one);

    std::map<uint64_t, Caller> waiting_, handshakes_;
    Line first_, next_;                                // of waiting_, and of handshakes_
    std::unordered_set<uint64_t> heard_, heard_long_;  // proofs
    Nanos rests_until_ = 0;
    bool awaits_call_ = false;
    bool next_is_due_ = false;
};

}  // namespace lumeofs
