// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/tenants.h"

#include "common/base/log.h"

namespace lumeofs::chunkd {
namespace {

constexpr uint32_t kPurgedAtOnce = 64;
constexpr Nanos kPurgePause = 20 * kMillisecond;

}  // namespace

void Tenants::learn(const wire::VolumeListT& volumes) {
    for (const uint32_t group : volumes.living) {
        if (group != 0 && group <= kLastGroup && !guests_.contains(group)) take_in(group);
    }
    const bool is_purging = !deleted_.empty();
    for (const uint32_t group : volumes.deleted) {
        if (group == 0 || group > kLastGroup) continue;
        // The store and other chunkds may still answer it: it stays, and does nothing.
        if (const auto guest = guests_.find(group);
            guest != guests_.end() && guest->second.server) {
            guest->second.server.reset();
            guest->second.tenant->stop_serving();
            guest->second.tenant->leave(false, {});
        }
        if (!copies_of(store_, group, {}, 1).empty()) deleted_.insert(group);
    }
    if (!is_purging && !deleted_.empty()) loop_.post([this] { purge(); });
}

void Tenants::take_in(uint32_t group) {
    const LogScope scope(group);
    Guest& guest = guests_.try_emplace(group, loop_, lanes_, group).first->second;
    guest.tenant = needs_.make(group, guest.loop, guest.way);
    guest.tenant->use(store_);
    RpcServerEvents on = needs_.door;
    on.on_request = [&guest](RpcPeer& peer, RpcRequest request) {
        guest.tenant->on_request(peer.hello(), std::move(request));
    };
    on.on_push = [&guest](RpcPeer& peer, const RpcPush& push) {
        guest.tenant->on_push(peer.hello(), push);
    };
    guest.server = std::make_unique<RpcServer>(guest.loop, guest.way, std::move(on));
    ignore(guest.server->listen("", Hello()), "lanes need no address");
    guest.tenant->metad().start();
}

// A copy that cannot be removed now is found again with the next list.
void Tenants::purge() {
    const uint32_t group = *deleted_.begin();
    if (group_of(purged_to_) != group) purged_to_ = {};
    const auto page = copies_of(store_, group, purged_to_, kPurgedAtOnce);
    for (const store::ChunkListing& one : page) {
        const auto retry = lifetime_.guard([this] { purge(); });
        if (!store_.prepare({one.chunk}, retry)) return;
        ignore(store_.remove(purged_to_ = one.chunk, [](const Status&) {}), "see above");
    }
    if (page.empty()) {
        LFS_LOG(info, "the chunks of the deleted group {} are in the trash", group);
        deleted_.erase(group);
        purged_to_ = {};
    }
    if (!deleted_.empty()) loop_.after(kPurgePause, [this] { purge(); });
}

Tenant* Tenants::find(uint32_t group) {
    const auto found = guests_.find(group);
    return found == guests_.end() || !found->second.server ? nullptr : found->second.tenant.get();
}

void Tenants::for_each(const std::function<void(Tenant&)>& visit) {
    for (auto& [group, guest] : guests_) {
        const LogScope scope(group);
        if (guest.server) visit(*guest.tenant);
    }
}

}  // namespace lumeofs::chunkd
