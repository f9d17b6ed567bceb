// SPDX-License-Identifier: Apache-2.0
// /nodes/*/disks: a chunkd manages its disks by itself, and the leader passes each request on.
// Only the leader knows the other replicas, so it checks whether a working disk may be dropped.
#include <algorithm>
#include <filesystem>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/node_names.h"

namespace lumeofs::metad {
namespace {

// False also where the chunkd refuses by itself: for an unknown path, and for its last disk.
bool would_drop_replicas(const Json& server, const std::string& path) {
    const std::string given = std::filesystem::path(path + "/").lexically_normal();
    size_t working = 0;
    bool holds_replicas = false;
    for (const Json& disk : server["disks"].items()) {
        const std::string state = disk["state"].text(), dir = disk["path"].text() + "/";
        if (state == "failed" || state == "missing" || state == "removed") continue;
        ++working;
        if (dir == given || dir == given + "lumeofs/" || dir + "store/" == given)
            holds_replicas |= disk["chunks"].number() > 0;
    }
    return holds_replicas && working > 1;
}

// The metadata does not say which disk holds a replica, so this is judged for the whole server.
bool may_hold_last_replica(const Facts& facts, NodeId server) {
    if (spare_chunkds(facts) > 0) return false;
    // The census skips chunks with all their members, even if that is only one.
    if (facts.least < 2 || facts.fewest_by_policy < 2) return true;
    return std::ranges::any_of(facts.chunkds, [&](const ChunkdFacts& node) {
        if (node.id != server) return node.only_sends;
        return !node.online() || facts.count.of(server).needed > 0;
    });
}

std::string why_no_disk_is_spare(const Facts& facts, NodeId server) {
    if (!facts.count.whole) return facts.why_not_whole;
    for (const ChunkdFacts& node : facts.chunkds) {
        if (node.late || (node.missing && node.online()))
            return chunkd_name(node.id) + " has just stopped responding";
        if (node.unchecked) return chunkd_name(node.id) + " has not been checked yet";
    }
    if (may_hold_last_replica(facts, server))
        return "some chunks have no replica or shard to spare";
    if (facts.doubted_chunks + facts.of_volumes("doubted") > 0)
        return "other replicas are being checked or rebuilt";
    return "";
}

// The next command may name the new class, which the leader learns from a heartbeat.
void after_heartbeat(Leader& leader, NodeId id, Nanos since, const Task& done) {
    const LiveNode* node = leader.chunkds.nodes.find(id);
    if (!node || node->last_beat > since || leader.loop.now() - since > 2 * kBeat) return done();
    leader.chunkds.call(id);
    const auto again = [=, &leader] { after_heartbeat(leader, id, since, done); };
    leader.loop.after(20 * kMillisecond, leader.guarded(again));
}

}  // namespace

void ask_about_disks(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, find_chunkd(at.leader, request.subject));
    const std::string name = chunkd_name(id);
    const auto row = at.leader.state.node(id);
    if (!row) return done(api_error(404, "not_found", name + " was removed"));
    ApiRequest passed = request;
    passed.path = request.path.substr(request.path.rfind("/disks"));
    const auto answered = [=, &at, is_order = request.is_order()](const ApiAnswer& answer) {
        if (is_order && answer.is_ok())
            return after_heartbeat(at.leader, id, at.leader.loop.now(), [=] { done(answer); });
        if (answer.error_code() != "unreachable") return done(answer);
        const char* doubt = is_order ? ". It may still carry out the command" : "";
        done(api_error(
            503, "unavailable", name + " does not respond" + doubt, "lumeofs disk list " + name));
    };
    at.here.asker.ask(
        row->address, passed, request.patience() * 3 / 4, at.leader.guarded(answered));
}

void remove_disk(Office& at, const ApiRequest& request, const ApiDone& done) {
    ApiRequest listing = request;
    listing.arguments = {};
    ApiRequest removal = listing;
    listing.method = "GET";
    for (const char* key : {"path", "lost"}) {
        if (!request.arguments[key].is_null()) removal.arguments.set(key, request.arguments[key]);
    }
    const Task pass_on = [&at, removal, done] { ask_about_disks(at, removal, done); };
    if (!request.arguments["lost"].flag() || request.arguments["anyway"].flag()) return pass_on();
    LFS_OR_ANSWER(const NodeId id, find_chunkd(at.leader, request.subject));
    const std::string path = request.arguments["path"].text();
    ask_about_disks(at, listing, [=, &at](const ApiAnswer& server) {
        if (!server.is_ok()) return done(server);
        if (!would_drop_replicas(server.json, path)) return pass_on();
        at.health.report_after_roll_call([=](const Report& report) {
            const std::string why = why_no_disk_is_spare(report.facts, id);
            if (why.empty()) return pass_on();
            done(api_error(
                409,
                "would_lose_data",
                fmt::format("{} is working and may hold the last online replica of a chunk: {}. "
                            "Remove it without --lost, which moves its data first, or add --anyway",
                            path,
                            why),
                fmt::format("lumeofs disk remove {} {} --wait",
                            server.json["id"].text(),
                            shell_word(path))));
        });
    });
}

}  // namespace lumeofs::metad
