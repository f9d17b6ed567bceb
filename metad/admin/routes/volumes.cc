// SPDX-License-Identifier: Apache-2.0
// The map: volumes are made, named, moved and deleted; metads host them, or do not.
#include <cstring>

#include "common/base/node_role.h"
#include "common/base/text.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/not_yet.h"
#include "metad/namespace/records/volumes.h"

namespace lumeofs::metad {
namespace {

using wire::VolumeState;

constexpr size_t kVolumeNameMax = 63, kHostsMax = 7;
constexpr Nanos kUnmountPatience = 3 * kSecond;

// In a change of the map, Errc::again says that a server has not been heard yet.
ApiAnswer refusal_of_change(const Status& status) {
    if (status.code() != Errc::again) return api_error(status);
    return not_yet(api_error(409, "conflict", status.text()));
}

Status check_volume_name(const VolumeMap& map, const std::string& name) {
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) || (c && strchr("._-", c));
    };
    if (name.empty() || name.size() > kVolumeNameMax ||
        !std::isalnum(static_cast<unsigned char>(name[0])) ||
        !std::ranges::all_of(name, is_plain)) {
        return Status(Errc::inval,
                      "the name of a volume has up to 63 letters, digits and ._- and begins with a "
                      "letter or a digit; not '" +
                          name.substr(0, 100) + "'");
    }
    if (name != kDefaultVolume && !map.named(name)) return {};
    return Status(Errc::exist, "the volume " + name + " already exists");
}

Result<Volume> volume_to_change(const VolumeMap& map, const std::string& name) {
    if (name != kDefaultVolume) return map.named(name);
    return Status(Errc::conflict,
                  "the volume default holds the volume map: it keeps its name and stays on all "
                  "metadata servers (`lumeofs raft`)");
}

Result<NodeId> metad_called(const Leader& leader, const std::string& text) {
    const NodeId id = parse_metad_name(text);
    if (!leader.cluster->address_of(id).empty()) return id;
    return Status(Errc::not_found,
                  "there is no metad '" + text + "': `lumeofs raft members` lists them");
}

Result<std::vector<NodeId>> hosts_named(Office& at, const VolumeMap& map, const std::string& list) {
    const std::vector<Host> hosts = at.jobs.volumes.hosts(map);
    std::vector<NodeId> named;
    for (std::string_view rest = list; !rest.empty();) {
        const std::string word(take_until(rest, ','));
        LFS_ASSIGN(const NodeId id, metad_called(at.leader, word));
        const auto host = std::ranges::find(hosts, id, &Host::node);
        if (host == hosts.end())
            return Status(
                Errc::conflict,
                word + " hosts no volumes: `lumeofs volume join " + word + "` enables it");
        if (!host->answers) return Status(Errc::again, word + " does not respond: start it first");
        if (std::ranges::count(named, id) != 0)
            return Status(Errc::inval, word + " is named twice");
        named.push_back(id);
    }
    const size_t least = std::min(hosts.size(), kHostsOfVolume);
    if (named.size() >= std::max<size_t>(least, 1) && named.size() <= kHostsMax) return named;
    return Status(
        Errc::inval,
        fmt::format("a volume is on {} to {} metads, such as master-1,master-2,master-3; {} named",
                    least,
                    kHostsMax,
                    named.size() == 1 ? "one is" : fmt::format("{} are", named.size())));
}

// A new replica would use up the reserve with which a full metad can still delete files.
Status check_room(const Leader& leader, const Volume& before, const Volume& after) {
    for (const auto& member : leader.consensus.status().members) {
        if (!member.disk_full || before.wants(member.node) || !after.wants(member.node)) continue;
        return Status(Errc::nospc,
                      fmt::format("the disk of {} is full: add space, or name other metads",
                                  metad_name(member.node)));
    }
    return {};
}

// The states of the manuals' shards.
std::string_view replica_state(const VolumeFacts& one, NodeId node) {
    const std::vector<Seat> seats = one.seats();
    const auto seat = std::ranges::find(seats, node, &Seat::node);
    const bool votes = seat != seats.end() && seat->votes, is_wanted = one.volume.wants(node);
    if (!one.replicas.contains(node) && (votes || one.volume.settled || !one.leader()))
        return "Down";
    if (!one.leader()) return "Waiting";
    if (!is_wanted) return votes ? "BePulling" : "GCing";
    return votes && seat->is_well ? "Serving" : "Pulling";
}

Json volume_json(const Office& at, const VolumeFacts& one, bool is_now = true) {
    const Volume& volume = one.volume;
    std::vector<NodeId> nodes = volume.wanted;
    const auto add = [&nodes](NodeId node) {
        if (std::ranges::count(nodes, node) == 0) nodes.push_back(node);
    };
    for (const Seat& seat : one.seats()) add(seat.node);
    for (const auto& [node, said] : one.replicas) add(node);
    std::vector<Json> replicas;
    Json hindrance;
    for (NodeId node : nodes) {
        replicas.push_back({{"id", metad_name(node)},
                            {"wanted", volume.wants(node)},
                            {"state", is_now ? Json(replica_state(one, node)) : Json()}});
        if (one.replicas.contains(node) && !one.replicas.at(node)["trouble"].is_null())
            hindrance = metad_name(node) + ": " + one.replicas.at(node)["trouble"].text();
    }
    for (const auto& member : at.leader.consensus.status().members) {
        if (is_now && !volume.settled && volume.wants(member.node) && !answers(member))
            hindrance =
                metad_name(member.node) + " does not respond: this continues when it is back";
    }
    return {{"name", volume.name},
            {"group", volume.group},
            {"state",
             volume.state == VolumeState::creating ? "creating"
             : is_now && !one.leader()             ? "down"
             : volume.settled                      ? "serving"
                                                   : "moving"},
            {"settled", volume.settled},
            {"hindrance", hindrance},
            {"leader_id", one.leader() ? Json(metad_name(one.leader())) : Json()},
            {"files", one.share["files"]},
            {"size_bytes", one.share["bytes"]},
            {"clients", one.share["clients"]},
            {"replicas", replicas}};
}

// In the form of the others.
VolumeFacts default_volume(const Leader& leader) {
    VolumeFacts own{
        {0, std::string(kDefaultVolume), VolumeState::serving, {}, true}, share_of(leader), {}};
    for (const auto& member : leader.consensus.status().members) {
        if (member.standby) continue;
        own.volume.wanted.push_back(member.node);
        if (answers(member)) own.replicas[member.node] = {};
    }
    std::vector<Json> seats = own.share["seats"].items();
    std::erase_if(seats,
                  [&](const Json& one) { return !own.volume.wants(NodeId{one["node"].number()}); });
    own.share.set("seats", seats);
    return own;
}

void with_volume(Office& at,
                 const std::string& name,
                 const ApiDone& done,
                 const std::function<void(const VolumeFacts&)>& then) {
    if (name == kDefaultVolume) return then(default_volume(at.leader));
    at.jobs.volumes.survey([=, &at] {
        LFS_OR_ANSWER(const Volume volume, at.leader.cluster->map().named(name));
        for (const VolumeFacts& one : at.jobs.volumes.facts()) {
            if (one.volume.group == volume.group) return then(one);
        }
    });
}

// The answer is the volume as it is then.
void change_volume(Office& at,
                   const ApiRequest& request,
                   int status,
                   const ApiDone& done,
                   const VolumeDesk::Change& make) {
    at.jobs.volumes.change(request.caller, make, [=, &at](const Result<wire::MapChangeT>& made) {
        if (!made) return done(refusal_of_change(made.status()));
        with_volume(at, made->name, done, [=, &at](const VolumeFacts& one) {
            done({status, volume_json(at, one)});
        });
    });
}

// Errc::exist: it is so already.
void change_host(Office& at,
                 const ApiRequest& request,
                 const Json& answer,
                 const ApiDone& done,
                 const VolumeDesk::Change& make) {
    at.jobs.volumes.change(request.caller, make, [=, &at](const Result<wire::MapChangeT>& made) {
        if (!made && made.code() != Errc::exist) return done(refusal_of_change(made.status()));
        at.jobs.volumes.survey([=] { done({200, answer}); });
    });
}

std::optional<ApiAnswer> refusal_to_delete(const Office& at,
                                           const VolumeFacts& one,
                                           const Json& given) {
    const std::string& name = one.volume.name;
    if (!one.leader()) {
        if (one.followed())
            return api_error(409,
                             "busy",
                             fmt::format("{} may be in use: its leader {} does not respond",
                                         name,
                                         metad_name(one.followed())),
                             "lumeofs status");
        const Status heard =
            check_all_heard(name, at.leader.consensus.status(), at.jobs.volumes.answered());
        if (!heard.is_ok()) return api_error(heard);
        if (const std::vector<NodeId> left = one.not_empty(); !left.empty())
            return api_error(409,
                             "would_lose_data",
                             fmt::format("{} is not lost: a replica remains on {}. Wait for its "
                                         "leader, or recover it. To DISCARD that replica, run "
                                         "`lumeofs-metad-tool set-aside DATA_DIR --group {}` there",
                                         name,
                                         names_of(left),
                                         one.volume.group),
                             "lumeofs status");
        if (given["lost"].flag()) return std::nullopt;
        return api_error(409,
                         "would_lose_data",
                         "there is no leader for " + name +
                             ", so its contents are unknown. To DISCARD all of it, add --lost",
                         "lumeofs status");
    }
    if (const Json until = one.share["locked_until_at"]; !until.is_null()) {
        return api_error(
            403,
            "forbidden",
            fmt::format("{} has snapshots that are locked until {}", name, until.text()),
            "lumeofs snapshot list --volume " + name);
    }
    if (!one.share["mirror"].is_null()) {
        return api_error(409,
                         "busy",
                         name + " has a mirror: delete the mirror at both sites first",
                         "lumeofs mirror delete " + name);
    }
    if (const uint64_t clients = one.share["clients"].number(); clients > 0) {
        // umount returns before the client has closed its session.
        return not_yet(
            api_error(
                409,
                "busy",
                fmt::format("{} has {}: unmount it first", name, count_text(clients, "client")),
                "lumeofs client list --volume " + name),
            kUnmountPatience);
    }
    const uint64_t files = one.share["files"].number() + one.share["kept_files"].number();
    if (files == 0 || given["files"].number() == files) return std::nullopt;
    return api_error(
        409,
        "would_lose_data",
        fmt::format("{} has {} with {}, including trash and snapshots. A metadata backup cannot "
                    "restore them. To DELETE them permanently, add --files {}",
                    name,
                    count_text(files, "file"),
                    size_text(one.share["bytes"].number()),
                    files));
}

// `volumes`: those that are moving, or are to move.
Json join_plan(Office& at, NodeId metad) {
    VolumeMap map = at.leader.cluster->map();
    map.hosts[metad] = true;
    std::vector<Json> moves;
    std::set<std::string> names;
    for (const ReplicaMove& move : at.jobs.volumes.plan(map)) {
        const std::string& name = map.find(move.group)->name;
        names.insert(name);
        moves.push_back(
            {{"volume", name}, {"from", metad_name(move.from)}, {"to", metad_name(move.to)}});
    }
    for (const Volume& volume : map.living()) {
        if (!volume.settled) names.insert(volume.name);
    }
    std::string message = moves.empty() ? "no volume needs to move"
                                        : "an even load takes " + count_text(moves.size(), "move");
    for (const Host& host : at.jobs.volumes.hosts(map)) {
        if (host.is_full) message += "; the disk of " + metad_name(host.node) + " is full";
        if (!host.answers && !moves.empty())
            message += "; waiting for " + metad_name(host.node) + " to respond";
    }
    return {{"message", message},
            {"volumes", std::vector<Json>(names.begin(), names.end())},
            {"moves", moves}};
}

}  // namespace

void list_volumes(Office& at, const ApiRequest& request, const ApiDone& done) {
    const uint64_t newest = at.leader.cluster->map().version;
    const uint64_t oldest = newest - std::min(newest, VolumeMap::kVersionsKept);
    LFS_OR_ANSWER(const uint64_t version, request.number("version", newest, oldest, newest));
    if (!request.arguments["version"].is_null()) {
        std::vector<Json> items;
        for (const Volume& volume : VolumeMap::of(at.leader.cluster->records(), version).living())
            items.push_back(volume_json(at, {volume, {}, {}}, false));
        return done({200, api_list(items).json.set("version", version)});
    }
    at.jobs.volumes.survey([done, &at] {
        std::vector<Json> items(1, volume_json(at, default_volume(at.leader)));
        for (const VolumeFacts& one : at.jobs.volumes.facts())
            items.push_back(volume_json(at, one));
        done({200, api_list(items).json.set("version", at.leader.cluster->map().version)});
    });
}

void show_volume(Office& at, const ApiRequest& request, const ApiDone& done) {
    with_volume(at, request.subject, done, [done, &at](const VolumeFacts& one) {
        done({200, volume_json(at, one)});
    });
}

void list_map_changes(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    std::vector<Json> items;
    for (const auto& [version, change, since] :
         record::MapVersion::load_all(at.leader.cluster->records())) {
        if (version + limit <= at.leader.cluster->map().version) continue;
        items.push_back({{"version", version},
                         {"at", date_text(since)},
                         {"who", change.who},
                         {"what", change.what}});
    }
    done(api_list(items));
}

void create_volume(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (at.here.volumes == nullptr) return done(api_error(Status(Errc::nosys)));
    const std::string name = request.arguments["name"].text();
    const auto make = [=, &at](const VolumeMap& map) -> Result<wire::MapChangeT> {
        LFS_TRY(check_volume_name(map, name));
        LFS_ASSIGN(const uint32_t group, at.jobs.volumes.next_group(map));
        Volume volume{group, name, VolumeState::creating, {}};
        const std::vector<Host> hosts = at.jobs.volumes.hosts(map);
        volume.wanted = choose_hosts(hosts, {});
        if (const Json on = request.arguments["on"]; !on.is_null()) {
            LFS_ASSIGN(volume.wanted, hosts_named(at, map, on.text()));
        }
        if (volume.wanted.size() < std::clamp<size_t>(hosts.size(), 1, 2))
            return Status(
                Errc::again,
                "too few of the metadata servers that host volumes respond: see `lumeofs raft`");
        LFS_TRY(check_room(at.leader, {}, volume));
        return change_of(volume, name + " is made on " + names_of(volume.wanted));
    };
    const auto found = [=, &at](const Result<wire::MapChangeT>& made) {
        if (!made) return done(refusal_of_change(made.status()));
        const Status founded = at.here.volumes->found(made->group);
        if (!founded.is_ok()) return done(api_error(founded));
        at.leader.chunkds.call_all();
        done({202, volume_json(at, {*at.leader.cluster->map().find(made->group), {}, {}}, false)});
    };
    at.jobs.volumes.survey([=, &at] { at.jobs.volumes.change(request.caller, make, found); });
}

void rename_volume(Office& at, const ApiRequest& request, const ApiDone& done) {
    change_volume(at, request, 200, done, [=](const VolumeMap& map) -> Result<wire::MapChangeT> {
        LFS_ASSIGN(Volume volume, volume_to_change(map, request.subject));
        volume.name = request.arguments["to"].text();
        LFS_TRY(check_volume_name(map, volume.name));
        return change_of(volume, request.subject + " is called " + volume.name);
    });
}

void move_volume(Office& at, const ApiRequest& request, const ApiDone& done) {
    change_volume(
        at, request, 202, done, [=, &at](const VolumeMap& map) -> Result<wire::MapChangeT> {
            LFS_ASSIGN(const Volume before, volume_to_change(map, request.subject));
            Volume volume = before;
            LFS_ASSIGN(volume.wanted, hosts_named(at, map, request.arguments["to"].text()));
            LFS_TRY(check_room(at.leader, before, volume));
            volume.settled = false;
            return change_of(volume, volume.name + " moves to " + names_of(volume.wanted));
        });
}

void delete_volume(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const Volume named, volume_to_change(at.leader.cluster->map(), request.subject));
    with_volume(at, named.name, done, [=, &at](const VolumeFacts& one) {
        // A volume without a leader may be in an election, or its replicas may be opening.
        if (const auto refusal = refusal_to_delete(at, one, request.arguments))
            return done(one.leader() ? *refusal : not_yet(*refusal));
        const auto make = [group = one.volume.group](const VolumeMap& map) {
            Volume volume = *map.find(group);
            volume.state = VolumeState::deleted;
            return Result(change_of(volume, volume.name + " is deleted"));
        };
        at.jobs.volumes.change(request.caller, make, [done](const Result<wire::MapChangeT>& made) {
            if (!made) return done(api_error(made.status()));
            done({200,
                  {{"message", made->what + "; `lumeofs gc` shows when its space is reclaimed"}}});
        });
    });
}

void plan_joining(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, metad_called(at.leader, request.subject));
    done({200, join_plan(at, id)});
}

// The desk moves the volumes by itself, here and below.
void begin_hosting(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, metad_called(at.leader, request.subject));
    const std::string what = metad_name(id) + " hosts volumes";
    const bool evens_out = request.arguments["even"].flag();
    Json plan = evens_out ? join_plan(at, id) : Json{{"volumes", std::vector<Json>()}};
    plan.set("message", evens_out ? what + "; " + plan["message"].text() : what);
    const auto make = [=, &at](VolumeMap map) -> Result<wire::MapChangeT> {
        const bool was_host = std::ranges::contains(at.jobs.volumes.hosts(map), id, &Host::node);
        map.hosts[id] = true;
        const bool moves = evens_out && !at.jobs.volumes.plan(map).empty();
        if (was_host && (!moves || map.joining.contains(id))) return Status(Errc::exist);
        wire::MapChangeT change = change_of_host(id, true, what);
        if (moves) change.wanted = {id.value};
        return change;
    };
    change_host(at, request, plan, done, make);
}

void end_hosting(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, metad_called(at.leader, request.subject));
    const std::string what = metad_name(id) + " hosts no volumes";
    std::vector<Json> names;
    for (const VolumeFacts& one : at.jobs.volumes.facts()) {
        const bool is_member = std::ranges::count(one.seats(), id, &Seat::node) != 0;
        if (one.volume.wants(id) || is_member) names.emplace_back(one.volume.name);
    }
    const auto make = [=, &at](const VolumeMap& map) -> Result<wire::MapChangeT> {
        const std::vector<Host> hosts = at.jobs.volumes.hosts(map);
        if (!std::ranges::contains(hosts, id, &Host::node)) return Status(Errc::exist);
        const auto is_left = [id](const Host& one) { return one.node != id && one.answers; };
        if (const auto left = std::ranges::count_if(hosts, is_left);
            left < static_cast<ptrdiff_t>(kHostsOfVolume)) {
            const bool all_answer = left + 1 == std::ssize(hosts);
            return Status(all_answer ? Errc::conflict : Errc::again,
                          fmt::format("{} would be left for volumes, which need {}: start or add "
                                      "another one first",
                                      count_text(static_cast<uint64_t>(left), "metadata server"),
                                      kHostsOfVolume));
        }
        return change_of_host(id, false, what);
    };
    const std::string rest = names.empty()
                                 ? ""
                                 : fmt::format(" once {} moved: `lumeofs volume` shows it",
                                               count_text(names.size(), "volume"));
    change_host(at, request, {{"message", what + rest}, {"volumes", names}}, done, make);
}

}  // namespace lumeofs::metad
