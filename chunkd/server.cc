// SPDX-License-Identifier: Apache-2.0
#include "chunkd/server.h"

#include <algorithm>

#include "chunkd/admin/admin_service.h"
#include "chunkd/service/disk_manager.h"
#include "chunkd/service/standings.h"
#include "chunkd/service/tenants.h"
#include "chunkd/store_limits.h"
#include "common/auth/roles.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/release.h"
#include "common/base/words.h"
#include "common/wire/frame.h"

namespace lumeofs::chunkd {

ChunkdServer::ChunkdServer(const ChunkdEnv& env, const ChunkdConfig& config)
    : env_(env),
      config_(config),
      prng_(env.seed),
      requests_(env.loop, [this] { return store_->disk_time(); }),
      stats_(std::make_shared<replication::ReplicationStats>()),
      lanes_(std::make_unique<Lanes>(env.loop, env.transport)),
      admission_(std::make_unique<Admission>(env.loop, env.keys, config.node_id)) {}

ChunkdServer::~ChunkdServer() {
    lifetime_.end();
    lanes_->stop();
}

std::vector<std::string> ChunkdServer::store_dirs() const {
    std::vector<std::string> dirs;
    for (const std::string& dir : config_.data_dirs) dirs.push_back(dir + "/store");
    return dirs;
}

std::function<void(const std::string&, View)> ChunkdServer::save_later() {
    return [this](const std::string& path, View bytes) {
        if (store_) store_->save_beside(path, bytes);
    };
}

Status ChunkdServer::open_disks() {
    LFS_ASSIGN(disks_at_start_, DisksFile::read(env_.fs, config_.disks_file, config_.node_id));
    disks_at_start_.recover(env_.fs, &config_.data_dirs);
    std::vector<std::string> dirs;
    for (const std::string& dir :
         store::mounted_dirs(env_.fs, store_dirs(), disks_at_start_.removed_uuids)) {
        if (env_.encryption->check(dir).is_ok()) dirs.push_back(parent_dir(dir));
    }
    if (dirs.empty()) return Status(Errc::io, "none of the data disks is mounted");
    LFS_ASSIGN(identity_, NodeIdentity::open(env_.fs, dirs, config_.node_id, prng_));
    standings_ = std::make_unique<Standings>(env_.loop, env_.fs, dirs, save_later());
    return identity_->has_cluster() ? open_store() : Status();
}

Status ChunkdServer::start() {
    LFS_TRY(open_disks());
    first_ = make_tenant(0, env_.loop, env_.transport);
    if (store_) first_->use(*store_);
    if (store_) manage_disks();
    LFS_TRY(listen());
    if (env_.http) LFS_TRY(start_http());
    admin_ = std::make_unique<AdminService>(env_.loop,
                                            env_.transport,
                                            Here{OwnLoop(env_.loop),
                                                 chunkd_name(config_.node_id),
                                                 requests_,
                                                 first_->metad(),
                                                 env_.http,
                                                 config_.auth.is_open,
                                                 [this](uint32_t group) { return driver(group); },
                                                 [this] { return settings_.account(); },
                                                 env_.keys.get(),
                                                 env_.encryption});
    first_->metad().start();
    return Status();
}

Status ChunkdServer::start_http() {
    if (const auto keys = env_.keys; keys && !keys->optional)
        env_.http->key = [keys] { return auth::token_line(keys->own_admin()); };
    env_.http->tls_files = config_.auth.tls_files;
    return env_.http->start("chunkd", address(), config_.http_port);
}

Status ChunkdServer::open_store() {
    store::StoreOptions options = store_limits(config_);
    options.dirs = store_dirs();
    options.removed_disks = disks_at_start_.removed_uuids;
    options.check_dir = std::bind_front(&EncryptionGate::check, env_.encryption);
    options.cluster_id_high = identity_->cluster_high;
    options.cluster_id_low = identity_->cluster_low;
    options.node = config_.node_id;
    options.seed = prng_.next();
    // The disk has said why. metad learns what is not held any more; the last disk takes us with
    // it, and what is on it may be whole when we are started again.
    options.on_disk_failed = [this](uint32_t, const Status&) {
        if (stopped_ || !store_ || !first_) return;
        if (!store_->usable()) return fail(Status(Errc::io, "no usable disk is left"));
        for_each_tenant(&Tenant::disk_failed);
    };
    options.on_bad_block = [this](const store::BadBlock& bad) {
        if (upkeep_) upkeep_->mend(bad);
    };
    LFS_ASSIGN(store_, store::ChunkStore::open(env_.fs, env_.loop, std::move(options)));
    if (!first_) return Status();
    first_->use(*store_);
    manage_disks();
    return Status();
}

void ChunkdServer::manage_disks() {
    const Task disks_changed = [this] {
        standings_->set_dirs(identity_->dirs());
        if (upkeep_) upkeep_->scrub_new_disks();
    };
    disks_ = std::make_unique<DiskManager>(
        DiskManager::Parts{env_.loop,
                           env_.fs,
                           *store_,
                           *identity_,
                           env_.encryption,
                           Prng(env_.seed).fork("disks"),
                           disks_changed,
                           [this] { for_each_tenant(&Tenant::restart); }},
        disks_at_start_);
}

RpcServerEvents ChunkdServer::door() {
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
    return on;
}

Status ChunkdServer::listen() {
    RpcServerEvents on = door();
    on.on_request = [this](RpcPeer& peer, RpcRequest request) {
        if (request.method == static_cast<uint16_t>(Method::admin)) {
            return admin_->router().on_request(request, peer);
        }
        first_->on_request(peer.hello(), std::move(request));
    };
    on.on_push = [this](RpcPeer& peer, const RpcPush& push) {
        first_->on_push(peer.hello(), push);
    };
    server_ = std::make_unique<RpcServer>(env_.loop, env_.transport, lanes_->beside(std::move(on)));
    Status status = server_->listen(config_.listen_address(), [this] { return hello(); });
    if (status.is_ok()) return status;
    return Status(Errc::config,
                  std::string(status.text()) +
                      ": check that the port is free and that the address belongs to this host");
}

Hello ChunkdServer::hello() const {
    Hello hello;
    hello.role = Role::chunkd;
    hello.node = config_.node_id;
    hello.incarnation = incarnation();
    hello.cluster_id_high = identity_->cluster_high;
    hello.cluster_id_low = identity_->cluster_low;
    return hello;
}

// --- the groups of metads ------------------------------------------------------------------------

std::unique_ptr<Tenant> ChunkdServer::make_tenant(uint32_t group,
                                                  Loop& loop,
                                                  Transport& transport) {
    Tenant::Options options;
    options.driver = {config_.node_id, config_.max_concurrent_writes, env_.keys == nullptr};
    options.driver.group = group;
    options.driver.stats = stats_;
    options.metads = {group == 0 ? metads_file_.with(config_.masters) : first_->metad().addresses(),
                      config_.heartbeat_interval,
                      [this] { return hello(); },
                      group != 0};
    options.link_silence = config_.link_silence;
    const auto fill_register = [this, group](wire::RegisterT* message) {
        message->node = config_.node_id.value;
        message->uuid_high = identity_->uuid_high;
        message->uuid_low = identity_->uuid_low;
        message->address = address();
        const std::string http = env_.http ? env_.http->address() : "";
        message->http_address = http.empty() ? config_.address + ":0" : http;
        message->zone = config_.zone;
        message->boot_id = config_.boot_id;
        message->release = own_release().name;
        message->obeyed = obeyed(group);
    };
    const auto fill_heartbeat = [this, group](wire::HeartbeatT* beat) {
        beat->obeyed = obeyed(group);
        beat->boot_id = config_.boot_id;
        for (const auto& [metad, until] : copying_until_) {
            if (until > env_.loop.now()) beat->copying_metads.push_back(metad);
        }
        if (requests_.lately().count > 0) beat->disk_p99_ns = store_->disk_p99();
        if (group != 0) return;
        beat->last_volume = standings_->last_group();
        if (env_.keys) beat->keys = env_.keys->held();
        if (upkeep_) beat->damaged_copies = upkeep_->damaged_copies();
    };
    const Tenant::Host host{*admission_,
                            requests_,
                            fill_register,
                            [this, group](const auto& reply) { return registered(group, reply); },
                            [this] { begin_upkeep(); },
                            [this](const Status& status) { fail(status); },
                            fill_heartbeat,
                            [this, group](const auto& reply) { return beaten(group, reply); }};
    const Prng prng = group == 0 ? prng_ : prng_.fork(std::to_string(group));
    return std::make_unique<Tenant>(loop, transport, prng, options, host);
}

Tenant* ChunkdServer::tenant(uint32_t group) {
    return group == 0 ? first_.get() : others_ ? others_->find(group) : nullptr;
}

void ChunkdServer::for_each_tenant(const std::function<void(Tenant&)>& visit) {
    if (first_) visit(*first_);
    if (others_) others_->for_each(visit);
}

std::unique_ptr<wire::Standing> ChunkdServer::obeyed(uint32_t group) const {
    const auto [generation, term, index, reign] =
        group == 0 ? identity_->obeyed() : standings_->of(group);
    return std::make_unique<wire::Standing>(generation, term, index, reign);
}

bool ChunkdServer::registered(uint32_t group, const wire::RegisterReplyT& reply) {
    Status status = own_release().check_format(reply.format);
    if (status.is_ok())
        status = identity_->join_cluster(reply.cluster_id_high, reply.cluster_id_low);
    if (status.is_ok() && !store_) status = open_store();
    if (!status.is_ok()) return fail(status), false;
    for (const auto& older : reply.older_disks) {
        if (planted_bug("chunkd.older_disk_unnoticed")) break;
        const bool is_news = std::ranges::any_of(store_->disks(), [&older](const auto& disk) {
            return disk.uuid == older->uuid && disk.log < older->log;
        });
        ignore(store_->expect_log(older->uuid, older->log),
               "the disk was taken out and has said why");
        // The copies of all groups are in doubt, whichever has known it.
        for_each_tenant([&](Tenant& other) {
            if (is_news && &other != tenant(group)) other.metad().register_anew();
        });
    }
    if (!store_->usable()) return fail(Status(Errc::io, "no usable disk is left")), false;
    if (group != 0) return true;
    if (disks_) disks_->note_registered();
    admission_->hear(reply.keys.get(), *server_);
    learn(reply.nodes, reply.volumes.get());
    return true;
}

bool ChunkdServer::beaten(uint32_t group, const wire::HeartbeatReplyT& reply) {
    if (const Status fits = own_release().check_format(reply.format); !fits.is_ok())
        return fail(fits), false;
    if (reply.copies)
        copying_until_[reply.leader] = env_.loop.now() + 2 * config_.heartbeat_interval;
    if (const auto& told = reply.standing) {
        const Standings::Standing newest{
            told->generation(), told->term(), told->index(), told->reign()};
        group == 0 ? identity_->obey(newest, env_.loop.now(), save_later())
                   : standings_->obey(group, newest);
    }
    if (group != 0) return true;
    if (settings_.follow(reply.settings)) {
        store_->set_shares(static_cast<uint32_t>(settings_.get(setting::kReservePercent)),
                           static_cast<uint32_t>(settings_.get(setting::kGcKeepPercent)));
        if (upkeep_) upkeep_->set_scrub_rate(settings_.get(setting::kScrubRate) * kMegabyte);
    }
    if (planted_bug("volumes.one_lease_for_all"))
        for_each_tenant([&reply](Tenant& one) { one.metad().renew_lease(reply); });
    admission_->hear(reply.keys.get(), *server_);
    env_.transport.keep_clients_straight(reply.straight_clients);
    learn(reply.nodes, reply.volumes.get());
    return true;
}

void ChunkdServer::learn(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes,
                         const wire::VolumeListT* volumes) {
    metads_file_.learn(nodes);
    if (volumes == nullptr) return;
    if (!others_) {
        const auto make = std::bind_front(&ChunkdServer::make_tenant, this);
        others_ =
            std::make_unique<Tenants>(env_.loop, *lanes_, *store_, Tenants::Needs{make, door()});
    }
    others_->for_each([&nodes](Tenant& one) { one.metad().learn_metads(nodes); });
    others_->learn(*volumes);
}

void ChunkdServer::begin_upkeep() {
    if (upkeep_) return;
    const Repair repair = [this](ChunkId chunk, const auto& blocks, replication::StatusDone done) {
        replication::Driver* its = driver(group_of(chunk));
        if (its == nullptr || !its->started()) return done(Status(Errc::unavailable));
        its->repair(chunk, blocks, std::move(done));
    };
    upkeep_ = std::make_unique<Upkeep>(
        env_.loop,
        *store_,
        *driver(),
        prng_.fork("upkeep"),
        Upkeep::Options{settings_.get(setting::kScrubRate) * kMegabyte,
                        config_.gc_delay,
                        config_.scrub_pause,
                        [this] { for_each_tenant(&Tenant::report_holdings); },
                        repair});
    admin_->begin_serving(*driver(), *upkeep_, *disks_);
}

// --- the end -------------------------------------------------------------------------------------

void ChunkdServer::stop_serving() {
    stopped_ = true;
    if (admin_) admin_->end_serving();
    upkeep_.reset();
    disks_.reset();
    for_each_tenant(&Tenant::stop_serving);
}

void ChunkdServer::fail(const Status& status) {
    LFS_LOG(error, "{}", status.to_string());
    stop_serving();
    for_each_tenant([](Tenant& one) { one.leave(false, {}); });
    env_.loop.post(lifetime_.guard([this, status] {
        if (env_.on_failure) env_.on_failure(status);
    }));
}

void ChunkdServer::stop(std::function<void()> done) {
    const bool was_serving = !stopped_;
    if (was_serving) {
        stop_serving();
        if (identity_) identity_->save_obeyed(save_later());
        if (standings_) standings_->save();
        if (store_) ignore(store_->flush(), "the disk was taken out; its log is replayed");
    }
    if (!was_serving || !admin_) {
        if (done) env_.loop.post(std::move(done));
        return;
    }
    const auto leaving = std::make_shared<size_t>(0);
    const Task left = lifetime_.guard([=, this] {
        if (--*leaving > 0) return;
        server_->stop();
        lanes_->stop();
        if (done) done();
    });
    for_each_tenant([&](Tenant&) { ++*leaving; });
    for_each_tenant([&](Tenant& one) { one.leave(true, left); });
}

const std::string& ChunkdServer::address() const { return server_->address(); }

replication::Driver* ChunkdServer::driver(uint32_t group) {
    return tenant(group) ? tenant(group)->driver() : nullptr;
}

bool ChunkdServer::serving(uint32_t group) { return tenant(group) && tenant(group)->lease_valid(); }

void ChunkdServer::await_mounts(ShutdownLimits limits, Task done) {
    admin_->shutdown().begin(
        chunkd_name(config_.node_id), first_->metad().addresses(), limits, std::move(done));
}

Incarnation ChunkdServer::incarnation() const {
    return first_ ? first_->incarnation() : Incarnation{};
}

}  // namespace lumeofs::chunkd
