// SPDX-License-Identifier: Apache-2.0
#include "chunkd/server.h"

#include <algorithm>

#include "chunkd/admin/admin_service.h"
#include "chunkd/service/chunk_service.h"
#include "chunkd/service/identity.h"
#include "chunkd/service/metad_duties.h"
#include "chunkd/service/peer_links.h"
#include "common/auth/roles.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/release.h"
#include "common/base/words.h"
#include "common/rpc/server.h"
#include "common/wire/frame.h"

namespace lumeofs::chunkd {
namespace {

std::unique_ptr<wire::Standing> obeyed_by(const NodeIdentity& node) {
    const auto [generation, term, index, reign] = node.obeyed();
    return std::make_unique<wire::Standing>(generation, term, index, reign);
}

}  // namespace

ChunkdServer::ChunkdServer(const ChunkdEnv& env, const ChunkdConfig& config)
    : env_(env),
      config_(config),
      prng_(env.seed),
      requests_(env.loop, [this] { return store_->disk_time(); }) {}

ChunkdServer::~ChunkdServer() {
    alive_.reset();
    admin_.reset();
    upkeep_.reset();
    server_.reset();
    duties_.reset();
    metad_.reset();
    driver_.reset();
    peers_.reset();
    store_.reset();
}

std::vector<std::string> ChunkdServer::store_dirs() const {
    std::vector<std::string> dirs;
    for (const std::string& dir : config_.data_dirs) dirs.push_back(dir + "/store");
    return dirs;
}

Status ChunkdServer::open_disks() {
    std::vector<std::string> dirs;
    for (const std::string& dir : store::mounted_dirs(env_.fs, store_dirs())) {
        dirs.push_back(parent_dir(dir));
    }
    LFS_ASSIGN(identity_, NodeIdentity::open(env_.fs, dirs, config_.node_id, prng_));
    return identity_->has_cluster() ? open_store() : Status();
}

Status ChunkdServer::start() {
    LFS_TRY(open_disks());
    peers_ = std::make_unique<PeerLinks>(env_.loop,
                                         env_.transport,
                                         prng_.fork("peers"),
                                         config_.node_id,
                                         PeerLinksEvents{[this] { return hello(); },
                                                         config_.link_silence,
                                                         [this](NodeId node) {
                                                             if (driver_) driver_->peer_up(node);
                                                         },
                                                         [this](NodeId node) {
                                                             if (driver_) driver_->peer_down(node);
                                                         }});
    admission_ = std::make_unique<Admission>(env_.loop, env_.keys, config_.node_id);
    LFS_TRY(listen());
    if (env_.http) LFS_TRY(start_http());
    MetadLinkEvents on;
    on.fill_register = [this](wire::RegisterT* message) {
        message->node = config_.node_id.value;
        message->uuid_high = identity_->uuid_high;
        message->uuid_low = identity_->uuid_low;
        message->address = address();
        const std::string http = env_.http ? env_.http->address() : "";
        message->http_address = http.empty() ? config_.address + ":0" : http;
        message->zone = config_.zone;
        message->release = own_release().name;
        message->obeyed = obeyed_by(*identity_);
        if (duties_) message->disks = duties_->disks();
    };
    on.on_registered = [this](const wire::RegisterReplyT& reply) { registered(reply); };
    on.on_refused = [this](const Status& status) { fail(status); };
    on.fill_heartbeat = [this](wire::HeartbeatT* beat) {
        duties_->fill_heartbeat(beat);
        beat->obeyed = obeyed_by(*identity_);
        if (env_.keys) beat->keys = env_.keys->held();
        if (upkeep_) beat->damaged_copies = upkeep_->damaged_copies();
        if (requests_.lately().count > 0) beat->disk_p99_ns = store_->disk_p99();
    };
    on.on_beat = [this](const wire::HeartbeatReplyT& reply) { beaten(reply); };
    on.on_beat_lost = [this] { duties_->on_beat_lost(); };
    on.on_configs = [this](const wire::ConfigReplyT& made) {
        for (const auto& grant : made.grants) {
            if (grant) driver_->adopt(*grant, {});
        }
    };
    metad_ = std::make_unique<MetadLink>(env_.loop,
                                         env_.transport,
                                         prng_.fork("metad"),
                                         MetadLinkOptions{metads_file_.with(config_.masters),
                                                          config_.heartbeat_interval,
                                                          [this] { return hello(); }},
                                         std::move(on));
    admin_ = std::make_unique<AdminService>(env_.loop,
                                            env_.transport,
                                            Here{OwnLoop(env_.loop),
                                                 env_.fs,
                                                 chunkd_name(config_.node_id),
                                                 requests_,
                                                 *metad_,
                                                 env_.http,
                                                 config_.auth.is_open});
    metad_->start();
    return Status();
}

Status ChunkdServer::start_http() {
    if (const auto keys = env_.keys; keys && !keys->optional)
        env_.http->key = [keys] { return auth::token_line(keys->own_admin()); };
    env_.http->tls_files = config_.auth.tls_files;
    return env_.http->start("chunkd", address(), config_.http_port);
}

void ChunkdServer::beaten(const wire::HeartbeatReplyT& reply) {
    if (const Status fits = own_release().check_format(reply.format); !fits.is_ok())
        return fail(fits);
    if (const auto& told = reply.standing)
        identity_->obey({told->generation(), told->term(), told->index(), told->reign()},
                        env_.loop.now());
    admission_->set_time(reply.cluster_time_ns);
    admission_->hear(reply.keys.get(), *server_);
    env_.transport.keep_clients_straight(reply.straight_clients);
    if (reply.min_write_replicas != 0) driver_->set_min_write_replicas(reply.min_write_replicas);
    metads_file_.learn(reply.nodes);
    duties_->on_beat(reply);
}

Status ChunkdServer::open_store() {
    store::StoreOptions options;
    options.dirs = store_dirs();
    options.cluster_id_high = identity_->cluster_high;
    options.cluster_id_low = identity_->cluster_low;
    options.node = config_.node_id;
    options.seed = prng_.next();
    options.wal_max_size = config_.wal_max_size;
    options.reserve_percent = config_.reserve_percent;
    options.cache_bytes = config_.cache_bytes != 0 ? config_.cache_bytes : config_.read_cache_size;
    if (config_.wal_segment_size != 0) options.wal_segment_size = config_.wal_segment_size;
    if (config_.home_file_size != 0) options.home_file_size = config_.home_file_size;
    if (config_.home_step != 0) options.home_step = config_.home_step;
    if (config_.fill_ahead != UINT64_MAX) options.fill_ahead = config_.fill_ahead;
    if (config_.reserve_min_bytes != UINT64_MAX) {
        options.reserve_min_bytes = config_.reserve_min_bytes;
    }
    // The disk has said why. metad learns what is not held any more; the last disk takes us with
    // it, and what is on it may be whole when we are started again.
    options.on_disk_failed = [this](uint32_t, const Status&) {
        if (stopped_ || !duties_) return;
        if (!store_->usable()) return fail(Status(Errc::io, "no usable disk is left"));
        if (!driver_->started()) return;
        driver_->disk_failed();
        duties_->report_holdings();
    };
    options.on_bad_block = [this](const store::BadBlock& bad) {
        if (upkeep_) upkeep_->mend(bad);
    };
    LFS_ASSIGN(store_, store::ChunkStore::open(env_.fs, env_.loop, std::move(options)));
    replication::Outside& outside = *this;
    driver_ = std::make_unique<replication::Driver>(
        env_.loop,
        *store_,
        outside,
        replication::DriverOptions{
            config_.node_id, config_.max_concurrent_writes, env_.keys == nullptr});
    duties_ = std::make_unique<MetadDuties>(
        env_.loop,
        *store_,
        *driver_,
        config_.node_id,
        MetadDuties::Needs{[this] { metad_->beat_soon(); },
                           [this](wire::NodeOpUnion op,
                                  Nanos timeout,
                                  std::function<void(Result<wire::ConfigReplyT>)> done) {
                               metad_->call(std::move(op), timeout, std::move(done));
                           },
                           [this](const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes) {
                               peers_->learn(nodes);
                           }});
    return Status();
}

Status ChunkdServer::listen() {
    RpcServerEvents on;
    on.check = [this](const Hello& peer) {
        if (stopped_) return Status(Errc::shutting_down, "this chunkd is stopping");
        // At the first start of all the cluster is learnt later than this began to listen.
        LFS_TRY(check_hello(hello(), peer));
        if (peer.role == Role::metad) return Status(Errc::protocol, "a metad has no business here");
        if (peer.role == Role::chunkd && !peer.node)
            return Status(Errc::protocol, "a chunkd without a node id");
        return Status();
    };
    on.allows = [](const Hello& peer, uint16_t method) {
        return auth::check_role(peer.role, Role::chunkd, method);
    };
    on.on_request = [this](RpcPeer& peer, RpcRequest request) {
        if (request.method == static_cast<uint16_t>(Method::admin)) {
            return admin_->router().on_request(request, peer);
        }
        if (!driver_ || stopped_) {
            return request.responder.reply(Status(Errc::unavailable, "this chunkd is starting"));
        }
        serve_request(*driver_, *admission_, requests_, peer.hello(), std::move(request));
    };
    on.on_push = [this](RpcPeer& peer, const RpcPush& push) {
        if (driver_ && !stopped_) driver_->on_peer_push(peer.hello().node, push);
    };
    server_ = std::make_unique<RpcServer>(env_.loop, env_.transport, std::move(on));
    Status status = server_->listen(config_.listen_address(), [this] { return hello(); });
    if (status.is_ok()) return status;
    return Status(Errc::config,
                  std::string(status.text()) +
                      ": is another program there, and is it an address of this host?");
}

Hello ChunkdServer::hello() const {
    Hello hello;
    hello.role = Role::chunkd;
    hello.node = config_.node_id;
    hello.incarnation = incarnation_;
    hello.cluster_id_high = identity_->cluster_high;
    hello.cluster_id_low = identity_->cluster_low;
    return hello;
}

// A start of ours is known to the cluster: fences and addresses first, then the chunks.
void ChunkdServer::registered(const wire::RegisterReplyT& reply) {
    incarnation_ = Incarnation{reply.incarnation};
    Status status = own_release().check_format(reply.format);
    if (status.is_ok())
        status = identity_->join_cluster(reply.cluster_id_high, reply.cluster_id_low);
    if (status.is_ok() && !store_) status = open_store();
    if (!status.is_ok()) return fail(status);
    for (const auto& older : reply.older_disks) {
        if (planted_bug("chunkd.older_disk_unnoticed")) break;
        ignore(store_->expect_log(older->uuid, older->log),
               "the disk was taken out and has said why");
    }
    if (!store_->usable()) return fail(Status(Errc::io, "no usable disk is left"));
    LFS_LOG(info, "registered: incarnation {}", incarnation_.value);
    admission_->hear(reply.keys.get(), *server_);
    duties_->start(reply);
    driver_->start(incarnation_, reply.min_write_replicas, ChunkId{reply.last_chunk});
    peers_->learn(reply.nodes);
    metads_file_.learn(reply.nodes);
    if (upkeep_) return;
    upkeep_ = std::make_unique<Upkeep>(env_.loop,
                                       *store_,
                                       *driver_,
                                       prng_.fork("upkeep"),
                                       Upkeep::Options{config_.scrub_rate_mbps * kMegabyte,
                                                       config_.gc_delay,
                                                       config_.scrub_pause,
                                                       [this] { duties_->report_holdings(); }});
    admin_->begin_serving(*driver_, *upkeep_);
}

void ChunkdServer::fail(const Status& status) {
    LFS_LOG(error, "{}", status.to_string());
    stopped_ = true;
    end_upkeep();
    if (driver_) driver_->stop();
    if (metad_) metad_->stop(false, {});
    env_.loop.post([this, status, alive = std::weak_ptr<char>(alive_)] {
        if (alive.expired()) return;
        if (env_.on_failure) env_.on_failure(status);
    });
}

void ChunkdServer::end_upkeep() {
    if (admin_) admin_->end_serving();
    upkeep_.reset();
}

void ChunkdServer::stop(std::function<void()> done) {
    if (stopped_) {
        if (done) env_.loop.post(std::move(done));
        return;
    }
    stopped_ = true;
    end_upkeep();
    if (driver_) driver_->stop();
    if (duties_) duties_->stop();
    if (identity_) identity_->save_obeyed();
    if (store_) ignore(store_->flush(), "the disk was taken out; its log is replayed");
    if (!metad_) {
        if (done) env_.loop.post(std::move(done));
        return;
    }
    const bool goodbye = driver_ != nullptr;
    metad_->stop(goodbye, [this, done = std::move(done), alive = std::weak_ptr<char>(alive_)] {
        if (alive.expired()) return;
        peers_->stop();
        server_->stop();
        if (done) done();
    });
}

const std::string& ChunkdServer::address() const { return server_->address(); }

bool ChunkdServer::lease_valid() const { return !stopped_ && metad_ && metad_->lease_valid(); }

void ChunkdServer::call_node(
    NodeId node, Method method, Bytes body, Buffer payload, Nanos timeout, RpcDone done) {
    peers_->call(node, method, std::move(body), std::move(payload), timeout, std::move(done));
}

bool ChunkdServer::push_node(NodeId node, Method method, Bytes body) {
    return peers_->push(node, method, std::move(body));
}

bool ChunkdServer::node_up(NodeId node) const { return peers_->is_up(node); }

bool ChunkdServer::node_away(NodeId node, Nanos patience) const {
    return peers_->is_away(node, patience);
}

void ChunkdServer::call_metad(wire::NodeOpUnion op,
                              Nanos timeout,
                              std::function<void(Result<wire::ConfigReplyT>)> done) {
    metad_->call(std::move(op), timeout, std::move(done));
}

}  // namespace lumeofs::chunkd
