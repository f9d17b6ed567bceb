// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/tenant.h"

#include "chunkd/service/chunk_service.h"
#include "common/base/log.h"

namespace lumeofs::chunkd {

Tenant::Tenant(Loop& loop, Transport& transport, Prng prng, const Options& options, Host host)
    : loop_(loop),
      options_(options.driver),
      host_(std::move(host)),
      peers_(loop,
             transport,
             prng.fork("peers"),
             options_.self,
             {options.metads.hello,
              options.link_silence,
              [this](NodeId node) {
                  if (driver_) driver_->peer_up(node);
              },
              [this](NodeId node) {
                  if (driver_) driver_->peer_down(node);
              }}),
      metad_(loop, transport, prng.fork("metad"), options.metads, metad_events()) {}

Tenant::~Tenant() = default;

MetadLinkEvents Tenant::metad_events() {
    MetadLinkEvents on;
    on.fill_register = [this](wire::RegisterT* message) {
        host_.fill_register(message);
        if (duties_) message->disks = duties_->disks();
    };
    on.on_registered = [this](const wire::RegisterReplyT& reply) { registered(reply); };
    on.on_refused = host_.on_refused;
    on.fill_heartbeat = [this](wire::HeartbeatT* beat) {
        host_.fill_heartbeat(beat);
        duties_->fill_heartbeat(beat);
    };
    on.on_beat = [this](const wire::HeartbeatReplyT& reply) {
        if (!host_.on_beat(reply)) return;
        host_.admission.set_time(options_.group, reply.cluster_time_ns);
        if (reply.min_write_replicas != 0)
            driver_->set_min_write_replicas(reply.min_write_replicas);
        duties_->on_beat(reply);
    };
    on.on_beat_lost = [this] { duties_->on_beat_lost(); };
    on.on_configs = [this](const wire::ConfigReplyT& made) {
        for (const auto& grant : made.grants) {
            if (grant) driver_->adopt(*grant, {});
        }
    };
    return on;
}

void Tenant::use(store::ChunkStore& store) {
    replication::Outside& outside = *this;
    driver_ = std::make_unique<replication::Driver>(loop_, store, outside, options_);
    duties_ = std::make_unique<MetadDuties>(
        loop_,
        store,
        *driver_,
        options_.self,
        MetadDuties::Needs{[this] { metad_.beat_soon(); },
                           [this](auto op, Nanos timeout, auto done) {
                               metad_.call(std::move(op), timeout, std::move(done));
                           },
                           [this](const auto& nodes) { peers_.learn(nodes); }});
}

// A start of ours is known to the group: fences and addresses first, then the chunks.
void Tenant::registered(const wire::RegisterReplyT& reply) {
    incarnation_ = Incarnation{reply.incarnation};
    if (!host_.on_registered(reply)) return;
    LFS_LOG(info, "registered: incarnation {}", incarnation_.value);
    duties_->start(reply);
    driver_->start(incarnation_, reply.min_write_replicas, ChunkId{reply.last_chunk});
    peers_.learn(reply.nodes);
    if (host_.on_started) host_.on_started();
}

void Tenant::stop_serving() {
    stopped_ = true;
    if (driver_) driver_->stop();
    if (duties_) duties_->stop();
}

void Tenant::leave(bool goodbye, Task done) {
    metad_.stop(goodbye && driver_, [this, done = std::move(done)] {
        peers_.stop();
        if (done) done();
    });
}

void Tenant::on_request(const Hello& peer, RpcRequest request) {
    if (!driver_ || stopped_)
        return request.responder.reply(Status(Errc::unavailable, "this chunkd is starting"));
    serve_request(*driver_, host_.admission, host_.requests, peer, std::move(request));
}

void Tenant::on_push(const Hello& peer, const RpcPush& push) {
    if (driver_ && !stopped_) driver_->on_peer_push(peer.node, push);
}

void Tenant::disk_failed() {
    if (!driver_ || !driver_->started()) return;
    driver_->disk_failed();
    duties_->report_holdings();
}

void Tenant::restart() {
    if (driver_) driver_->stop();
    metad_.restart();
}

void Tenant::report_holdings() {
    if (driver_ && driver_->started()) duties_->report_holdings();
}

void Tenant::call_node(
    NodeId node, Method method, Bytes body, Buffer payload, Nanos timeout, RpcDone done) {
    peers_.call(node, method, std::move(body), std::move(payload), timeout, std::move(done));
}

}  // namespace lumeofs::chunkd
