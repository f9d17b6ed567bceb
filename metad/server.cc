// SPDX-License-Identifier: Apache-2.0
#include "metad/server.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/auth/roles.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/rpc/server.h"
#include "common/wire/frame.h"
#include "common/wire/method.h"
#include "metad/admin/admin_service.h"
#include "metad/backup/keeper.h"
#include "metad/namespace/damaged_state.h"
#include "metad/service/metad_service.h"
#include "metad/service/porter.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kCheckpointBytes = uint64_t{64} << 20;
constexpr Nanos kCheckpointEvery = 2 * kSecond;
constexpr Nanos kLookForVipEvery = 200 * kMillisecond;
// Two WALs of a checkpoint, two segments of the Raft log; of a small disk a quarter.
constexpr uint64_t kKeptBytes = 2 * kCheckpointBytes + 2 * kRaftSegmentBytes;

uint32_t ticks(Nanos time) { return static_cast<uint32_t>(std::max<Nanos>(1, time / kRaftTick)); }

// A node lease must outlive the longest election, a client's must not be shorter than a node's
// [36].
ServiceSettings settings_of(const MetadConfig& config, const MetadEnv& env) {
    ServiceSettings settings;
    settings.keys = env.keys;
    settings.self = config.node_id;
    settings.default_replicas = config.default_replicas;
    settings.min_write_replicas = config.min_write_replicas;
    settings.grow_replicas = config.grow_replicas;
    settings.trash = config.trash;
    settings.node_timeout = config.node_timeout;
    settings.recovery_rate = config.recovery_rate_mbps * kMegabyte;
    if (config.coded_min_bytes != 0) settings.coded_min_bytes = config.coded_min_bytes;
    settings.node_lease = std::max(kNodeLease, kBeat + 2 * config.election_timeout + kSecond);
    settings.client_lease = std::max(kClientLease, settings.node_lease);
    return settings;
}

Json shared_keys(const MetadConfig& config) {
    Json keys = {{"election_timeout", config.election_timeout / kMillisecond},
                 {"trash_days", config.trash / kDay},
                 {"heartbeat_interval", config.heartbeat_interval / kMillisecond},
                 {"node_timeout", config.node_timeout / kMillisecond},
                 {"recovery_rate_mbps", config.recovery_rate_mbps},
                 {"vip_address", config.vip_address.empty() ? "none" : config.vip_address}};
    return config.grow_replicas ? keys.set("grow_replicas", true) : keys;
}

}  // namespace

MetadServer::MetadServer(const MetadEnv& env, const MetadConfig& config)
    : env_(env),
      config_(config),
      files_(env.fs, config.data_dir + "/ballast"),
      prng_(env.seed),
      checkpoint_timer_(env.loop),
      aside_timer_(env.loop) {}

MetadServer::~MetadServer() { stop(); }

Status MetadServer::open_state() {
    StateMachineOptions options;
    options.on_failure = [this](const Status& why) { state_unreadable(why); };
    if (!env_.in_memory) {
        LFS_TRY(files_.make_dirs(parent_dir(state_file())));
        options.path = state_file();
        options.vfs = env_.sqlite_vfs;
        options.files = &files_;
        options.make_room = [this](uint64_t bytes) { return files_.make_room(bytes); };
        options.side = env_.side;
        LFS_ASSIGN(options.check_pages, files_.exists(suspect_file()));
    }
    Result<std::unique_ptr<StateMachine>> opened = StateMachine::open(options);
    if (opened.code() == Errc::corrupt) {
        LFS_LOG(error, "the metadata database is damaged: {}", opened.status().to_string());
        LFS_TRY(set_state_aside(files_, options.path));
        options.check_pages = false;
        opened = StateMachine::open(options);
    }
    if (!opened) return opened.status();
    state_ = std::move(*opened);
    return ok_status();
}

// The others, or the log, give a metad the database that it has lost. Where it votes alone, and its
// log begins later, there is none but the damaged one.
Status MetadServer::keep_last_state() {
    if (raft_->has_state() || !raft_->votes_alone()) {
        LFS_ASSIGN(const bool suspected, files_.exists(suspect_file()));
        return suspected ? files_.remove(suspect_file()) : ok_status();
    }
    raft_.reset();
    state_.reset();
    LFS_TRY(put_damaged_state_back(files_, state_file()));
    return Status(
        Errc::corrupt,
        fmt::format("the metadata database {} is damaged or lost, and no other metad has it: it is "
                    "left as it is. Put a copy of {} back, all of it. Without one, copy out what "
                    "can be read: delete {} and {}-copied, and start this metad; it serves until "
                    "somebody reads "
                    "a damaged page, and can be started again",
                    state_file(),
                    config_.data_dir,
                    suspect_file(),
                    state_file()));
}

std::string MetadServer::state_file() const { return config_.data_dir + "/state/metad.db"; }
std::string MetadServer::suspect_file() const { return config_.data_dir + "/state/suspect"; }

// The next start looks at all pages first: else the same damage would be met again, as soon as
// somebody reads the page.
void MetadServer::state_unreadable(const Status& why) {
    if (why.code() == Errc::config) return env_.on_unreadable_state(why);  // of a later release
    LFS_LOG(error, "the metadata database cannot be used: {}", why.to_string());
    if (why.code() == Errc::conflict && !env_.in_memory) {
        // Each page is good, and something is wrong all the same.
        ignore(set_state_aside(files_, state_file()), "the disk may be gone");
    } else if (why.code() != Errc::nospc && !env_.in_memory) {
        const std::string text = why.to_string();
        ignore(replace_file(files_, suspect_file(), as_view(text)), "the disk may be gone");
    }
    env_.on_unreadable_state(why);
}

Status MetadServer::open_raft() {
    consensus::DriverOptions options;
    options.data_dir = config_.data_dir;
    options.node = config_.node_id;
    options.address = config_.listen_address();
    for (const PeerConfig& peer : config_.peers) {
        options.peers.push_back({peer.node, raft::MemberRole::voter, peer.address});
    }
    std::sort(options.peers.begin(),
              options.peers.end(),
              [](const raft::Member& a, const raft::Member& b) { return a.id < b.id; });
    options.seed = prng_.next();
    options.election_ticks = ticks(config_.election_timeout);
    options.heartbeat_ticks = ticks(config_.heartbeat_interval);
    options.start_pause_ticks = options.election_ticks;
    options.log_bytes_max = config_.raft_log_max_size;
    options.log_bytes_kept = config_.raft_log_max_size / 8;
    options.hello = [this] { return own_hello(); };
    options.on_failure = env_.on_failure;
    options.is_retired = [this](NodeId node) {
        return state_->has_directive(Directive::retired, node);
    };
    options.copied = [this] { return backups_ ? backups_->copied() : std::nullopt; };
    options.on_no_room = [this] {
        ignore(remove_damaged_state(files_, state_file()), "tried again with the next state");
    };
    LFS_ASSIGN(raft_,
               consensus::RaftDriver::open({env_.loop, files_, env_.transport}, options, *state_));
    return ok_status();
}

Status MetadServer::listen() {
    RpcServerEvents events;
    events.check = [this](const Hello& hello) {
        // At the first start of all the cluster gets its id later than this begins to listen.
        return check_hello(own_hello(), hello);
    };
    events.allows = [this](const Hello& peer, uint16_t method) {
        LFS_TRY(auth::check_role(peer.role, Role::metad, method));
        // A mount gives up on this answer: so not from a metad that only says who leads.
        const bool serves = service_->leading() || method == static_cast<uint16_t>(Method::admin);
        return porter_ && serves ? porter_->check(peer) : ok_status();
    };
    events.on_request = [this](RpcPeer& peer, RpcRequest request) {
        if (request.method == static_cast<uint16_t>(Method::snapshot_piece)) {
            raft_->on_request(peer.hello(), std::move(request));
        } else if (request.method == static_cast<uint16_t>(Method::admin)) {
            admin().on_request(request, peer);
        } else {
            service_->on_request(peer, std::move(request));
        }
    };
    events.on_push = [this](RpcPeer& peer, RpcPush push) {
        if (push.method == static_cast<uint16_t>(Method::raft)) raft_->on_push(peer.hello(), push);
    };
    events.on_gone = [this](RpcPeer& peer, const Status&) { service_->on_gone(peer); };
    server_ = std::make_unique<RpcServer>(env_.loop, env_.transport, std::move(events));
    if (env_.keys) porter_ = std::make_unique<Porter>(env_.loop, *state_, *env_.keys, *server_);
    service_->set_peers(
        [this](const std::function<void(RpcPeer&)>& visit) { server_->for_each_peer(visit); });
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
        for (const auto& member : raft_->status().members) {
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
            LFS_LOG(warn, "cannot note the metads in {}: {}", config_.peers_file, put.to_string());
    });
}

Status MetadServer::check_key() const {
    if (!env_.keys || !state_->is_bootstrapped()) return ok_status();
    const auth::Token& key = env_.keys->current();
    const ClusterRow own = state_->cluster();
    if (key.cluster_id_high == own.cluster_id_high && key.cluster_id_low == own.cluster_id_low)
        return ok_status();
    return Status(Errc::config,
                  fmt::format("{} is the key of another cluster than {}. Copy it from another "
                              "metad; or, for a cluster without keys, start it as before, and "
                              "run lumeofs init --metads {}",
                              config_.auth.key_file,
                              config_.data_dir,
                              config_.listen_address()));
}

// The mark is there while metad/tool/refound.h exchanges log and state.
Status MetadServer::check_restore() const {
    LFS_ASSIGN(const bool is_mixed, env_.fs.exists(config_.data_dir + "/restoring"));
    if (!is_mixed) return ok_status();
    return Status(Errc::config,
                  "a restore into " + config_.data_dir +
                      " has not come to its end: run it again. After force-single, first move all "
                      "that is in its before-restore back");
}

// With keys the id of a cluster is that of its key. An emptied metad that knows no others would
// found it a second time, and the true metads would believe it [98 founded twice].
Status MetadServer::check_first_start() {
    if (config_.auth.key_file.empty()) return ok_status();
    const std::string mark = config_.auth.key_file + ".used";
    LFS_ASSIGN(const bool has_disk, env_.fs.exists(config_.data_dir + "/raft/identity"));
    LFS_ASSIGN(const bool is_used, env_.fs.exists(mark));
    if (is_used && !has_disk && config_.peers.size() == 1) {
        return Status(
            Errc::config,
            fmt::format("{} is empty, but this key has a cluster already ({}). Is its disk "
                        "mounted? If there are other metads, name all in \"peers\". For a "
                        "new cluster move {} away, and run lumeofs init",
                        config_.data_dir,
                        mark,
                        parent_dir(mark)));
    }
    if (const auto made = is_used ? Status() : env_.fs.open(mark, {.create = true}).status();
        !made.is_ok())
        LFS_LOG(
            warn, "cannot make {}, which guards against an emptied disk: {}", mark, made.text());
    return ok_status();
}

// Its key is of the oldest generation, so that it is started anew only when that is retired.
// While keys are optional it has none: other metads may take none yet.
Status MetadServer::start_http() {
    if (const auto keys = env_.keys; keys && !keys->optional) {
        env_.http->key = [keys] {
            return auth::token_line(keys->token_for(Role::admin, {}, 0, keys->oldest().generation));
        };
    }
    env_.http->tls_files = config_.auth.tls_files;
    env_.http->vip = config_.vip_address;
    return env_.http->start("metad", config_.listen_address(), config_.http_port);
}

void MetadServer::set_exports(const ExportRules& rules) {
    if (!service_) return;
    env_.transport.keep_clients_straight(!rules.empty());
    service_->set_exports(rules);
}

Hello MetadServer::own_hello() const {
    Hello hello;
    hello.role = Role::metad;
    hello.node = config_.node_id;
    if (state_->is_bootstrapped()) {
        hello.cluster_id_high = state_->cluster().cluster_id_high;
        hello.cluster_id_low = state_->cluster().cluster_id_low;
    } else if (env_.keys) {
        hello.cluster_id_high = env_.keys->current().cluster_id_high;
        hello.cluster_id_low = env_.keys->current().cluster_id_low;
    }
    return hello;
}

Status MetadServer::start() {
    LFS_ASSIGN(lock_, consensus::lock_data_dir(files_, config_.data_dir));
    LFS_TRY(check_restore());
    LFS_TRY(open_ballast());
    LFS_TRY(open_state());
    LFS_TRY(check_key());
    LFS_TRY(check_first_start());
    LFS_TRY(open_raft());
    LFS_TRY(keep_last_state());
    service_ = std::make_unique<MetadService>(
        env_.loop, *raft_, *state_, settings_of(config_, env_), prng_.fork("service"));
    set_exports(config_.exports);
    service_->set_cold(true);
    cold_timer_.repeat(kRaftTick, [this] {
        if (!raft_->leader() || raft_->leader() == config_.node_id) return;
        service_->set_cold(false);
        cold_timer_.stop();
    });
    std::vector<std::string> peers;
    for (const PeerConfig& peer : config_.peers) peers.push_back(peer.address);
    std::optional<AuditFile> audit;
    if (env_.keys) audit.emplace(env_.fs, config_.data_dir + "/audit.log");
    admin_ = std::make_unique<AdminService>(AdminService::Parts{env_.loop,
                                                                env_.transport,
                                                                *raft_,
                                                                *state_,
                                                                *service_,
                                                                env_.http,
                                                                shared_keys(config_),
                                                                peers,
                                                                config_.auth.is_open,
                                                                audit});
    backups_ = std::make_unique<backup::Keeper>(
        backup::Metad{env_.loop, *raft_, *state_, config_.node_id}, env_.fs, env_.side);
    admin_->use(*backups_);
    LFS_TRY(listen());
    listen_on_vip();
    note_peers();
    if (env_.http) LFS_TRY(start_http());
    raft_->start();
    checkpoint_timer_.repeat(kCheckpointEvery, [this] {
        Status status = find_directory();
        if (status.is_ok()) status = measure_disk();
        if (!status.is_ok()) return env_.on_failure(status);
        use_disk();
        checkpoint_if_due();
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
                  fmt::format("the disk of {} is full: this metad goes on when {} MiB are free",
                              config_.data_dir,
                              (least >> 20) + 1));
}

Status MetadServer::find_directory() {
    // Files that were deleted can still be written to, and are gone when this metad ends: what it
    // answers would be safe nowhere.
    const Result<bool> there = env_.fs.exists(config_.data_dir + "/raft/identity");
    if (there && !*there) {
        return Status(
            Errc::io,
            config_.data_dir +
                " was deleted or replaced under this metad: it ends. "
                "Start it with the right directory; if that is lost, `lumeofs status` says "
                "what to do");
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
    disk_.reusable_bytes = state_->reusable_bytes();
    if (disk_.low() && !was_low_) {
        LFS_LOG(error, "the disk of {} is full: nothing new is made", config_.data_dir);
    }
    if (disk_.low() && raft_->has_state()) {
        ignore(remove_damaged_state(files_, state_file()), "tried again a moment later");
    }
    was_low_ = disk_.low();
    service_->set_disk(disk_);
    raft_->set_disk_full(disk_.low());
}

// SQLite's own log must not grow without end; the Raft log may be cut below a checkpoint. Where the
// disk is full it is kept as short as it can be.
void MetadServer::checkpoint_if_due() {
    const bool shorten = disk_.low() && raft_->status().log_bytes > kRaftSegmentBytes;
    const uint64_t wal_bytes = disk_.low() ? kCheckpointBytes / 4 : kCheckpointBytes;
    if (!shorten && state_->bytes_since_checkpoint() < wal_bytes) return;
    raft_->compact(shorten);
}

Router& MetadServer::admin() { return admin_->router(); }

std::string MetadServer::state_line() { return admin_ ? admin_->state_line() : "stopping"; }

void MetadServer::step_aside(std::function<void()> done) {
    if (!raft_->transfer_leadership({}).is_ok()) return done();
    aside_timer_.repeat(kRaftTick, [this, done, until = env_.loop.now() + kSecond] {
        const bool succeeded = raft_->leader() && raft_->leader() != config_.node_id;
        if (!succeeded && env_.loop.now() < until) return;
        aside_timer_.stop();
        done();
    });
}

// The loop must run no further task of this server: a leadership goes a task later than its
// service.
void MetadServer::stop() {
    aside_timer_.stop();
    cold_timer_.stop();
    vip_timer_.stop();
    peers_timer_.stop();
    checkpoint_timer_.stop();
    if (server_) server_->stop();
    if (raft_) raft_->stop();
    porter_.reset();
    server_.reset();
    service_.reset();
    backups_.reset();
    raft_.reset();
    admin_.reset();
    state_.reset();
    lock_.reset();
}

}  // namespace lumeofs::metad
