// SPDX-License-Identifier: Apache-2.0
#include "metad/server.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/auth/roles.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/guarded_files.h"
#include "common/env/shortage.h"
#include "common/wire/frame.h"
#include "common/wire/method.h"
#include "metad/idle_probe.h"
#include "metad/leader/cluster_settings.h"
#include "metad/leader/porter.h"
#include "metad/volumes.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kCheckpointEvery = 2 * kSecond;
constexpr Nanos kLookForVipEvery = 200 * kMillisecond;
// Two WALs of a checkpoint, two segments of the Raft log; of a small disk a quarter.
constexpr uint64_t kKeptBytes = 2 * kCheckpointBytes + 2 * kRaftSegmentBytes;

// Accepting a connection needs what opening two files needs (common/rpc/nng_descriptor.h). Unlike a
// failed accept, this test also works on a follower, to which nobody connects.
bool is_short_of_resources(FileSystem& fs, const std::string& data_dir) {
    const auto open = [&] { return fs.open(data_dir + "/raft/identity", {.read_only = true}); };
    const auto first = open(), second = open();
    return is_shortage(first.code()) || is_shortage(second.code());
}

Json describe_encryption(const EncryptionGate& gate, const std::string& data_dir) {
    const std::vector<std::string>& places = gate.plain_places();
    return {{"required", gate.is_required()},
            {"data_dir", Json::unless_empty(gate.last_result(data_dir))},
            {"plain_places", std::vector<Json>(places.begin(), places.end())}};
}

}  // namespace

MetadServer::MetadServer(const MetadEnv& env, const MetadConfig& config)
    : env_(env),
      config_(config),
      files_(env.fs, config.data_dir + "/ballast"),
      prng_(env.seed),
      checkpoint_timer_(env.loop),
      aside_timer_(env.loop),
      lanes_(std::make_unique<Lanes>(env.loop, env.transport)) {}

MetadServer::~MetadServer() { stop(); }

RpcServerEvents MetadServer::door(std::function<bool()> leads) {
    RpcServerEvents events;
    events.check = [this](const Hello& hello) {
        // At the first start of all the cluster gets its id later than this begins to listen.
        return check_hello(own_hello(), hello);
    };
    events.allows = [this, leads](const Hello& peer, uint16_t method) {
        LFS_TRY(auth::check_role(peer.role, Role::metad, method));
        // A mount gives up on this answer: so not from a metad that only says who leads.
        // A lane is asked for itself.
        const bool is_trunk = method == static_cast<uint16_t>(Method::open_lane) ||
                              method == static_cast<uint16_t>(Method::lanes);
        const bool serves =
            (leads() && !is_trunk) || method == static_cast<uint16_t>(Method::admin);
        return porter_ && serves ? porter_->check(peer) : ok_status();
    };
    return events;
}

Status MetadServer::listen() {
    RpcServerEvents events = door([this] { return service().leading(); });
    events.on_request = std::bind_front(&Replica::on_request, first_.get());
    events.on_push = std::bind_front(&Replica::on_push, first_.get());
    events.on_gone = [this](RpcPeer& peer, const Status&) { service().on_gone(peer); };
    server_ = std::make_unique<RpcServer>(env_.loop, env_.transport, lanes_->beside(events));
    if (env_.keys)
        porter_ = std::make_unique<Porter>(
            env_.loop, *service().settings().cluster, *env_.keys, *server_);
    return server_->listen(config_.listen_address(), [this] { return own_hello(); });
}

// Nobody can listen on an address that is not there. Once bound, a socket outlives its going and
// coming.
void MetadServer::listen_on_vip() {
    if (config_.vip_address.empty()) return;
    vip_timer_.repeat(kLookForVipEvery, [this] {
        const std::string address = fmt::format("{}:{}", config_.vip_address, config_.port);
        if (!server_->listen(address, [this] { return own_hello(); }).is_ok()) return;
        LFS_LOG(info, "listens on the virtual address {}", address);
        vip_timer_.stop();
    });
}

// A metad that has joined was told only of those before it. After the loss of its disk it must know
// all, and so must a restore. A group that is still growing, or being mended, is not noted.
void MetadServer::note_peers() {
    if (config_.peers_file.empty()) return;
    peers_timer_.repeat(kSecond, [this, noted = std::make_shared<std::string>()] {
        std::vector<PeerConfig> voters;
        for (const auto& member : raft().status().members) {
            if (member.learner && !member.standby) return;
            if (!member.learner) voters.push_back({member.node, member.address});
        }
        if (voters.size() < 3 ||
            std::ranges::count(voters, config_.node_id, &PeerConfig::node) == 0)
            return;
        const std::string text = peers_file_text(voters);
        if (std::exchange(*noted, text) == text) return;
        if (const Status put = replace_file(env_.fs, config_.peers_file, as_view(text));
            !put.is_ok())
            LFS_LOG(warn,
                    "cannot save the list of metads in {}: {}",
                    config_.peers_file,
                    put.to_string());
    });
}

Status MetadServer::check_key() const {
    if (!env_.keys || !state().is_bootstrapped()) return ok_status();
    const auth::Token& key = env_.keys->current();
    const ClusterRow own = state().cluster();
    if (key.cluster_id_high == own.cluster_id_high && key.cluster_id_low == own.cluster_id_low)
        return check_key_is_current(state(), *env_.keys, config_.auth.key_file);
    return Status(
        Errc::config,
        fmt::format(
            "{} belongs to a different cluster than {}. Copy it from another metad; or, for a "
            "cluster without authentication, start it as before and run lumeofs init --metads {}",
            config_.auth.key_file,
            config_.data_dir,
            config_.listen_address()));
}

// The mark is there while metad/tool/refound.h exchanges log and state.
Status MetadServer::check_restore() const {
    LFS_ASSIGN(const bool is_mixed, env_.fs.exists(config_.data_dir + "/restoring"));
    if (!is_mixed) return ok_status();
    return Status(
        Errc::config,
        "a restore into " + config_.data_dir + " did not finish: run the same command again");
}

// Its key is of the current generation, so it has been restarted before the old one is retired.
// While keys are optional it has none: other metads may take none yet.
Status MetadServer::start_http() {
    if (const auto keys = env_.keys; keys && !keys->optional) {
        env_.http->key = [keys] { return auth::token_line(keys->token_for(Role::admin, {}, 0)); };
    }
    env_.http->tls_files = config_.auth.tls_files;
    env_.http->vip = config_.vip_address;
    return env_.http->start("metad", config_.listen_address(), config_.http_port);
}

void MetadServer::set_exports(const ExportRules& rules) {
    if (!volumes_) return;
    config_.exports = rules;
    for_each_replica([&rules](Replica& one) { one.service().set_exports(rules); });
    env_.transport.keep_clients_straight(!service().update_exports().empty());
}

Hello MetadServer::own_hello() const {
    Hello hello;
    hello.role = Role::metad;
    hello.node = config_.node_id;
    if (state().is_bootstrapped()) {
        hello.cluster_id_high = state().cluster().cluster_id_high;
        hello.cluster_id_low = state().cluster().cluster_id_low;
    } else if (env_.keys) {
        hello.cluster_id_high = env_.keys->current().cluster_id_high;
        hello.cluster_id_low = env_.keys->current().cluster_id_low;
    }
    return hello;
}

Status MetadServer::start(const std::function<void()>& free_port) {
    LFS_TRY(env_.encryption->check(config_.data_dir));
    auto lock = consensus::lock_data_dir(files_, config_.data_dir);
    if (!lock) return explain_unwritable(lock.status());
    lock_ = std::move(*lock);
    LFS_TRY(check_restore());
    LFS_TRY(open_ballast());
    const Shelter shelter{env_, config_, files_, prng_, [this] { return own_hello(); }};
    std::vector<raft::Member> peers;
    for (const PeerConfig& peer : config_.peers)
        peers.push_back({peer.node, raft::MemberRole::voter, peer.address});
    Replica::Place place{env_.loop, env_.transport, peers};
    place.on_put_back = [this] { return volumes_->give_up_votes(0); };
    place.history = &history_;
    first_ = std::make_unique<Replica>(shelter, std::move(place));
    LFS_TRY(first_->open_state());
    LFS_TRY(history_.load());
    if (state().is_bootstrapped()) LFS_TRY(history_.check(state()));
    LFS_TRY(check_key());  // leftovers on a mount point may be of any cluster
    config_.settings_at_start =
        settings_at_start(config_.settings, stored_settings(state().records()));
    LFS_TRY(first_->open());
    // After a power failure, a young cluster may be in the log alone.
    if (raft().log().last()) LFS_TRY(history_.check(state()));
    if (state().is_bootstrapped()) history_.record(raft().cluster(), state().cluster().generation);
    first_->admin().here().settings = {config_.settings, config_.settings_at_start};
    volumes_ = std::make_unique<Volumes>(
        shelter, *lanes_, *first_, std::bind_front(&MetadServer::door, this));
    first_->admin().here().volumes = volumes_.get();
    first_->admin().here().encryption = describe_encryption(*env_.encryption, config_.data_dir);
    set_exports(config_.exports);
    free_port();
    LFS_TRY(listen());
    listen_on_vip();
    note_peers();
    if (env_.http) LFS_TRY(start_http());
    first_->start(*server_);
    volumes_->start();
    const auto probe =
        std::make_shared<IdleProbe>(env_.fs, env_.loop, config_.data_dir, env_.on_failure);
    checkpoint_timer_.repeat(kCheckpointEvery, [this, probe] {
        Status status = find_directory();
        if (status.is_ok()) status = measure_disk();
        if (!status.is_ok()) return env_.on_failure(status);
        probe->tick(state().applied().value);
        use_disk();
        if (is_short_of_resources(env_.fs, config_.data_dir))
            for_each_replica([](Replica& one) { one.raft().note_cannot_accept(); });
        // The state may have come as a snapshot, with no entry after it.
        if (state().is_bootstrapped())
            history_.record(raft().cluster(), state().cluster().generation);
        first_->admin().here().history_trouble = history_.retry();
        env_.transport.keep_clients_straight(!service().update_exports().empty());
        for_each_replica([this](Replica& one) { one.checkpoint_if_due(disk_); });
    });
    use_disk();
    return ok_status();
}

// A metad that begins on a disk without room would end again with one of the next commands.
Status MetadServer::open_ballast() {
    LFS_TRY(files_.open_ballast());
    LFS_TRY(measure_disk());
    const uint64_t least = disk_.ballast_bytes() / 8;
    if (files_.held() >= least) return ok_status();
    return Status(Errc::nospc,
                  fmt::format("the disk of {} is full: this metad resumes when {} MiB are free",
                              config_.data_dir,
                              (least >> 20) + 1));
}

Status MetadServer::find_directory() {
    // Files that were deleted can still be written to, and are gone when this metad ends: what it
    // answers would be safe nowhere.
    const Result<bool> there = env_.fs.exists(config_.data_dir + "/raft/identity");
    if (there && !*there) {
        return Status(Errc::io,
                      config_.data_dir +
                          " was deleted or replaced while this metad was running: exiting. Start "
                          "it with the correct directory; if that is lost, see `lumeofs status`");
    }
    return ok_status();
}

Status MetadServer::measure_disk() {
    const Result<DiskSpace> space = env_.fs.space(config_.data_dir);
    if (!space) return ok_status();  // says nothing about how full it is
    disk_.free_bytes = space->free_bytes + files_.held();
    disk_.kept_bytes = std::min(kKeptBytes, space->total_bytes / 4);
    return files_.fill(disk_.ballast_bytes()).with_context("the ballast");
}

void MetadServer::use_disk() {
    disk_.reusable_bytes = state().reusable_bytes();
    if (disk_.low() && !was_low_) {
        LFS_LOG(error, "the disk of {} is full: nothing can be created", config_.data_dir);
    }
    was_low_ = disk_.low();
    for_each_replica([this](Replica& one) { one.use_disk(disk_); });
}

void MetadServer::for_each_replica(const std::function<void(Replica&)>& visit) {
    visit(*first_);
    volumes_->for_each(visit);
}

StateMachine& MetadServer::state() const { return first_->state(); }
consensus::RaftDriver& MetadServer::raft() { return first_->raft(); }
MetadService& MetadServer::service() { return first_->service(); }
Router& MetadServer::admin() { return first_->admin().router(); }
Replica* MetadServer::replica(uint32_t group) {
    return group == 0 ? first_.get() : volumes_->find(group);
}

std::string MetadServer::state_line() {
    return volumes_ ? first_->admin().state_line() : "stopping";
}

void MetadServer::step_aside(std::function<void()> done) {
    std::vector<uint32_t> groups;
    for_each_replica([&groups](Replica& one) {
        if (one.raft().transfer_leadership({}).is_ok()) groups.push_back(one.place().group);
    });
    if (groups.empty()) return done();
    aside_timer_.repeat(kRaftTick, [=, this, until = env_.loop.now() + kSecond] {
        const bool succeeded = std::ranges::all_of(groups, [this](uint32_t group) {
            Replica* one = replica(group);
            return !one || (one->raft().leader() && one->raft().leader() != config_.node_id);
        });
        if (!succeeded && env_.loop.now() < until) return;
        aside_timer_.stop();
        done();
    });
}

void MetadServer::await_mounts(ShutdownLimits limits, Task done) {
    std::vector<std::string> addresses;
    for (const auto& member : raft().status().members) addresses.push_back(member.address);
    first_->admin().shutdown().begin(
        metad_name(config_.node_id), addresses, limits, std::move(done));
}

void MetadServer::stop() {
    aside_timer_.stop();
    vip_timer_.stop();
    peers_timer_.stop();
    checkpoint_timer_.stop();
    lanes_->stop();
    if (server_) server_->stop();
    if (volumes_) raft().stop();
    volumes_.reset();
    porter_.reset();
    server_.reset();
    first_.reset();
    lock_.reset();
}

}  // namespace lumeofs::metad
