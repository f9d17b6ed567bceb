// SPDX-License-Identifier: Apache-2.0
#include "metad/volumes.h"

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "metad/consensus/log_queue.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kFollowMapEvery = 100 * kMillisecond;
constexpr Nanos kOpenAgain = 10 * kSecond;
constexpr Nanos kNeedlessFor = 2 * kSecond;
constexpr Nanos kCallEvery = kSecond;
constexpr Nanos kRestMax = kSecond;
constexpr const char* kErasing = "erasing";         // while it is there the rest counts for nothing
constexpr const char* kPutBack = "/raft/put-back";  // it is to give up its vote

Status remove_files(FileSystem& fs, const std::string& dir) {
    LFS_ASSIGN(const std::vector<std::string> names, fs.list(dir));
    for (const std::string& name : names) {
        const std::string path = dir + "/" + name;
        if (name != kErasing) LFS_TRY(fs.list(path) ? remove_files(fs, path) : fs.remove(path));
    }
    return fs.sync_dir(dir);
}

// Its leader's messages would be dropped forever.
Status check_belongs(StateMachine& state, const ClusterRow& cluster, uint32_t group) {
    if (!state.is_bootstrapped()) return {};
    const ClusterRow own = state.cluster();
    const bool is_foreign = own.cluster_id_high != cluster.cluster_id_high ||
                            own.cluster_id_low != cluster.cluster_id_low;
    if (!is_foreign && state.group() == group) return {};
    return Status(Errc::config,
                  fmt::format("it holds the files of group {}{}. Stop the metad, run "
                              "lumeofs-metad-tool set-aside DATA_DIR --group {}, and start it",
                              state.group(),
                              is_foreign ? " of another cluster" : "",
                              group));
}

std::vector<raft::Member> as_peers(const ConsensusStatus& cluster, const MetadConfig& own) {
    std::vector<raft::Member> peers = {
        {own.node_id, raft::MemberRole::voter, own.listen_address()}};
    for (const auto& one : cluster.members) {
        if (one.node != own.node_id)
            peers.push_back({one.node, raft::MemberRole::voter, one.address});
    }
    return peers;
}

}  // namespace

// Those on the disk are opened whatever the map says, which may be old after a start.
void Volumes::start() {
    const auto names = shelter_.files.list(consensus::volumes_dir(shelter_.config.data_dir));
    for (const std::string& name : names ? *names : std::vector<std::string>()) {
        const uint64_t group = parse_number(name).value_or(0);
        if (group == 0 || group > kLastGroup) continue;
        Room& one = room(static_cast<uint32_t>(group));
        for (const char* part : {"raft/identity", "state/metad.db", kErasing}) {
            const Result<bool> is_there = shelter_.files.exists(dir_of(one) + "/" + part);
            one.has_files |= !is_there || *is_there;
        }
    }
    follow_map();
    timer_.repeat(kFollowMapEvery, [this] { follow_map(); });
}

std::string Volumes::dir_of(const Room& room) const {
    return consensus::dir_of_group(shelter_.config.data_dir, room.way.group());
}

Volumes::Room& Volumes::room(uint32_t group) {
    const auto [at, is_new] = rooms_.try_emplace(group, shelter_.env.loop, lanes_, group);
    Room& one = at->second;
    if (!is_new) return one;
    RpcServerEvents on =
        make_door_([&one] { return one.replica && one.replica->service().leading(); });
    on.on_request = [this, &one](RpcPeer& peer, RpcRequest request) {
        if (!one.replica) return turn_away(one, peer, request);
        one.replica->on_request(peer, std::move(request));
    };
    on.on_push = [&one](RpcPeer& peer, const RpcPush& push) {
        if (one.replica) one.replica->on_push(peer, push);
    };
    on.on_gone = [&one](RpcPeer& peer, const Status&) {
        if (one.replica) one.replica->service().on_gone(peer);
    };
    one.door = std::make_unique<RpcServer>(shelter_.env.loop, one.way, std::move(on));
    ignore(one.door->listen("", Hello()), "lanes need no address");
    return one;
}

// A chunkd knows all metads by itself. A client may know only this one, and any other may be dead.
void Volumes::turn_away(Room& room, const RpcPeer& peer, const RpcRequest& request) {
    const Volume* volume = cluster_->map().find(room.way.group());
    const Status elsewhere(Errc::not_leader, "this metad does not have the volume");
    if (!volume || peer.hello().role == Role::chunkd) return refuse(request, elsewhere);
    if (volume->is_deleted())
        return refuse(request, Status(Errc::acces, "the volume " + volume->name + " was deleted"));
    const NodeId other =
        volume->wanted.empty() ? NodeId{} : volume->wanted[room.hints++ % volume->wanted.size()];
    refuse(request, elsewhere, other, cluster_->address_of(other));
}

// Without the credentials it could lead a volume, and let nobody in.
void Volumes::follow_map() {
    if (!cluster_->state.is_bootstrapped()) return;
    const VolumeMap& map = cluster_->map();
    for (const auto& [group, volume] : map.volumes) room(group);
    if (rooms_.empty()) return;
    const ConsensusStatus cluster = cluster_->consensus.status();
    was_led_ = was_led_ || cluster.leader;
    if (!was_led_) return;
    const Nanos now = shelter_.env.loop.now();
    for (auto& [group, one] : rooms_) {
        const LogScope scope(group);
        follow(one, map.find(group), cluster, now);
    }
}

void Volumes::follow(Room& room, const Volume* volume, const ConsensusStatus& cluster, Nanos now) {
    if (!room.replica || room.replica->raft().leader()) room.led_at = now;
    if (!room.trouble.empty() && now - room.tried_at < kOpenAgain) return;
    const bool is_wanted = volume && volume->wants(shelter_.config.node_id);
    const bool map_is_fresh = cluster.leader && cluster.applied >= cluster.commit;
    if (is_wanted || !volume || !volume->settled || !map_is_fresh || room.needed_at == 0)
        room.needed_at = now;
    if (!room.replica || room.replica->raft().leader()) room.call_at = now + kElectionTimeoutMax;
    if (now >= room.call_at) {
        room.call_at = now + kCallEvery;
        room.replica->raft().call(as_peers(cluster, shelter_.config));
    }
    const bool goes = room.has_files && volume && may_erase(room, *volume);
    const bool comes = !room.replica && (is_wanted || room.has_files);
    const bool may_vote = comes && !goes && room.has_files;
    if ((goes || comes) && now <= (may_vote ? worked_until_ : rests_until_)) return;
    Status status;
    if (goes) {
        LFS_LOG(info, "the replica of {} is not needed here any more", volume->name);
        status = erase(room);
    } else if (comes) {
        status = open(room, !room.has_files && planted_bug("volumes.opened_as_voter"));
    }
    if (goes || comes) rest_after(now);
    room.tried_at = now;
    const std::string text = status.is_ok() ? "" : status.to_string();
    if (std::exchange(room.trouble, text) != text && !text.empty()) LFS_LOG(error, "{}", text);
}

// The rest is four times as long as the work.
void Volumes::rest_after(Nanos began) {
    worked_until_ = shelter_.env.loop.now();
    rests_until_ = worked_until_ + std::min(4 * (worked_until_ - began), kRestMax);
    next_turn_.start(kMillisecond, [this] { follow_map(); });
}

// The map may be that of an old backup: so a member stays, and so does what cannot be opened.
bool Volumes::may_erase(Room& room, const Volume& volume) const {
    if (room.replica && room.replica->writes_backup()) return false;  // its end would wait for that
    if (volume.is_deleted()) return true;
    if (planted_bug("volumes.erased_when_unwanted")) return !volume.wants(shelter_.config.node_id);
    const Nanos needless_for = room.loop.now() - room.needed_at;
    return room.replica && needless_for > kNeedlessFor && !room.replica->raft().group().is_member();
}

Status Volumes::give_up_votes(uint32_t finder) {
    FileSystem& fs = shelter_.files;
    for (auto& [group, one] : rooms_) {
        if (group == finder) continue;
        const LogScope scope(group);
        LFS_ASSIGN(const bool has_name, fs.exists(dir_of(one) + "/raft/identity"));
        if (one.replica) {
            LFS_TRY(one.replica->raft().give_up_vote());
        } else if (has_name) {
            LFS_TRY(replace_file(fs, dir_of(one) + kPutBack, {}));
        }
    }
    const LogScope scope(0);
    return finder == 0 ? Status() : first_.raft().give_up_vote();
}

Status Volumes::found(uint32_t group) {
    const LogScope scope(group);
    Room& one = room(group);
    if (one.has_files) return Status(Errc::exist, dir_of(one) + " is not empty");
    return open(one, true);
}

Status Volumes::open(Room& room, bool founds) {
    const MetadConfig& config = shelter_.config;
    FileSystem& fs = shelter_.files;
    if (!neighbours_) {
        LFS_ASSIGN(auto log,
                   consensus::SharedLog::open(fs, config.data_dir, Prng(shelter_.prng.next())));
        neighbours_ = std::make_unique<consensus::Neighbours>(
            shelter_.env.loop,
            std::move(log),
            ticks(config.settings_at_start.duration(setting::kHeartbeatInterval)),
            [this] { lanes_.send_now(); });
    }
    LFS_ASSIGN(const bool is_half_erased, fs.exists(dir_of(room) + "/" + kErasing));
    if (is_half_erased) return erase(room);
    LFS_ASSIGN(const bool is_half_restored, fs.exists(dir_of(room) + "/restoring"));
    if (is_half_restored)
        return Status(Errc::config,
                      "a restore into " + dir_of(room) + " did not finish: run it again");
    LFS_ASSIGN(const bool is_put_back, fs.exists(dir_of(room) + kPutBack));
    LFS_TRY(fs.make_dirs(dir_of(room)));
    LFS_TRY(fs.sync_dir(parent_dir(dir_of(room))));
    room.has_files = true;
    const auto peers = as_peers(founds ? ConsensusStatus() : cluster_->consensus.status(), config);
    const uint32_t group = room.way.group();
    Replica::Place place{room.loop, room.way, peers, group, founds, neighbours_.get(), cluster_};
    place.on_put_back = [this, group] { return give_up_votes(group); };
    auto replica = std::make_unique<Replica>(shelter_, std::move(place));
    LFS_TRY(replica->open_state());
    if (const Status own = check_belongs(replica->state(), cluster_->state.cluster(), group);
        !own.is_ok())
        return own.with_context(dir_of(room));
    LFS_TRY(replica->open());
    room.replica = std::move(replica);
    room.led_at = shelter_.env.loop.now();
    room.replica->start(*room.door);
    if (!is_put_back) return {};
    Status status = room.replica->raft().give_up_vote();
    if (status.is_ok()) status = fs.remove(dir_of(room) + kPutBack);
    if (!status.is_ok()) close(room);
    return status;
}

void Volumes::close(Room& room) {
    room.replica.reset();
    room.loop.forget_tasks();
}

Status Volumes::erase(Room& room) {
    FileSystem& fs = shelter_.files;
    const std::string dir = dir_of(room), mark = dir + "/" + kErasing;
    close(room);
    // A queued write could create a file of the replica again.
    if (neighbours_) LFS_TRY(neighbours_->log().queue()->drain());
    LFS_TRY(fs.open(mark, {.create = true}).status());
    LFS_TRY(fs.sync_dir(dir));
    LFS_TRY(remove_files(fs, dir));
    LFS_TRY(fs.remove(mark));
    room.has_files = false;
    return fs.sync_dir(dir);
}

Replica* Volumes::find(uint32_t group) {
    const auto found = rooms_.find(group);
    return found == rooms_.end() ? nullptr : found->second.replica.get();
}

void Volumes::for_each(const std::function<void(Replica&)>& visit) {
    for (auto& [group, one] : rooms_) {
        const LogScope scope(group);
        if (one.replica) visit(*one.replica);
    }
}

std::map<uint32_t, OwnVolume> Volumes::all() {
    std::map<uint32_t, OwnVolume> own;
    for (auto& [group, one] : rooms_) {
        if (one.has_files || !one.trouble.empty())
            own[group] = {one.replica ? &one.replica->admin() : nullptr,
                          one.trouble,
                          shelter_.env.loop.now() - one.led_at};
    }
    return own;
}

}  // namespace lumeofs::metad
