// SPDX-License-Identifier: Apache-2.0
// Tenants: the volumes of this chunkd besides `default`, as group 0 lists them. Each has lanes of
// its own. The chunks of a deleted volume go to the store's trash.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/service/tenant.h"
#include "common/base/lifetime.h"
#include "common/rpc/lanes.h"

namespace lumeofs::chunkd {

class Tenants {
public:
    struct Needs {
        std::function<std::unique_ptr<Tenant>(uint32_t group, Loop&, Transport&)> make;
        RpcServerEvents door;  // whom it lets in, and for what
    };
    Tenants(Loop& loop, Lanes& lanes, store::ChunkStore& store, Needs needs)
        : loop_(loop), lanes_(lanes), store_(store), needs_(std::move(needs)) {}

    void learn(const wire::VolumeListT& volumes);
    Tenant* find(uint32_t group);
    void for_each(const std::function<void(Tenant&)>& visit);

private:
    struct Guest {
        Guest(Loop& outer, Lanes& lanes, uint32_t group) : loop(outer, group), way(lanes, group) {}
        OwnLoop loop;
        LaneTransport way;
        std::unique_ptr<Tenant> tenant;
        std::unique_ptr<RpcServer> server;
    };
    void take_in(uint32_t group);
    void purge();

    OwnLoop loop_;
    Lanes& lanes_;
    store::ChunkStore& store_;
    const Needs needs_;
    std::map<uint32_t, Guest> guests_;
    std::set<uint32_t> deleted_;  // and not purged yet
    ChunkId purged_to_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::chunkd
