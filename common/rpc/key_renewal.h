// SPDX-License-Identifier: Apache-2.0
// KeyRenewal: after a key rotation, closes a server's connections of older generations a few at a
// time. Their owners reconnect with the new key, so retiring the old one does not end all at once.
// Admin connections are left alone: commands are not always repeated. single-thread: the loop.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "common/rpc/server.h"

namespace lumeofs {

class KeyRenewal {
public:
    static constexpr Nanos kDelay = 5 * kSecond;  // until holders have their new keys and tickets
    static constexpr Nanos kDuration = 30 * kSecond;

    // Call about once a second, with the current generation.
    void tick(RpcServer& server, uint16_t generation, Nanos now) {
        if (std::exchange(generation_, generation) != generation) {
            begins_at_ = now + kDelay;
            is_listed_ = false;
        }
        if (now < begins_at_) return;
        if (!std::exchange(is_listed_, true)) list(server);
        while (!outdated_.empty() &&
               now >= begins_at_ + kDuration - interval_ * std::ssize(outdated_)) {
            if (const auto peer = outdated_.back().lock()) peer->close();
            outdated_.pop_back();
        }
    }

private:
    void list(RpcServer& server) {
        outdated_.clear();
        server.for_each_peer([this](RpcPeer& peer) {
            const Hello& caller = peer.hello();
            if (caller.role != Role::admin && caller.login.is_set() &&
                caller.login.generation < generation_)
                outdated_.push_back(peer.weak_from_this());
        });
        interval_ = kDuration / (std::ssize(outdated_) + 1);
    }

    uint16_t generation_ = 0;
    bool is_listed_ = false;
    Nanos begins_at_ = 0, interval_ = 0;
    std::vector<std::weak_ptr<RpcPeer>> outdated_;
};

}  // namespace lumeofs
