// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/volumes/volume_desk.h"

#include "common/base/words.h"
#include "metad/jobs/base/polling.h"
#include "metad/namespace/records/restore.h"
#include "metad/namespace/records/volumes.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kMovePatience = 20 * kSecond;
// A new replica makes its metad sync several files on the loop. Many at once stall that metad for
// longer than an election timeout, while the volumes that lost a replica depend on it.
constexpr ptrdiff_t kMovesAtOnce = 4;
constexpr Nanos kCreatePatience = 8 * kSecond;
constexpr int kCreateRetries = 3;  // each uses up a group number
constexpr size_t kWordsMax = 100;  // a directive is short

}  // namespace

wire::MapChangeT change_of(const Volume& volume, const std::string& what) {
    wire::MapChangeT change;
    change.group = volume.group;
    change.name = volume.name;
    change.state = volume.state;
    change.settled = volume.settled;
    for (NodeId node : volume.wanted) change.wanted.push_back(node.value);
    change.what = what;
    return change;
}

wire::MapChangeT change_of_host(NodeId metad, bool hosts, const std::string& what) {
    wire::MapChangeT change;
    change.metad = metad.value;
    change.hosts = hosts;
    change.what = what;
    return change;
}

std::string metads_of(const ConsensusStatus& cluster) {
    std::vector<NodeId> metads;
    for (const auto& member : cluster.members) metads.push_back(member.node);
    return names_of(metads);
}

Status check_all_heard(const std::string& volume,
                       const ConsensusStatus& cluster,
                       const std::set<NodeId>& heard) {
    std::vector<NodeId> silent;
    for (const auto& member : cluster.members) {
        if (!heard.contains(member.node)) silent.push_back(member.node);
    }
    if (silent.empty()) return {};
    return Status(
        Errc::conflict,
        fmt::format(
            "{} may be in use: no response from {}. Start them, or remove those that are lost",
            volume,
            names_of(silent)));
}

// --- what the metads say -------------------------------------------------------------------------

void VolumeDesk::tick() {
    const auto& all = leader_.cluster->map().volumes;
    const bool is_moving = std::ranges::any_of(
        all, [](const auto& one) { return !one.second.settled && !one.second.is_deleted(); });
    if (!is_asking_ && (is_moving || leader_.loop.now() - surveyed_at_ >= kSurveyEvery))
        survey([] {});
}

void VolumeDesk::survey(Task then) {
    const bool was_restored = leader_.state.cluster().generation != 0;
    if (leader_.cluster->map().volumes.empty() && !was_restored) return then();
    waiting_.push_back(std::move(then));
    if (!is_asking_) ask_metads();
}

void VolumeDesk::ask_metads() {
    std::vector<NodeId> metads;
    std::vector<std::string> addresses;
    for (const auto& member : leader_.consensus.status().members) {
        if (member.silent_for > kElectionTimeoutMin) continue;
        metads.push_back(member.node);
        addresses.push_back(member.address);
    }
    is_asking_ = true;
    auto answered = [this, metads, all = std::exchange(waiting_, {})](const auto& answers) {
        heard_.clear();
        answered_.clear();
        for (size_t i = 0; i < answers.size(); ++i) {
            take(metads[i], answers[i].json);
            if (answers[i].is_ok()) answered_.insert(metads[i]);
        }
        surveyed_at_ = leader_.loop.now();
        note_leaderless();
        keep_up();
        for (const Task& then : all) then();
        is_asking_ = false;
        if (!waiting_.empty()) ask_metads();
    };
    asker_.ask_all(addresses, {"GET", "/login/volumes"}, kRpcTimeout, leader_.guarded(answered));
}

void VolumeDesk::take(NodeId metad, const Json& said) {
    for (const Json& replica : said["items"].items()) {
        const uint64_t group = replica["group"].number();
        if (group == 0 || group > kLastGroup) continue;
        VolumeFacts& one = heard_[static_cast<uint32_t>(group)];
        one.replicas[metad] = replica;
        const Json share = replica["share"];
        if (share["reign"].number() > one.share["reign"].number()) one.share = share;
        for (const Json& key : share["keys"].items()) {
            leader_.passes.note_generation(key["id"].number(),
                                           static_cast<uint16_t>(key["generation"].number()));
        }
    }
}

std::vector<VolumeFacts> VolumeDesk::facts() const {
    std::vector<VolumeFacts> all;
    for (const Volume& volume : leader_.cluster->map().living()) {
        all.push_back(heard_.contains(volume.group) ? heard_.at(volume.group) : VolumeFacts());
        all.back().volume = volume;
    }
    return all;
}

// --- the map -------------------------------------------------------------------------------------

// A metad that is to have no vote in group 0 is a host only if somebody says so.
std::vector<Host> VolumeDesk::hosts(const VolumeMap& map) const {
    std::vector<Host> all;
    for (const auto& member : leader_.consensus.status().members) {
        const auto said = map.hosts.find(member.node);
        if (said == map.hosts.end() ? member.standby : !said->second) continue;
        Host& host = all.emplace_back(Host{member.node, answers(member) && member.serves});
        host.is_full = member.disk_full;
        for (const auto& [group, volume] : map.volumes) {
            host.has += volume.wants(host.node);
            host.leads += volume.wants(host.node) && volume.wanted[0] == host.node;
        }
    }
    return all;
}

std::vector<ReplicaMove> VolumeDesk::plan(const VolumeMap& map) const {
    std::map<uint32_t, std::vector<NodeId>> movable;
    for (const Volume& volume : map.living()) {
        if (volume.state == wire::VolumeState::serving) movable[volume.group] = volume.wanted;
    }
    return plan_even_load(hosts(map), std::move(movable));
}

// These moves are optional, so they wait for each silent host and each volume without a leader.
std::optional<wire::MapChangeT> VolumeDesk::even_out(const VolumeMap& map) const {
    if (map.joining.empty() || !std::ranges::all_of(hosts(map), &Host::answers)) return {};
    const std::vector<ReplicaMove> moves = plan(map);
    if (moves.empty()) {
        const NodeId metad = *map.joining.begin();
        return change_of_host(metad, true, metad_name(metad) + " has its share of the volumes");
    }
    Volume volume = *map.find(moves[0].group);
    const auto heard = heard_.find(volume.group);
    if (!volume.settled || heard == heard_.end() || !heard->second.leader()) return {};
    std::ranges::replace(volume.wanted, moves[0].from, moves[0].to);
    volume.settled = false;
    return change_of(volume, volume.name + " moves to " + names_of(volume.wanted));
}

Result<uint32_t> VolumeDesk::next_group(const VolumeMap& map) const {
    uint32_t last = map.volumes.empty() ? 0 : map.volumes.rbegin()->first;
    if (!heard_.empty()) last = std::max(last, heard_.rbegin()->first);
    last = std::max(last, local_.last_group());
    std::vector<uint32_t> told;
    size_t silent = 0;
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        if (leader_.is_removed(id)) continue;
        const bool has_beaten = node.total_bytes != 0;
        has_beaten ? told.push_back(node.last_volume) : void(++silent);
    }
    if (silent > told.size()) {
        return Status(Errc::again,
                      "at least half of the chunk servers must be online to confirm that the "
                      "volume map is current. See `lumeofs node`");
    }
    // One chunkd against all others is believed only so far: its key must not use all numbers up.
    constexpr uint32_t kForgottenMax = 16;
    if (told.size() < 2) told.assign(2, told.empty() ? 0 : uint32_t{told[0]});
    std::ranges::sort(told, std::greater());
    last = std::max(last, std::min(told[1], kLastGroup));
    last = std::clamp(told[0], last, last + kForgottenMax);
    if (last < kLastGroup) return last + 1;
    return Status(
        Errc::conflict,
        fmt::format("this cluster has reached its lifetime limit of {} volumes", kLastGroup));
}

void VolumeDesk::note_leaderless() {
    auto before = std::exchange(leaderless_since_, {});
    for (const VolumeFacts& one : facts()) {
        if (one.volume.state == wire::VolumeState::creating && !one.leader() && !one.followed())
            leaderless_since_.insert(*before.try_emplace(one.volume.group, surveyed_at_).first);
    }
}

// No client can open a volume that is being created, so abandoning it loses nothing. That does not
// hold for a restored or rolled-back map, in which a volume with files may still look new. The
// replacement is listed before the old group is deleted, so the name always exists.
std::optional<wire::MapChangeT> VolumeDesk::resume_creation(const VolumeMap& map,
                                                            const VolumeFacts& one) const {
    Volume volume = one.volume;
    if (volume.state != wire::VolumeState::creating) return std::nullopt;
    int retries = 0;
    for (const auto& [group, other] : map.volumes) {
        if (other.name != volume.name) continue;
        if (other.is_deleted() && !other.settled) ++retries;
        if (other.is_deleted() || group <= volume.group) continue;
        volume.state = wire::VolumeState::deleted;
        return change_of(volume, fmt::format("the unfinished group {} is deleted", volume.group));
    }
    size_t ready = 0, silent = 0;
    for (const Seat& seat : one.seats())
        ready += seat.votes && seat.is_well && volume.wants(seat.node);
    for (const auto& member : leader_.consensus.status().members)
        silent += volume.wants(member.node) && !answers(member);
    if (silent > 0 && ready > silent && ready + silent >= volume.wanted.size()) {
        volume.state = wire::VolumeState::serving;
        return change_of(volume, volume.name + " serves on a majority of its metads");
    }
    const auto since = leaderless_since_.find(volume.group);
    const bool is_map_current = leader_.state.cluster().generation == 0 &&
                                !record::OutdatedMetadata::exists(leader_.records()) &&
                                !record::Adoption::exists(leader_.records());
    if (since == leaderless_since_.end() || surveyed_at_ - since->second < kCreatePatience ||
        !is_map_current || retries >= kCreateRetries)
        return std::nullopt;
    const Result<uint32_t> group = next_group(map);
    if (!group) return std::nullopt;
    volume.group = *group;
    return change_of(volume, volume.name + " is created again: the first attempt has no leader");
}

std::optional<wire::MapChangeT> VolumeDesk::upkeep(const VolumeMap& map) const {
    for (const auto& [group, one] : heard_) {
        if (map.find(group) || !one.leader()) continue;
        Volume found{group, fmt::format("found-{}", group), wire::VolumeState::serving, {}};
        for (const Seat& seat : one.seats()) found.wanted.push_back(seat.node);
        if (map.named(found.name)) continue;
        return change_of(found, found.name + " is listed: it is newer than the restored map");
    }
    const std::vector<Host> all = hosts(map);
    std::vector<VolumeFacts> volumes = facts();
    // A move that is long or stuck does not hold up the others.
    const auto moving = std::ranges::count_if(volumes, [&](const VolumeFacts& one) {
        return !one.volume.settled && (one.leader() || one.followed()) &&
               std::abs(leader_.cluster_time() - one.volume.since) < kMovePatience;
    });
    // Moves start before others settle, so the map never looks settled while a volume waits.
    for (VolumeFacts& one : volumes) {
        if (auto change = resume_creation(map, one)) return change;
        Volume& volume = one.volume;
        if (volume.settled && moving >= kMovesAtOnce) continue;
        const std::vector<NodeId> better = choose_hosts(all, volume.wanted);
        if (better != volume.wanted && !better.empty()) {
            volume.wanted = better;
            volume.settled = false;
            return change_of(volume, volume.name + " moves to " + names_of(better));
        }
    }
    if (moving < kMovesAtOnce) {
        if (auto change = even_out(map)) return change;
    }
    for (VolumeFacts& one : volumes) {
        Volume& volume = one.volume;
        const std::vector<Seat> seats = one.seats();
        const auto is_right = [&](const Seat& seat) {
            return seat.votes && volume.wants(seat.node);
        };
        if (volume.settled || seats.size() != volume.wanted.size() ||
            !std::ranges::all_of(seats, is_right)) {
            continue;
        }
        // The hand-over is a part of the move, where it can be.
        const bool will_hand_over =
            one.leader() != volume.wanted[0] && std::ranges::all_of(seats, &Seat::is_well);
        if (will_hand_over && std::abs(leader_.cluster_time() - volume.since) < kMovePatience)
            continue;
        volume.settled = true;
        volume.state = wire::VolumeState::serving;
        return change_of(volume, volume.name + " is on " + names_of(volume.wanted));
    }
    return std::nullopt;
}

void VolumeDesk::keep_up() {
    if (!changes_.empty()) return;
    const auto is_new = std::make_shared<bool>(false);
    const Change make = [this, is_new](const VolumeMap& map) -> Result<wire::MapChangeT> {
        const auto change = upkeep(map);
        *is_new = change && change->group != 0 && change->state == wire::VolumeState::creating &&
                  !map.find(change->group);
        return change ? Result(*change) : Status(Errc::noent);
    };
    change(metad_name(leader_.settings.self), make, [this, is_new](const auto& made) {
        if (made && *is_new)
            ignore(local_.create(made->group), "it stays leaderless and is reported");
        if (made) leader_.loop.post(leader_.guarded([this] { keep_up(); }));
    });
}

void VolumeDesk::change(const std::string& who, Change make, Changed done) {
    changes_.emplace_back(who, std::move(make), std::move(done));
    if (changes_.size() == 1) change_next();
}

// The changes of an earlier leader are applied by now, so the version is free.
void VolumeDesk::change_next() {
    const auto [who, make, done] = changes_.front();
    const auto end = [this, done = done](const Result<wire::MapChangeT>& made) {
        done(made);
        changes_.pop_front();
        if (!changes_.empty()) change_next();
    };
    const uint64_t version = leader_.cluster->map().version + 1;
    Result<wire::MapChangeT> change = make(leader_.cluster->map());
    if (!change) return end(change);
    change->who = who.substr(0, kWordsMax);
    change->what.resize(std::min(change->what.size(), kWordsMax));
    leader_.propose(record::MapVersion{version, *change}.save(), [=, this](const Status& status) {
        if (!status.is_ok()) return end(status);
        report_event_(LogLevel::info, "VOLUME", change->name, change->what);
        if (const auto erasure = VolumeMap::erase_needless(leader_.cluster->records()))
            leader_.propose(*erasure);
        end(change);
    });
}

}  // namespace lumeofs::metad
