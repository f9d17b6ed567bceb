// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/doorway.h"

#include <algorithm>
#include <utility>

namespace lumeofs {

void Doorway::enter(uint64_t number, std::string host, Task send_away) {
    waiting_.emplace(number, Caller{std::move(host), std::move(send_away)});
    if (waiting_.size() > kMaxWaiting) dismiss(*waiting_.begin());
}

bool Doorway::begin_handshake(uint64_t number, uint64_t proof) {
    if (heard_long_.contains(proof) || !heard_.insert(proof).second) return false;
    if (heard_.size() == kHellosKept) heard_long_ = std::exchange(heard_, {});
    if (handshakes_.size() == kMaxHandshakes) {
        std::map<std::string_view, size_t> of_host;
        for (const auto& [other, caller] : handshakes_) ++of_host[caller.host];
        const auto share = [&of_host](const auto& one) { return of_host[one.second.host]; };
        dismiss(*std::ranges::max_element(handshakes_, {}, share));
    }
    handshakes_.insert(waiting_.extract(number));
    return true;
}

void Doorway::dismiss(const std::pair<const uint64_t, Caller>& one) {
    const Task send_away = one.second.send_away;
    leave(one.first);
    send_away();
}

void Doorway::leave(uint64_t number) {
    if (const auto one = waiting_.extract(number)) first_.turns.erase({one.mapped().host, number});
    if (const auto one = handshakes_.extract(number))
        next_.turns.erase({one.mapped().host, number});
}

// --- turns

void Doorway::await_turn(uint64_t number, Task turn) {
    if (const auto one = waiting_.find(number); one != waiting_.end())
        first_.turns[{one->second.host, number}] = std::move(turn);
    else if (const auto other = handshakes_.find(number); other != handshakes_.end())
        next_.turns[{other->second.host, number}] = std::move(turn);
}

// The oldest of the host that follows the last one.
Task Doorway::Line::take_next() {
    const auto after = turns.upper_bound({last_host, UINT64_MAX});
    auto one = turns.extract(after == turns.end() ? turns.begin() : after);
    last_host = one.key().first;
    return std::move(one.mapped());
}

std::optional<Nanos> Doorway::give_turns(const std::function<Nanos()>& now, bool is_awaited) {
    if (awaits_call_ && !is_awaited) return std::nullopt;
    awaits_call_ = true;
    Nanos time = now();
    rests_until_ = std::max(rests_until_, time - kSlice);
    while (!first_.turns.empty() || !next_.turns.empty()) {
        if (rests_until_ > time) return rests_until_ - time + kSlice;
        next_is_due_ = first_.turns.empty() || (!next_is_due_ && !next_.turns.empty());
        (next_is_due_ ? next_ : first_).take_next()();
        const Nanos took = now() - time;
        time += took;
        // A turn that took long has lost its processor: that needs no rest.
        rests_until_ += took + std::min(took, 4 * kSlice);
    }
    awaits_call_ = false;
    return std::nullopt;
}

}  // namespace lumeofs
