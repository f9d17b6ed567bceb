// SPDX-License-Identifier: Apache-2.0
// The group of the metads: who belongs to it, who leads, and its log.
#include "common/base/node_role.h"
#include "metad/admin/health/volume_trouble.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/not_yet.h"
#include "metad/namespace/records/nodes.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kHandOverPatience = 5 * kSecond;

Json group_json(const Here& here) {
    constexpr const char* kRoles[] = {"follower", "candidate", "leader", "learner"};
    const ConsensusStatus status = here.consensus.status();
    std::vector<Json> members;
    for (const auto& member : status.members) {
        const bool known = status.role == RaftRole::leader && !member.came_back_empty;
        const auto figure = [known](const Json& value) { return known ? value : Json(); };
        members.push_back({{"id", metad_name(member.node)},
                           {"address", member.address},
                           {"role",
                            member.node == status.leader ? "leader"
                            : member.learner             ? "learner"
                                                         : "voter"},
                           {"disk", member.disk},
                           {"came_back_empty", member.came_back_empty},
                           {"match_index", figure(member.match.value)},
                           {"lag", figure(status.last.value - member.match.value)},
                           {"last_heard_ms", figure(member.silent_for / kMillisecond)}});
    }
    return {{"node_id", metad_name(here.self())},
            {"role", kRoles[static_cast<size_t>(status.role)]},
            {"term", status.term.value},
            {"leader_id", status.leader ? Json(metad_name(status.leader)) : Json()},
            {"leader_address", Json::unless_empty(here.consensus.leader_address())},
            {"commit_index", status.commit.value},
            {"applied_index", status.applied.value},
            {"last_index", status.last.value},
            {"first_index", status.first.value},
            {"log_bytes", status.log_bytes},
            {"leaderless_seconds",
             status.leader ? 0 : (here.loop.now() - here.leader_known_at) / kSecond},
            {"trouble", Json::unless_empty(status.trouble)},
            {"members", members}};
}

Result<NodeId> metad_named(const std::string& text) {
    if (const NodeId id = parse_metad_name(text)) return id;
    return Status(
        Errc::inval,
        "specify a metadata server by node_id or by a name such as master-1, not '" + text + "'");
}

// Whether the refusal may be due to an unfinished change, or to a metad that is starting or late.
bool may_pass(const Here& here, const GroupOrder& order, Errc refusal) {
    if (refusal != Errc::conflict && refusal != Errc::busy && refusal != Errc::unavailable)
        return false;
    // remove_member has waited for late metads already.
    if (order.kind == GroupOrder::remove) return refusal != Errc::conflict;
    if (order.kind == GroupOrder::recover) return here.group() != 0 && !here.consensus.leader();
    if (order.kind != GroupOrder::transfer) return true;
    return std::ranges::any_of(here.consensus.status().members, [&](const auto& one) {
        return !one.learner && (order.node ? one.node == order.node : one.node != here.self());
    });
}

void order_group(Here& here, const GroupOrder& order, const ApiDone& done) {
    here.consensus.order(order, [=, &here](const Result<std::string>& said) {
        if (said.code() == Errc::not_leader)
            return done(not_leader(here.consensus.leader_address()));
        if (may_pass(here, order, said.code())) return done(not_yet(api_error(said.status())));
        if (!said) return done(api_error(said.status()));
        done({200, {{"message", *said}, {"members", group_json(here)["members"]}}});
    });
}

// Whether this replica is the best that is left of its volume; `answers` are those of all metads.
// A restore forgets the learners of group 0, which may still serve the volume.
Status check_hosts_are_members(Here& here) {
    ClusterView& cluster = *here.service.settings().cluster;
    std::set<NodeId> hosts;
    for (const auto& member : here.consensus.status().members) hosts.insert(member.node);
    if (const Volume* volume = cluster.map().find(here.group()))
        hosts.insert(volume->wanted.begin(), volume->wanted.end());
    for (const auto& [metad, may_host] : cluster.map().hosts) {
        if (may_host) hosts.insert(metad);
    }
    for (const NodeId metad : hosts) {
        if (!cluster.address_of(metad).empty() || cluster.state.is_retired(metad)) continue;
        return Status(Errc::conflict,
                      fmt::format("{0} may have a newer replica of this volume, but is no longer a "
                                  "member: run `lumeofs raft add {0} --learner` first. If it is "
                                  "permanently lost, add --lost",
                                  metad_name(metad)));
    }
    return {};
}

// Its own log may be older than a move, and name other members than the volume has.
// Gives the metads without a replica: an emptied one opens none unless the map wants it there, so
// the volume would never hear of it.
Result<std::vector<NodeId>> weigh_replicas(Here& here,
                                           const ConsensusStatus& cluster,
                                           const std::vector<ApiAnswer>& answers) {
    std::set<NodeId> heard;
    for (size_t i = 0; i < answers.size(); ++i) {
        if (answers[i].is_ok()) heard.insert(cluster.members[i].node);
    }
    LFS_TRY(check_all_heard("the volume", cluster, heard));
    const ConsensusStatus own = here.consensus.status();
    std::vector<NodeId> without;
    for (size_t i = 0; i < answers.size(); ++i) {
        const NodeId metad = cluster.members[i].node;
        const auto refusal = [metad](const std::string& why) {
            return Status(Errc::conflict, metad_name(metad) + " " + why);
        };
        if (answers[i].json["metads"].text() != metads_of(cluster))
            return refusal(
                "has a different list of metadata servers. Wait until `lumeofs raft` shows no "
                "problem");
        Json replica;
        for (const Json& one : answers[i].json["items"].items()) {
            if (one["group"].number() == here.group()) replica = one;
        }
        if (replica.is_null()) {
            without.push_back(metad);
        } else if (replica["last_index"].is_null()) {
            return refusal(
                "has not opened its replica, which may be newer: " +
                (replica["trouble"].is_null() ? "try again" : replica["trouble"].text()));
        } else if (end_of_log(replica) > std::pair(own.last_term.value, own.last.value)) {
            return refusal("has a newer replica of this volume: recover it there");
        }
    }
    return without;
}

// A directive changes the version of the nodes: so clients and chunkds hear of the new metad.
void take_in(Here& here, const GroupOrder& order, const ApiDone& done) {
    order_group(here, order, [=, &here](const ApiAnswer& answer) {
        // With a key that is retired it is not heard at all.
        const auto& keys = here.service.settings().keys;
        if (answer.error_code() == "conflict" && keys && keys->oldest().generation > 1) {
            return done(not_yet(api_error(Status(
                Errc::conflict,
                answer.error_text() + ". If it is running, its cluster.key may predate a `lumeofs "
                                      "key rotate`: copy the key from another metadata server"))));
        }
        Office* office = answer.is_ok() ? here.office() : nullptr;
        if (office == nullptr) return done(answer);
        office->leader.propose(record::RetiredMetad{order.node}.erase(),
                               on_success(done, [=] { done(answer); }));
    });
}

void await_successor(Here& here, Nanos deadline, const ApiDone& done) {
    const NodeId leader = here.consensus.leader();
    if (leader && leader != here.self()) return done({200, {{"leader_id", metad_name(leader)}}});
    if (here.loop.now() > deadline)
        return done(not_yet(
            api_error(503, "unavailable", "no other server took over as leader", "lumeofs raft")));
    here.loop.after(kRaftTick, [=, &here] { await_successor(here, deadline, done); });
}

}  // namespace

void group_status(Here& here, const ApiRequest&, const ApiDone& done) {
    done({200, group_json(here)});
}

void who_leads(Here& here, const ApiRequest&, const ApiDone& done) {
    if (here.consensus.leader() != here.self()) {
        // One that has lost its disk hears of no leader: the asker is to try the others.
        ApiAnswer other = not_leader(here.consensus.leader_address());
        if (!here.consensus.leader())
            other.json.set("peers", std::vector<Json>(here.peers.begin(), here.peers.end()));
        return done(other);
    }
    std::vector<Json> members;
    for (const auto& member : here.consensus.status().members) members.emplace_back(member.address);
    done({200,
          {{"leader_id", metad_name(here.self())},
           {"peers", members},
           {"http_address", Json::unless_empty(here.http ? here.http->address() : "")}}});
}

void list_members(Office& at, const ApiRequest&, const ApiDone& done) {
    done({200, {{"members", group_json(at.here)["members"]}}});
}

void add_member(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const std::string role, request.choice("role", {"voter", "learner"}));
    const auto add = [&here = at.here, role, done](const std::string& name) {
        LFS_OR_ANSWER(const NodeId id, metad_named(name));
        take_in(
            here, {role == "learner" ? GroupOrder::add_standby : GroupOrder::take_in, id}, done);
    };
    const std::string address = request.arguments["address"].text();
    if (address.empty()) return add(request.arguments["id"].text());
    at.here.asker.ask(address, {"GET", "/status"}, kRpcTimeout, [=](const ApiAnswer& found) {
        if (found.is_ok()) return add(found.json["id"].text());
        const std::string advice =
            found.status == 403
                ? "copy cluster.key from another metadata server to the new one and restart it ("
                : "start the new metad first, with an empty data_dir (";
        const ApiAnswer refusal = api_error(409, "conflict", advice + found.error_text() + ")");
        done(found.status == 403 ? refusal : not_yet(refusal));
    });
}

void promote_member(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, metad_named(request.subject));
    order_group(at.here, {GroupOrder::promote, id}, done);
}

// Also for a leader that does not serve yet.
void readmit_member(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, metad_named(request.subject));
    take_in(here, {GroupOrder::take_in, id}, done);
}

// The directive says that it is not to be missed, though the `peers` of the others name it.
void remove_member(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, metad_named(request.subject));
    const auto members = at.here.consensus.status().members;
    if (std::ranges::count(members, id, &ConsensusStatus::Member::node) == 0 &&
        !record::RetiredMetad::exists(at.leader.records(), id)) {
        return done(api_error(
            404, "not_found", metad_name(id) + " is not a member", "lumeofs raft members"));
    }
    const ApiDone removed = [done,
                             has_keys = at.leader.settings.keys != nullptr](ApiAnswer answer) {
        if (answer.is_ok() && has_keys) {
            answer.json.set("message",
                            answer.json["message"].text() +
                                ". Its cluster.key controls the cluster until you run `lumeofs key "
                                "rotate` and `lumeofs key retire`");
        }
        done(answer);
    };
    // Not from inside the apply of the directive.
    const Task remove = [=, &at] {
        at.leader.loop.post(at.leader.guarded([=, &at] {
            at.health.hear_metads(at.leader.loop.now(), [=, &at] {
                order_group(at.here, {GroupOrder::remove, id}, removed);
            });
        }));
    };
    at.jobs.volumes.survey([=, &at] {
        Facts facts;
        facts.volumes = at.jobs.volumes.facts();
        if (const std::string why = why_volumes_need(facts, id); !why.empty())
            return done(
                not_yet(api_error(409, "conflict", "without it " + why, "lumeofs volume query")));
        record_former_metad(at.leader, id);
        at.leader.propose(record::RetiredMetad{id}.save(), on_success(done, remove));
    });
}

void transfer_leadership(Office& at, const ApiRequest& request, const ApiDone& done) {
    const Json to = request.arguments["to"];
    LFS_OR_ANSWER(const NodeId id, to.is_null() ? Result(NodeId{}) : metad_named(to.text()));
    if (id == at.here.self()) return done({200, {{"leader_id", metad_name(id)}}});
    order_group(
        at.here, {GroupOrder::transfer, id}, [&here = at.here, done](const ApiAnswer& begun) {
            if (!begun.is_ok()) return done(begun);
            await_successor(here, here.loop.now() + kHandOverPatience, done);
        });
}

void compact_log(Here& here, const ApiRequest&, const ApiDone& done) {
    const uint64_t was = here.consensus.status().log_bytes;
    order_group(here, {GroupOrder::compact}, [=, &here](const ApiAnswer& cut) {
        if (!cut.is_ok()) return done(cut);
        const ConsensusStatus now = here.consensus.status();
        done({200,
              {{"node_id", metad_name(here.self())},
               {"log_bytes", now.log_bytes},
               {"was_bytes", was},
               {"first_index", now.first.value}}});
    });
}

void recover_group(Here& here, const ApiRequest& request, const ApiDone& done) {
    const auto recover = [=, &here](const std::vector<NodeId>& without_replica) {
        order_group(here,
                    {GroupOrder::recover, here.self(), without_replica},
                    [=, &here](const ApiAnswer& answer) {
                        if (answer.is_ok()) here.service.adopt_when_leading();
                        done(answer);
                    });
    };
    if (here.group() == 0) return recover({});
    if (const Status known = check_hosts_are_members(here);
        !known.is_ok() && !request.arguments["lost"].flag())
        return done(api_error(known));
    const ConsensusStatus cluster = here.service.settings().cluster->consensus.status();
    std::vector<std::string> addresses;
    for (const auto& member : cluster.members) addresses.push_back(member.address);
    const auto answered = [=, &here](const std::vector<ApiAnswer>& answers) {
        const Result<std::vector<NodeId>> emptied = weigh_replicas(here, cluster, answers);
        emptied ? recover(*emptied) : done(not_yet(api_error(emptied.status())));
    };
    here.asker.ask_all(addresses, {"GET", "/login/volumes"}, kRpcTimeout, answered);
}

void adopt_metadata(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (!at.parts.old.stops_service()) {
        return done(api_error(409,
                              "conflict",
                              "no chunk server has seen newer metadata: there is nothing to adopt",
                              "lumeofs status"));
    }
    if (!request.arguments["lost"].flag()) {
        return done(api_error(409,
                              "would_lose_data",
                              "this permanently discards everything created or changed since that "
                              "state. If the newer metadata disks are lost, add --lost",
                              "lumeofs explain METADATA_OLD"));
    }
    at.parts.old.adopt([=, &at](const Status& status) {
        if (!status.is_ok()) return done(api_error(status));
        done({200,
              {{"message",
                "the cluster continues from this state, and newer changes are lost; `lumeofs "
                "status` shows when it is ready"},
               {"members", group_json(at.here)["members"]}}});
    });
}

}  // namespace lumeofs::metad
