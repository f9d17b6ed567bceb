// SPDX-License-Identifier: Apache-2.0
// Tenant: one volume on this chunkd. It registers with the leader of the volume's group, and has
// its own incarnation, node lease, fences and orders from there. So no group's word counts for a
// chunk of another one, and a volume is served whatever becomes of the others
// [46 several groups]. All tenants share the store. single-thread: the chunkd loop.
#pragma once

#include "chunkd/service/admission.h"
#include "chunkd/service/metad_duties.h"
#include "chunkd/service/metad_link.h"
#include "chunkd/service/peer_links.h"
#include "common/env/request_stats.h"

namespace lumeofs::chunkd {

class Tenant final : private replication::Outside {
public:
    struct Options {
        replication::DriverOptions driver;
        MetadLinkOptions metads;
        Nanos link_silence = 0;
    };
    // The chunkd's part of each message comes first.
    struct Host {
        Admission& admission;
        RequestStats& requests;
        std::function<void(wire::RegisterT*)> fill_register;
        std::function<bool(const wire::RegisterReplyT&)> on_registered;  // false: it ends
        Task on_started;
        std::function<void(const Status&)> on_refused;
        std::function<void(wire::HeartbeatT*)> fill_heartbeat;
        std::function<bool(const wire::HeartbeatReplyT&)> on_beat;  // likewise
    };

    Tenant(Loop& loop, Transport& transport, Prng prng, const Options& options, Host host);
    ~Tenant() override;

    // Before its first registration is taken.
    void use(store::ChunkStore& store);
    void stop_serving();
    // `done` when the leader knows, or half a second later.
    void leave(bool goodbye, Task done);

    void on_request(const Hello& peer, RpcRequest request);
    void on_push(const Hello& peer, const RpcPush& push);
    void disk_failed();
    void restart();  // in place, with a new incarnation: the store has other chunks now
    void report_holdings();

    MetadLink& metad() { return metad_; }
    replication::Driver* driver() { return driver_.get(); }  // null before use()
    Incarnation incarnation() const { return incarnation_; }
    bool lease_valid() const override { return !stopped_ && metad_.lease_valid(); }

private:
    MetadLinkEvents metad_events();
    void registered(const wire::RegisterReplyT& reply);

    void call_node(NodeId node,
                   Method method,
                   Bytes body,
                   Buffer payload,
                   Nanos timeout,
                   RpcDone done) override;
    bool push_node(NodeId node, Method method, Bytes body) override {
        return peers_.push(node, method, std::move(body));
    }
    bool node_up(NodeId node) const override { return peers_.is_up(node); }
    bool node_removed(NodeId node) const override { return peers_.is_removed(node); }
    bool node_away(NodeId node, Nanos patience) const override {
        return peers_.is_away(node, patience);
    }
    void call_metad(wire::NodeOpUnion op,
                    Nanos timeout,
                    std::function<void(Result<wire::ConfigReplyT>)> done) override {
        metad_.call(std::move(op), timeout, std::move(done));
    }

    Loop& loop_;
    const replication::DriverOptions options_;
    const Host host_;
    Incarnation incarnation_;
    bool stopped_ = false;
    PeerLinks peers_;
    MetadLink metad_;
    std::unique_ptr<replication::Driver> driver_;
    std::unique_ptr<MetadDuties> duties_;
};

}  // namespace lumeofs::chunkd
