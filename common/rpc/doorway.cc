// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/doorway.h"

#include <algorithm>
#include <utility>

namespace lumeofs {

void Doorway::enter(uint64_t number, std::string host, Task send_away) {
    waiting_.emplace(number, Caller{std::move(host), std::move(send_away)});
    if (waiting_.size() > kMaxWaiting) waiting_.extract(waiting_.begin()).mapped().send_away();
}

void Doorway::begin_handshake(uint64_t number) {
    if (handshakes_.size() == kMaxHandshakes) {
        std::map<std::string_view, size_t> of_host;
        for (const auto& [other, caller] : handshakes_) ++of_host[caller.host];
        const auto share = [&of_host](const auto& one) { return of_host[one.second.host]; };
        handshakes_.extract(std::ranges::max_element(handshakes_, {}, share)).mapped().send_away();
    }
    handshakes_.insert(waiting_.extract(number));
}

void Doorway::leave(uint64_t number) {
    waiting_.erase(number);
    handshakes_.erase(number);
}

}  // namespace lumeofs
