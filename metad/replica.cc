// SPDX-License-Identifier: Apache-2.0
#include "metad/replica.h"

#include "common/base/log.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/backup/keeper.h"
#include "metad/namespace/sqlite/damaged_state.h"

namespace lumeofs::metad {
namespace {

// A metad may have dozens: each gets this part of the cache and the log that group 0 has.
constexpr uint64_t kVolumesShare = 4;
constexpr uint64_t kVolumeSegmentBytes = uint64_t{8} << 20;

// A node lease must outlive the longest election, a client's must not be shorter than a node's
// [36].
ServiceSettings settings_of(const MetadConfig& config, const MetadEnv& env) {
    ServiceSettings settings;
    settings.keys = env.keys;
    settings.self = config.node_id;
    settings.file = config.settings;
    settings.grow_replicas = config.grow_replicas;
    if (config.coded_min_bytes != 0) settings.coded_min_bytes = config.coded_min_bytes;
    const Nanos election = config.settings_at_start.duration(setting::kElectionTimeout);
    settings.node_lease = std::max(kNodeLease, kBeat + 2 * election + kSecond);
    settings.client_lease = std::max(kClientLease, settings.node_lease);
    return settings;
}

// `config set` accepts nothing below the default, and `config unset` returns to the files.
Nanos lowest_election_timeout(const MetadConfig& config) {
    return std::min(kElectionTimeoutMin, config.settings.duration(setting::kElectionTimeout));
}

// The file's values that are compared among the metads, and copied to new ones.
Json shared_keys(const MetadConfig& config) {
    Json keys;
    for (const SettingSpec& spec : {setting::kElectionTimeout,
                                    setting::kTrashDays,
                                    setting::kHeartbeatInterval,
                                    setting::kNodeTimeout,
                                    setting::kRecoveryRate})
        keys.set(spec.key, config.settings.get(spec));
    keys.set("vip_address", config.vip_address.empty() ? "none" : config.vip_address);
    if (config.require_encryption) keys.set("require_encryption", true);
    return config.grow_replicas ? keys.set("grow_replicas", true) : keys;
}

// A mount is connected only to the leader of its own volume.
bool is_mount_request(const RpcRequest& request) {
    const auto message = wire::decode<wire::AdminRequest>(request.body);
    return message && (message->path == "/login/user" || message->path == "/cluster/status");
}

}  // namespace

uint32_t ticks(Nanos time) { return static_cast<uint32_t>(std::max<Nanos>(1, time / kRaftTick)); }

Replica::Replica(const Shelter& shelter, Place place)
    : shelter_(shelter),
      place_(std::move(place)),
      dir_(consensus::dir_of_group(config_.data_dir, place_.group)) {}

Replica::~Replica() {
    if (raft_) raft_->stop();
    service_.reset();
    backups_.reset();
    raft_.reset();
    admin_.reset();
}

bool Replica::writes_backup() const { return backups_ && backups_->is_in_folder(); }

Status Replica::open_state() {
    StateMachineOptions options;
    options.on_failure = [this](const Status& why) { state_unreadable(why); };
    options.page_cache_bytes = config_.database_cache_size;
    if (place_.group != 0) options.page_cache_bytes /= kVolumesShare;
    if (!env_.in_memory) {
        LFS_TRY(files_.make_dirs(parent_dir(state_file())));
        options.path = state_file();
        options.vfs = env_.sqlite_vfs;
        options.files = &files_;
        options.make_room = [this](uint64_t bytes) { return files_.make_room(bytes); };
        options.side = env_.side;
        options.loop = &place_.loop;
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
Status Replica::keep_last_state() {
    if (raft_->has_state() || !raft_->votes_alone()) {
        LFS_ASSIGN(const bool suspected, files_.exists(suspect_file()));
        return suspected ? files_.remove(suspect_file()) : ok_status();
    }
    raft_.reset();
    state_.reset();
    LFS_TRY(put_damaged_state_back(files_, state_file()));
    return Status(
        Errc::corrupt,
        fmt::format("the metadata database {} is damaged or lost, and no other metad has it; it "
                    "was left unchanged. Restore a complete copy of {}. If you have none, salvage "
                    "what is readable: delete {} and {}-copied, and start this metad; it runs "
                    "until a damaged page is read, and can then be restarted",
                    state_file(),
                    dir_,
                    suspect_file(),
                    state_file()));
}

// The next start looks at all pages first: else the same damage would be met again, as soon as
// somebody reads the page.
void Replica::state_unreadable(const Status& why) {
    if (why.code() == Errc::config) return env_.on_unreadable_state(why);  // of a later release
    LFS_LOG(error, "the metadata database cannot be used: {}", why.to_string());
    if (place_.group != 0) {
        LFS_LOG(error,
                "if this happens at every start and two other metads have the volume: "
                "lumeofs-metad-tool set-aside {} --group {}",
                config_.data_dir,
                place_.group);
    }
    if (why.code() == Errc::conflict && !env_.in_memory) {
        // Each page is good, and something is wrong all the same.
        ignore(set_state_aside(files_, state_file()), "the disk may be gone");
    } else if (why.code() != Errc::nospc && !env_.in_memory) {
        const std::string text = why.to_string();
        ignore(replace_file(files_, suspect_file(), as_view(text)), "the disk may be gone");
    }
    env_.on_unreadable_state(why);
}

Status Replica::open_raft() {
    consensus::DriverOptions options;
    options.data_dir = dir_;
    options.node = config_.node_id;
    options.address = config_.listen_address();
    options.peers = place_.peers;
    std::ranges::sort(options.peers, {}, &raft::Member::id);
    options.seed = shelter_.prng.next();
    const SettingValues& values = config_.settings_at_start;
    options.election_ticks = ticks(values.duration(setting::kElectionTimeout));
    options.heartbeat_ticks = ticks(values.duration(setting::kHeartbeatInterval));
    options.start_pause_ticks = options.election_ticks;
    options.others_election_ticks = ticks(lowest_election_timeout(config_));
    options.log_bytes_max = values.get(setting::kRaftLogMaxSize);
    if (place_.group != 0) {
        options.log_bytes_max /= kVolumesShare;
        options.segment_bytes = kVolumeSegmentBytes;
        options.group = place_.group;
        options.may_found = place_.founds;
        options.neighbours = place_.neighbours;
        options.is_detached = [this] { return !place_.cluster->consensus.leader(); };
        options.is_gone = [this](NodeId node) { return place_.cluster->address_of(node).empty(); };
    }
    if (HistoryFile* history = place_.history) {
        options.known_cluster = history->known();
        options.on_applied = [this, history](raft::Uuid cluster) {
            history->record(cluster, state_->cluster().generation);
        };
    }
    options.log_bytes_kept = options.log_bytes_max / 8;
    options.hello = shelter_.hello;
    options.on_failure = env_.on_failure;
    options.on_put_back = place_.on_put_back;
    options.is_retired = [this](NodeId node) { return state_->is_retired(node); };
    options.copied = [this] { return backups_ ? backups_->copied() : std::nullopt; };
    options.on_no_room = [this] {
        ignore(remove_damaged_state(files_, state_file()), "tried again with the next state");
    };
    LFS_ASSIGN(raft_,
               consensus::RaftDriver::open({place_.loop, files_, place_.way}, options, *state_));
    return ok_status();
}

Status Replica::open() {
    LFS_TRY(open_raft());
    LFS_TRY(keep_last_state());
    if (!place_.cluster) place_.cluster = std::make_shared<ClusterView>(*state_, *raft_);
    ServiceSettings settings = settings_of(config_, env_);
    settings.group = place_.group;
    settings.cluster = place_.cluster;
    Prng prng = place_.group == 0 ? shelter_.prng : Prng(shelter_.prng.next());
    service_ = std::make_unique<MetadService>(
        place_.loop, *raft_, *state_, settings, prng.fork("service"));
    service_->set_exports(config_.exports);
    service_->set_cold(true);
    cold_timer_.repeat(kRaftTick, [this] {
        if (!raft_->leader() || raft_->leader() == config_.node_id) return;
        service_->set_cold(false);
        cold_timer_.stop();
    });
    open_admin();
    return {};
}

void Replica::open_admin() {
    const bool is_first = place_.group == 0;
    std::vector<std::string> peers;
    for (const PeerConfig& peer : config_.peers) peers.push_back(peer.address);
    std::optional<AuditFile> audit;
    if (env_.keys && is_first) audit.emplace(env_.fs, dir_ + "/audit.log");
    admin_ = std::make_unique<AdminService>(AdminService::Parts{place_.loop,
                                                                env_.transport,
                                                                *raft_,
                                                                *state_,
                                                                *service_,
                                                                is_first ? env_.http : nullptr,
                                                                shared_keys(config_),
                                                                peers,
                                                                config_.auth.is_open,
                                                                audit});
    backups_ = std::make_unique<backup::Keeper>(
        backup::Metad{
            place_.loop, *raft_, *state_, config_.node_id, place_.cluster->state, place_.group},
        env_.fs,
        env_.side,
        env_.encryption);
    admin_->use(*backups_);
    if (is_first) {
        const uint64_t start = shelter_.prng.fork("history").next();
        admin_->here().history.open(env_.fs, dir_ + "/history", start);
    }
}

void Replica::start(RpcServer& door) {
    service_->set_peers([&door](const auto& visit) { door.for_each_peer(visit); });
    raft_->start();
}

// Administration of a volume comes through group 0, which knows who may ask.
void Replica::on_request(RpcPeer& peer, RpcRequest request) {
    if (request.method == static_cast<uint16_t>(Method::snapshot_piece)) {
        raft_->on_request(peer.hello(), std::move(request));
    } else if (request.method == static_cast<uint16_t>(Method::admin) &&
               (place_.group == 0 || is_mount_request(request))) {
        admin_->router().on_request(request, peer);
    } else {
        service_->on_request(peer, std::move(request));
    }
}

void Replica::on_push(RpcPeer& peer, const RpcPush& push) {
    if (push.method == static_cast<uint16_t>(Method::raft)) raft_->on_push(peer.hello(), push);
}

void Replica::use_disk(DiskRoom disk) {
    disk.reusable_bytes = state_->reusable_bytes();
    if (disk.low() && raft_->has_state()) {
        ignore(remove_damaged_state(files_, state_file()), "tried again a moment later");
    }
    // A backup or transfer may take half of the free space: the checkpoint may need the other half.
    state_->limit_pinned_wal(disk.scarce() ? std::min(disk.free_bytes, kCheckpointBytes)
                                           : disk.free_bytes);
    service_->set_disk(disk);
    raft_->set_disk_full(disk.low());
}

// SQLite's own log must not grow without end; the Raft log may be cut below a checkpoint. Where the
// disk is full it is kept as short as it can be.
void Replica::checkpoint_if_due(const DiskRoom& disk) {
    const bool shorten = disk.low() && raft_->status().log_bytes > kRaftSegmentBytes;
    const uint64_t wal_bytes = disk.low() ? kCheckpointBytes / 4 : kCheckpointBytes;
    if (!shorten && state_->bytes_since_checkpoint() < wal_bytes) return;
    raft_->compact(shorten);
}

}  // namespace lumeofs::metad
