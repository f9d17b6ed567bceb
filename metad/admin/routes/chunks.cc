// SPDX-License-Identifier: Apache-2.0
// Chunks and files: where their copies are, and whether these are good.
#include "common/base/file_time.h"
#include "common/base/words.h"
#include "metad/admin/health/daemon_replies.h"
#include "metad/admin/health/file_finder.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/node_names.h"
#include "metad/admin/routes/replica_classes.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/chunks/configs/copy_checks.h"
#include "metad/chunks/repair/shard_keeper.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kChunksPerPage = 300;  // three rows each, and a thousand for their paths
constexpr Nanos kVerifyPatience = 25 * kSecond;

std::string_view chunk_state(const LeaderParts& at, const ChunkRow& row) {
    const Leader& leader = at.leader;
    if (row.stripe) {
        if (at.shards.lost().contains(row.stripe->id)) return "lost";
        const uint32_t online = at.shards.online(*row.stripe);
        return online < row.stripe->k ? "missing" : online < row.stripe->width() ? "short" : "ok";
    }
    const auto online = std::ranges::count_if(
        row.members, [&](NodeId node) { return leader.chunkds.nodes.usable(node); });
    if (online == 0) return "missing";
    if (leader.chunkds.nodes.is_lost(row)) return "lost";
    return online < row.wanted ? "short" : "ok";
}

Json replicas_json(const Leader& leader, const ChunkRow& row, std::string_view key) {
    std::vector<Json> replicas;
    const auto add = [&](NodeId node, const char* role) {
        replicas.push_back({{key, chunkd_name(node)},
                            {"role", role},
                            {"state", wire::EnumNameNodeState(leader.chunkds.state_of(node))}});
    };
    for (NodeId node : row.members) add(node, replicas.empty() ? "primary" : "secondary");
    if (row.joiner) add(row.joiner, "joining");
    if (!row.stripe) return replicas;
    for (NodeId node : row.stripe->nodes)
        add(node, replicas.size() < row.stripe->k ? "data" : "parity");
    if (row.stripe->joiner) add(row.stripe->joiner, "joining");
    return replicas;
}

Json chunk_json(const LeaderParts& at, const ChunkRow& row, Paths& paths) {
    const std::string_view state = chunk_state(at, row);
    const Piece user = at.leader.state.user_of(row);
    std::string path = paths.of(user.ino);
    // Only for damage: a page of chunks could have to read many versions of each.
    if (path.empty() && (state == "lost" || state == "missing")) {
        const auto old = at.leader.state.old_version_with(row);
        path = version_name(at.leader.state, old.value_or(FileVersion{0, user.ino}), paths);
    }
    return {{"id", row.id.to_string()},
            {"state", state},
            {"epoch", row.epoch.to_string()},
            {"file", {{"inode", user.ino.to_string()}, {"path", Json::unless_empty(path)}}},
            {"index", user.index},
            {"length_bytes", row.length},
            {"wanted", row.stripe ? row.stripe->width() : row.wanted},
            {"replicas", replicas_json(at.leader, row, "node")}};
}

Result<ChunkRow> chunk_named(const Leader& leader, const std::string& text) {
    auto row = leader.state.any_chunk(ChunkId{parse_number(text).value_or(0)});
    if (!row) return Status(Errc::noent, "there is no chunk " + text);
    return std::move(*row);
}

// Copies of one version must be equal. Those of a chunk that is being written have none.
Json judge_copies(const ChunkRow& row, const std::vector<ApiAnswer>& answers) {
    const std::vector<NodeId>& members = row.holders();
    std::vector<Result<VerifiedCopy>> replies;
    replies.reserve(answers.size());
    for (const ApiAnswer& answer : answers) replies.push_back(parse_verified_copy(answer));
    std::vector<Json> copies;
    for (size_t i = 0; i < replies.size(); ++i) {
        const VerifiedCopy own = replies[i] ? *replies[i] : VerifiedCopy();
        const bool differs = std::ranges::any_of(replies, [&](const Result<VerifiedCopy>& other) {
            return !row.stripe && own.version && other && other->version == own.version &&
                   other->digest != own.digest;
        });
        const uint64_t bad = own.bad_blocks, repaired = own.repaired;
        std::string_view state = differs          ? "differs"
                                 : bad > repaired ? "corrupt"
                                 : bad > 0        ? "repaired"
                                                  : "good";
        if (!replies[i]) state = replies[i].code() == Errc::noent ? "missing" : "unreachable";
        copies.push_back(
            {{"node", chunkd_name(members[i])}, {"state", state}, {"bad_blocks", bad}});
    }
    return copies;
}

void describe_file(Office& at,
                   const UserScope& scope,
                   const ApiRequest& request,
                   const ApiDone& done,
                   InodeId ino,
                   const std::string& name) {
    StateMachine& state = at.leader.state;
    LFS_OR_ANSWER(const uint64_t after, request.number("after", 0, 0, UINT32_MAX));
    const auto attr = state.inode(ino);
    if (!attr) return done(api_error(404, "not_found", "there is no inode " + ino.to_string()));
    const auto first = static_cast<uint32_t>(after);
    const auto layout = state.layout(ino, first, UINT32_MAX - first, SessionId{}, false);
    uint32_t next = layout.next_index;
    std::vector<Json> chunks;
    std::vector<ChunkId> stored;
    for (const auto& grant : layout.grants) {
        if (chunks.size() == kChunksPerPage / 2) {
            next = grant->index;
            break;
        }
        const auto row = state.any_chunk(ChunkId{grant->chunk});
        if (!row) continue;
        stored.push_back(row->stripe ? row->stripe->id : row->id);
        chunks.push_back({{"chunk_id", row->id.to_string()},
                          {"index", grant->index},
                          {"size", row->length},
                          {"state", chunk_state(at.parts, *row)},
                          {"replicas", replicas_json(at.leader, *row, "node_id")},
                          {"epoch", row->epoch.value},
                          {"wanted", row->stripe ? row->stripe->width() : row->wanted}});
    }
    Json file = {{"file_id", ino.to_string()},
                 {"policy", state.policy_of(ino).text()},
                 {"file_name", name},
                 {"file_size", attr->size},
                 {"inode", ino.to_string()},
                 {"mode", fmt::format("{:06o}", attr->mode)},
                 {"nlink", attr->nlink},
                 {"allocated_bytes", attr->allocated},
                 {"mtime_at", date_text(FileTime(attr->mtime).ns())},
                 {"path", name},
                 {"size", attr->size},
                 {"allocated", attr->allocated},
                 {"mtime_ns", FileTime(attr->mtime).ns()},
                 {"inline", attr->is_inline},
                 {"incomplete", at.jobs.incomplete.is_incomplete(ino)},
                 {"lost_data", at.jobs.incomplete.is_marked(ino)},
                 {"chunks", chunks},
                 {"next", next == 0 ? Json() : Json(std::to_string(next))}};
    // A user's mount may map these IDs, and stat(2) does not tell what others have open.
    if (!scope.user) {
        file.merge({{"uid", attr->uid},
                    {"gid", attr->gid},
                    {"open", at.leader.clients.leases.is_open(ino)}});
    }
    answer_with_classes(at, file, stored, done);
}

}  // namespace

// A page may be shorter than `limit`, even empty: only `next` says whether more follow.
void list_chunks(Office& at, const ApiRequest& request, const ApiDone& done) {
    Leader& leader = at.leader;
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    LFS_OR_ANSWER(const std::string state,
                  request.choice("state", {"ok", "short", "missing", "lost"}));
    const Json named = request.arguments["node"];
    LFS_OR_ANSWER(const NodeId node,
                  named.is_null() ? Result(NodeId{}) : find_chunkd(leader, named.text()));
    // A node's shards are in the order of their stripes, not of their chunks.
    const bool by_index = node && leader.state.stripes_of_node(node, {}, 1).empty();
    const auto rows = by_index ? leader.state.chunks_of_node(node, ChunkId{after}, kChunksPerPage)
                               : leader.state.chunks(ChunkId{after}, kChunksPerPage);
    Paths paths(leader.state);
    std::vector<Json> items;
    for (const ChunkRow& row : rows) {
        if (items.size() == limit) return done(api_list(items, items.back()["id"].number()));
        if (node && row.joiner != node && std::ranges::count(row.holders(), node) == 0) continue;
        if (state.empty() || chunk_state(at.parts, row) == state)
            items.push_back(chunk_json(at.parts, row, paths));
    }
    done(api_list(items, rows.size() == kChunksPerPage ? rows.back().id.value : 0));
}

void show_chunk(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const ChunkRow row, chunk_named(at.leader, request.subject));
    Paths paths(at.leader.state);
    done({200, chunk_json(at.parts, row, paths)});
}

// Each member reads its copy from its disk, and mends bad blocks from the others. If one has no
// copy, the primary looks into that, and repair follows.
void repair_chunk(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const ChunkRow row, chunk_named(at.leader, request.subject));
    const std::string_view state = chunk_state(at.parts, row);
    if (state == "missing" || state == "lost") {
        return done(api_error(
            409,
            "no_good_copy",
            fmt::format("chunk {} is {}: no intact replica is online", row.id.value, state),
            "lumeofs status"));
    }
    std::vector<std::string> addresses;
    for (NodeId node : row.holders())
        addresses.push_back(at.leader.state.node(node).value_or(NodeRow()).address);
    // Without a committed write, it may have no replicas.
    if (row.reached.sequence == 0 && !row.stripe) addresses.clear();
    uint64_t length = row.kept != 0 ? kChunkSize : row.length;  // others may see more of it
    // A shard's table, behind its bytes, is shorter than a megabyte.
    if (row.stripe) length = row.stripe->part_bytes() + (uint64_t{1} << 20);
    const ChunkId stored = row.stripe ? row.stripe->id : row.id;
    const ApiRequest verify{
        "POST", "/chunks/" + stored.to_string() + "/verify", {{"length", length}}};
    auto verified = [=, &at](const std::vector<ApiAnswer>& answers) {
        const Json copies = judge_copies(row, answers);
        Progress task{"repair", state == "ok" ? "done" : "running"};
        Json from, to;
        for (const Json& copy : copies.items()) {
            const std::string found = copy["state"].text();
            (found == "good" ? from : to) = copy["node"];
            ++(found == "good" || found == "repaired" ? task.done : task.left);
            const NodeId node = parse_node_name(copy["node"].text());
            if (found == "missing" && row.stripe) at.parts.shards.doubt(stored, node);
            if (found == "missing" && !row.stripe) at.parts.copies.doubt(stored, node);
            if (found == "corrupt" || found == "differs")
                task.why = "no replica is available to repair " + copy["node"].text();
        }
        if (task.left > 0) task.state = task.why.empty() ? "running" : "stuck";
        done({202,
              task.json().merge(
                  {{"id", row.id.to_string()}, {"from", from}, {"to", to}, {"copies", copies}})});
    };
    at.here.asker.ask_all(addresses, verify, kVerifyPatience, at.leader.guarded(verified));
}

void show_file(Office& at, const ApiRequest& request, const ApiDone& done) {
    StateMachine& state = at.leader.state;
    LFS_OR_ANSWER(const InodeId ino, inode_of(state, request));
    const std::string path = request.arguments["path"].text();
    describe_file(at, {}, request, done, ino, path.empty() ? Paths(state, 400).called(ino) : path);
}

// Never by inode, which would pass over the permissions of the directories.
void show_file_in(Office& at,
                  const UserScope& scope,
                  const ApiRequest& request,
                  const ApiDone& done) {
    with_path_in(at, scope, request, done, [=, &at](InodeId ino, const std::string& path) {
        describe_file(at, scope, request, done, ino, path);
    });
}

}  // namespace lumeofs::metad
