// SPDX-License-Identifier: Apache-2.0
// The life of a node: its record, maintenance, decommission, removal, and its way back.
#include "metad/namespace/records/nodes.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/node_names.h"
#include "metad/admin/routes/not_yet.h"
#include "metad/jobs/base/paths.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kJustOnline = 600 * kSecond;  // a chunkd that was online since may have its disk

// --- records -------------------------------------------------------------------------------------

std::string_view state_text(const ChunkdFacts& node) {
    if (node.missing && node.maintenance_until == 0) return "suspect";
    if (node.online() && node.decommissioning) return "decommissioning";
    return node.maintenance_until != 0 ? "maintenance" : wire::EnumNameNodeState(node.state);
}

Json common_fields(const Here& here,
                   const Facts& facts,
                   const std::string& name,
                   const std::string& address,
                   const std::string& why_not) {
    const Seen seen = facts.seen.contains(name) ? facts.seen.at(name) : Seen();
    const Json now = seen.fresh ? seen.status.json : Json();
    Json host_name = seen.status.json["host_name"];
    if (host_name.is_null() && here.host_names.contains(address))
        host_name = here.host_names.at(address);
    return {{"host", host_of(address)},
            {"host_name", host_name},
            {"address", address},
            {"http_address", seen.status.json["http_address"]},
            {"release", seen.status.json["release"]},
            {"safe_to_stop", why_not.empty()},
            {"stop_reason", Json::unless_empty(why_not)},
            {"read_mbps", now["read_mbps"].real()},
            {"write_mbps", now["write_mbps"].real()},
            {"io_latency_ms", now["io_latency_ms"].real()}};
}

Json record_of(const Office& at, const Facts& facts, const ConsensusStatus::Member& metad) {
    const std::string name = metad_name(metad.node);
    Json out = {{"id", name},
                {"number", metad.node.value},
                {"role", "metad"},
                {"state", answers(metad) ? "online" : "offline"},
                {"last_heard_ms", metad.silent_for / kMillisecond}};
    return out.merge(
        common_fields(at.here, facts, name, metad.address, why_not_stop(facts, metad)));
}

Json record_of(const Office& at, const Facts& facts, const ChunkdFacts& node) {
    const Nanos wall = at.leader.loop.wall_now();
    std::vector<Json> disks;
    for (const auto& disk : node.disks) {
        disks.push_back({{"path", disk.path},
                         {"class", Json::unless_empty(StorageClass{disk.storage_class}.text())},
                         {"uuid", disk.uuid},
                         {"state", disk.failed ? "failed" : "ok"},
                         {"total_bytes", disk.total_bytes},
                         {"free_bytes", disk.free_bytes},
                         {"chunks", disk.chunks},
                         {"slow", disk.slow},
                         {"failed", disk.failed}});
    }
    const std::string name = chunkd_name(node.id);
    Json out = {{"id", name},
                {"number", node.id.value},
                {"role", "chunkd"},
                {"state", state_text(node)},
                {"last_heard_ms", node.silent / kMillisecond}};
    out.merge(common_fields(at.here, facts, name, node.address, why_not_stop(facts, node)));
    if (at.parts.old.stops_service()) {
        out.set("note",
                "the state and usage of the chunk servers are unknown: they may be running, but "
                "cannot register until METADATA_OLD is resolved; see `lumeofs status`");
    }
    return out.merge(
        {{"zone", node.zone},
         {"placement_host", node.host},
         {"running", node.online()},
         {"since_at", date_text(wall - node.in_state)},
         {"until_at",
          node.maintenance_until == 0 ? Json() : Json(date_text(node.maintenance_until))},
         {"chunks", node.chunks},
         {"total_bytes", node.total_bytes},
         {"free_bytes", node.free_bytes},
         {"used_bytes", node.used_bytes},
         {"used_percent", node.used_percent()},
         {"migration", node.migration ? node.migration->json() : Json()},
         {"disks", disks}});
}

void with_chunkd(Office& at,
                 const std::string& text,
                 const ApiDone& done,
                 std::function<void(const Facts&, const ChunkdFacts&)> then) {
    LFS_OR_ANSWER(const NodeId id, find_chunkd(at.leader, text));
    at.health.report([=](const Report& report) {
        if (const ChunkdFacts* node = report.facts.chunkd(id)) return then(report.facts, *node);
        done(api_error(404,
                       "not_found",
                       chunkd_name(id) + " was removed",
                       "lumeofs node readmit " + chunkd_name(id)));
    });
}

void tell_record(Office& at, NodeId id, const ApiDone& done) {
    with_chunkd(
        at, chunkd_name(id), done, [&at, done](const Facts& facts, const ChunkdFacts& node) {
            done({200, record_of(at, facts, node)});
        });
}

// --- removal -------------------------------------------------------------------------------------

// A node that is online goes when it is empty. One that is away goes with `lost`, and if it has the
// last copy of some chunks, only when their number is given.
std::optional<ApiAnswer> refusal_to_remove(Office& at,
                                           const Facts& facts,
                                           const ChunkdFacts& node,
                                           const Json& given) {
    const std::string name = chunkd_name(node.id);
    const auto refuse = [&](const std::string& text, ChunkId example, const std::string& next) {
        const auto row = at.leader.state.any_chunk(example);
        const std::string file =
            row ? ", of " + Paths(at.leader.state, 300).called(at.leader.state.user_of(*row).ino) +
                      " among others"
                : "";
        return api_error(409, "would_lose_data", name + " " + text + file, "lumeofs node " + next);
    };
    if (node.online() && !node.decommissioning) {
        const auto first = at.leader.state.chunks_of_node(node.id, {}, 1);
        return refuse("is in use, and holds " + count_text(node.chunks, "chunk"),
                      first.empty() ? ChunkId{} : first[0].id,
                      "decommission " + name);
    }
    if (!facts.count.whole) return not_yet(api_error(409, "busy", facts.why_not_whole));
    const ChunkCount::OfNode of = facts.count.of(node.id);
    const std::string holds = "still holds " + count_text(of.held, "chunk");
    if (of.held > 0 && node.online())
        return refuse(holds, of.example, "decommission " + name + " --wait");
    if (of.held > 0 && !given["lost"].flag())
        return refuse("is offline and " + holds, of.example, "remove " + name + " --lost");
    for (const ChunkdFacts& other : facts.chunkds) {
        if (of.held > 0 && other.late)
            return not_yet(api_error(
                409, "busy", chunkd_name(other.id) + " has just stopped responding: try again"));
    }
    // A copy that is online may be known to be old, or be in doubt.
    const uint64_t doubted = std::min(of.held, facts.doubted_chunks);
    const uint64_t at_stake =
        std::min(facts.chunks + facts.of_volumes("chunks"),
                 of.last_copies + facts.lost_chunks + facts.of_volumes("lost") + doubted);
    if (at_stake == 0 || given["chunks"].number() == at_stake) return std::nullopt;
    return api_error(409,
                     "would_lose_data",
                     fmt::format("{} may have the last intact replica of {}. Start it or the other "
                                 "offline chunk servers, and wait for repair to finish. To accept "
                                 "LOSING the data in these chunks, add --chunks {}",
                                 name,
                                 count_text(at_stake, "chunk"),
                                 at_stake),
                     "lumeofs status");
}

// It is first taken out of all configurations (housekeeper). The next data directory that registers
// is its own then.
void readmit(Office& at, NodeId id, const ApiDone& done) {
    Leader& leader = at.leader;
    const std::string name = chunkd_name(id);
    const ApiAnswer taken{
        200,
        {{"id", name},
         {"state", "removed"},
         {"message",
          name + " is readmitted with the disk it next starts with. It receives missing replicas "
                 "automatically; run `lumeofs rebalance start` to move other data to it. Do not "
                 "wipe the old disk until the cluster is healthy: it may hold the last replica of "
                 "a chunk, and can be readmitted"}}};
    if (leader.is_removed(id)) {
        return at.leader.propose(record::RemovedChunkd{id}.erase(),
                                 on_success(done, [=] { done(taken); }));
    }
    const LiveNode& node = leader.chunkds.nodes.at(id);
    if (leader.chunkds.nodes.may_serve(id) && (node.last_beat == 0 || !node.refused.empty())) {
        // This leader is new, or another disk came: the lease of the old one ends, or it is heard.
        leader.loop.after(kLookAgain, leader.guarded([&at, id, done] { readmit(at, id, done); }));
        return;
    }
    if (leader.chunkds.nodes.usable(id))
        return done(api_error(409, "conflict", name + " is online with its disk"));
    const Nanos silent = node.last_beat != 0 ? leader.loop.now() - node.last_beat : kJustOnline;
    if (silent < kJustOnline && node.refused.empty()) {
        return done(
            api_error(409,
                      "conflict",
                      fmt::format("{} was online with its disk {} ago: start it again. If that "
                                  "disk is lost, start it with an empty data_dir first",
                                  name,
                                  time_text(silent))));
    }
    wire::ApplyNodeT command;
    command.node = id.value;
    command.state = static_cast<uint8_t>(wire::NodeState::removed);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader.propose(std::move(op), [=](const Result<wire::MetaReplyT>& reply) {
        done(reply ? taken : api_error(reply.status()));
    });
}

}  // namespace

void list_nodes(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    LFS_OR_ANSWER(const std::string role, request.choice("role", {"metad", "chunkd"}));
    LFS_OR_ANSWER(const std::string state,
                  request.choice(
                      "state", {"online", "suspect", "offline", "maintenance", "decommissioning"}));
    at.health.report_after_roll_call([=, &at](const Report& report) {
        const Facts& facts = report.facts;
        const size_t metads = facts.group.members.size();
        std::vector<Json> items;
        for (size_t i = after; i < metads + facts.chunkds.size(); ++i) {
            if (items.size() == limit) return done(api_list(items, i));
            const Json one = i < metads ? record_of(at, facts, facts.group.members[i])
                                        : record_of(at, facts, facts.chunkds[i - metads]);
            if (!role.empty() && one["role"].text() != role) continue;
            if (state.empty() || one["state"].text() == state) items.push_back(one);
        }
        done(api_list(items));
    });
}

void show_node(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NamedNode node, find_node(at.leader, request.subject));
    if (!node.is_metad) return tell_record(at, node.id, done);
    const auto tell = [=, &at](const Report& report) {
        for (const auto& member : report.facts.group.members) {
            if (member.node == node.id) return done({200, record_of(at, report.facts, member)});
        }
        done(api_error(404, "not_found", metad_name(node.id) + " was removed"));
    };
    at.health.hear_metads(at.leader.loop.now(), [=, &at] { at.health.report(tell); });
}

void set_maintenance(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t hours, request.number("hours", 4, 1, 7 * 24));
    with_chunkd(at, request.subject, done, [=, &at](const Facts&, const ChunkdFacts& node) {
        record::Maintenance row{node.id};
        row.until = at.leader.loop.wall_now() + static_cast<Nanos>(hours) * kHour;
        if (!node.migration) at.leader.chunkds.pace.forget({Purpose::drain, node.id});
        at.leader.propose(request.method == "DELETE" ? row.erase() : row.save(),
                          on_success(done, [=, &at] { tell_record(at, row.node, done); }));
    });
}

void set_decommission(Office& at, const ApiRequest& request, const ApiDone& done) {
    with_chunkd(at, request.subject, done, [=, &at](const Facts& facts, const ChunkdFacts& node) {
        const auto tell = [=, &at] { decommission_status(at, request, done); };
        const bool stops = request.method == "DELETE";
        if (stops != node.decommissioning) return tell();
        const std::string why = stops ? "" : why_not_decommission(facts, node);
        if (!why.empty()) return done(api_error(409, "would_lose_data", why));
        const record::Decommission order{node.id, node.chunks};
        at.leader.propose(stops ? order.erase() : order.save(), on_success(done, tell));
    });
}

void decommission_status(Office& at, const ApiRequest& request, const ApiDone& done) {
    with_chunkd(at, request.subject, done, [=](const Facts&, const ChunkdFacts& node) {
        const Progress task = node.decommissioning ? *node.migration : Progress{"decommission"};
        done({request.method == "POST" ? 202 : 200,
              Json{{"id", chunkd_name(node.id)}}.merge(task.json())});
    });
}

void remove_node(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, find_chunkd(at.leader, request.subject));
    const std::string name = chunkd_name(id);
    const ApiAnswer removed{200,
                            {{"id", name},
                             {"state", "removed"},
                             {"message",
                              name + " is removed: stop it if it is still running" +
                                  (request.arguments["chunks"].is_null()
                                       ? ""
                                       : ". `lumeofs status` lists the lost files")}}};
    if (at.leader.is_removed(id)) return done(removed);
    with_chunkd(at, name, done, [=, &at](const Facts& facts, const ChunkdFacts& node) {
        if (const auto refusal = refusal_to_remove(at, facts, node, request.arguments))
            return done(*refusal);
        at.leader.chunkds.nodes.at(id).taken_out = false;
        at.leader.propose(record::RemovedChunkd{id}.save(),
                          on_success(done, [=] { done(removed); }));
    });
}

void readmit_node(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, find_chunkd(at.leader, request.subject));
    readmit(at, id, done);
}

}  // namespace lumeofs::metad
