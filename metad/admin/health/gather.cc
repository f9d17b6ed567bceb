// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/gather.h"

#include <span>

#include "common/base/words.h"
#include "common/wire/lost_pages.h"
#include "metad/admin/health/quota_states.h"
#include "metad/admin/health/storage_classes.h"
#include "metad/chunks/configs/copy_checks.h"
#include "metad/chunks/repair/mover.h"
#include "metad/chunks/repair/planner.h"
#include "metad/jobs/base/paths.h"
#include "metad/namespace/records/nodes.h"
#include "metad/namespace/records/restore.h"
#include "metad/namespace/records/upkeep.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/old_metadata.h"
#include "metad/sessions/recovery_directories.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kFilesNamed = FileFinder::kNamed;
constexpr size_t kBlocksLookedUp = 50;
constexpr uint32_t kRowsForNames = 300;
constexpr Nanos kStuckAfter = kMinute;
constexpr uint32_t kUnreachableAfter = 3;  // surveys
constexpr Nanos kClientStuckAfter = 2 * kSecond;

Progress progress_of(const Leader& leader, std::string_view kind, Purpose purpose) {
    const Pace::Tally tally = leader.chunkds.pace.tally(purpose);
    const Nanos now = leader.loop.now();
    Progress task{kind, "running"};
    task.done = tally.done;
    task.per_second = tally.copies.per_second(now);
    task.bytes_per_second = tally.bytes.per_second(now);
    if (tally.began != 0) task.started = leader.loop.wall_now() - (now - tally.began);
    return task;
}

Progress repair_of(const Leader& leader, const ChunkCount& count, Nanos due_since) {
    Progress task = progress_of(leader, "repair", {});
    task.left = count.all_short();
    task.bytes_left = count.short_bytes;
    uint64_t blocked = 0;
    for (const auto& [why, chunks] : blocked_repairs(count)) {
        blocked += chunks;
        task.why = why;
    }
    const Nanos still =
        leader.loop.now() - std::max(due_since, leader.chunkds.pace.tally({}).moved);
    if (task.left == 0 && count.whole) {
        task.state = task.done == 0 ? "idle" : "done";
    } else if (still > kStuckAfter) {
        task.state = "stuck";
        if (task.why.empty()) task.why = "no chunk was repaired in the last minute";
    } else if (blocked > 0 && blocked == task.left) {
        task.state = "paused";
    } else {
        task.why.clear();
    }
    return task;
}

struct DrainOrder {
    NodeId node;
    Nanos since = 0;
    std::optional<uint64_t> chunks_at_start = {};  // of a decommission; none: a maintenance
};

Progress drain_of(const LeaderParts& at, const DrainOrder& asked, const ChunkCount& count) {
    const bool for_good = asked.chunks_at_start.has_value();
    const Purpose purpose{Purpose::drain, asked.node};
    Progress task = progress_of(at.leader, for_good ? "decommission" : "maintenance", purpose);
    const ChunkCount::OfNode of = count.of(asked.node);
    task.started = asked.since;
    task.left = for_good ? of.held : of.needed;
    task.bytes_left = of.bytes * (task.left == 0 ? 0 : 1);
    if (for_good && count.whole) task.done = std::max(*asked.chunks_at_start, of.held) - of.held;
    if (task.left == 0 && count.whole) {
        task.state = "done";
    } else if (!at.leader.chunkds.pace.is_under_way(purpose)) {
        const bool yields = for_good && at.leader.chunkds.pace.repairs(at.leader.loop.now());
        task.why = yields ? "repair has priority" : at.mover.hindrance(asked.node);
        if (!task.why.empty()) task.state = "paused";
    }
    return task;
}

Progress rebalance_of(const LeaderParts& at) {
    const auto asked = record::Rebalance::load(at.leader.records());
    if (!asked) return {"rebalance"};
    const Balancer& balancer = at.mover.balancer();
    if (!asked->is_running()) {
        const char* why = balancer.loads().is_even()
                              ? ""
                              : "as balanced as chunk sizes, zones and free space allow";
        return {"rebalance", "done", why, asked->chunks_moved};
    }
    Progress task = progress_of(at.leader, "rebalance", {Purpose::rebalance});
    task.started = asked->since;
    task.bytes_left = balancer.loads().excess_bytes();
    task.left = task.bytes_left / balancer.mean_chunk_bytes();
    task.why = balancer.hindrance();
    if (!task.why.empty()) task.state = "paused";
    return task;
}

ChunkdFacts chunkd_of(const LeaderParts& at,
                      const NodeRow& row,
                      const ChunkCount& count,
                      const std::map<std::string, Seen>& seen) {
    const Leader& leader = at.leader;
    const LiveNode& live = leader.chunkds.nodes.at(row.id);
    const Nanos now = leader.loop.now();
    ChunkdFacts node;
    node.id = row.id;
    node.address = row.address;
    node.zone = row.zone;
    node.host = row.host;
    node.state = leader.chunkds.state_of(row.id);
    node.late = node.online() && (!live.peer || !leader.chunkds.nodes.heard(row.id));
    const auto survey = seen.find(chunkd_name(row.id));
    const uint32_t unanswered = survey == seen.end() ? 0 : survey->second.unanswered;
    node.only_sends = node.online() && unanswered >= kUnreachableAfter;
    const bool was_reached =
        leader.settings.group != 0 ||
        (survey != seen.end() && (unanswered == 0 || !survey->second.status.json.is_null()));
    const bool may_lack_replicas =
        !live.holdings_reported && std::ranges::any_of(live.disks, &wire::DiskInfoT::failed);
    node.unchecked = node.online() && !node.only_sends && (!was_reached || may_lack_replicas);
    node.full = live.full;
    node.silent = now - std::max({live.last_beat, live.here_since, leader.since});
    node.in_state = node.online() ? now - live.here_since : node.silent;
    if (leader.chunkds.expected_back(row.id) && !leader.is_stopped()) {
        node.waited_for = (live.goodbye ? leader.settings.maintenance
                                        : leader.config().duration(setting::kNodeTimeout)) -
                          node.silent;
    }
    node.total_bytes = live.total_bytes;
    node.free_bytes = live.free_bytes;
    node.used_bytes = live.used_bytes;
    node.chunks = live.chunks;
    node.disks = live.disks;
    node.refused = live.refused;
    if (const auto& keys = leader.settings.keys; keys && keys->refused_chunkds.contains(row.id))
        node.key_refusal = keys->refused_chunkds.at(row.id).reason;
    if (now < live.duplicates.reported_until) node.duplicate = live.duplicates.report;
    if (const auto asked =
            record::Maintenance::load(leader.records(), row.id, leader.loop.wall_now())) {
        node.maintenance_until = asked->until;
        node.waited_for = asked->until - leader.loop.wall_now();
        node.migration = drain_of(at, {row.id, asked->since}, count);
    }
    if (const auto asked = record::Decommission::load(leader.records(), row.id)) {
        node.decommissioning = true;
        node.migration = drain_of(at, {row.id, asked->since, asked->chunks_at_start}, count);
    }
    return node;
}

// Chunks with a block that each member online has found to be bad.
std::set<ChunkId> unreadable_chunks(const Leader& leader, const std::map<std::string, Seen>& seen) {
    std::map<std::pair<ChunkId, uint64_t>, std::set<NodeId>> bad_at;
    for (const auto& [name, one] : seen) {
        for (const auto& bad : one.status.first_bad_blocks) {
            if (one.fresh) bad_at[bad].insert(parse_node_name(name));
        }
    }
    std::set<ChunkId> found;
    size_t looked_up = 0;
    for (auto at = bad_at.begin(); at != bad_at.end() && looked_up++ < kBlocksLookedUp; ++at) {
        const auto row = leader.state.any_chunk(at->first.first);
        const auto may_have_it = [&](NodeId node) {
            return leader.chunkds.nodes.usable(node) && !at->second.contains(node);
        };
        if (!row || (row->stripe && row->stripe->id != at->first.first)) continue;
        const auto good = std::ranges::count_if(row->holders(), may_have_it);
        if (row->as_copies(static_cast<size_t>(good)) == 0) found.insert(row->id);
    }
    return found;
}

// A primary names these among its lost chunks, but does not count them as lost.
void count_chunks_on_missing_disks(const Leader& leader, Facts* facts) {
    uint64_t waiting = 0;
    for (const auto& [id, node] : leader.chunkds.nodes) {
        if (node.lost_chunks >= wire::kLostPerBeat) continue;  // the names lag behind the count
        if (leader.chunkds.nodes.usable(id) && node.lost.size() > node.lost_chunks)
            waiting += node.lost.size() - node.lost_chunks;
    }
    if (waiting > 0) facts->count.by_copies[0] += waiting;
    facts->doubted_chunks += waiting;
}

void name_damaged_files(const LeaderParts& at, DamagedFiles& damaged, Paths& paths, Facts* facts) {
    constexpr size_t kExamples = 100;
    std::set<ChunkId> lost = at.leader.chunkds.nodes.lost_chunks({}, kExamples);
    const std::set<ChunkId>& stripes = at.shards.lost();
    lost.insert(stripes.begin(), std::ranges::next(stripes.begin(), kExamples, stripes.end()));
    facts->lost_files = damaged.lost.names(lost, paths);
    const std::vector<ChunkId>& missing = facts->count.missing;
    facts->missing_files = damaged.missing.names({missing.begin(), missing.end()}, paths);
    const std::set<ChunkId> corrupt = unreadable_chunks(at.leader, facts->seen);
    facts->corrupt_files = damaged.corrupt.names(corrupt, paths);
    facts->has_corrupt_shards = std::ranges::any_of(corrupt, [&at](ChunkId id) {
        const auto row = at.leader.state.any_chunk(id);
        return row && row->stripe;
    });
}

std::vector<StuckClient> stuck_clients(const Leader& leader, Paths& paths) {
    std::vector<StuckClient> stuck;
    std::set<SessionId> named;
    for (const PendingRecall& recall : leader.clients.leases.pending()) {
        const Nanos age = leader.loop.now() - recall.started;
        if (age < kClientStuckAfter || named.size() == kFilesNamed) continue;
        if (!named.insert(recall.session).second) continue;
        stuck.push_back({recall.session,
                         client_name(leader.state, recall.session),
                         paths.called(recall.ino),
                         age});
    }
    return stuck;
}

}  // namespace

std::vector<std::pair<std::string, uint64_t>> blocked_repairs(const ChunkCount& count) {
    std::vector<std::pair<std::string, uint64_t>> all = {
        {"waiting for an offline chunk server to return", count.awaited},
        {"no replica is online", count.with_fewer_than(1)},
        {"no other online chunk server has free space", count.homeless}};
    std::erase_if(all, [](const auto& one) { return one.second == 0; });
    return all;
}

std::string client_name(ClusterReads& state, SessionId session) {
    const auto row = state.session(session);
    return row ? row->host + ":" + row->mount : "session " + session.to_string();
}

NewerFiles gather_newer(const Review& review, StateMachine& state) {
    if (!review.is_open()) return {};
    NewerFiles newer{review.most_files(), review.is_done(), {}};
    Paths paths(state, kRowsForNames);
    const std::span files(review.files());
    for (const FileVersion& file : files.first(std::min(files.size(), kFilesNamed))) {
        if (std::string name = version_name(state, file, paths); !name.empty())
            newer.first.push_back(std::move(name));
    }
    return newer;
}

Facts gather(const LeaderParts& at,
             const ChunkCount& count,
             const std::map<std::string, Seen>& seen,
             Nanos repair_due_since,
             DamagedFiles& damaged) {
    const Leader& leader = at.leader;
    const Nanos now = leader.loop.now();
    Facts facts;
    facts.wanted = leader.state.cluster().default_replicas;
    facts.least = leader.state.cluster().min_write_replicas;
    for (const NodeRow& row : leader.node_rows()) {
        if (!leader.chunkds.nodes.contains(row.id) || leader.is_removed(row.id)) continue;
        facts.chunkds.push_back(chunkd_of(at, row, count, seen));
        if (leader.chunkds.nodes.usable(row.id))
            facts.lost_chunks += leader.chunkds.nodes.at(row.id).lost_chunks;
    }
    // A node that has died, or was started again, fails everybody.
    const auto was_here = [&](NodeId id) {
        const ChunkdFacts* node = facts.chunkd(id);
        return node && node->online() && !node->late &&
               node->in_state > 2 * Complaints::kRemembered;
    };
    for (const auto& pair : leader.chunkds.complaints.pairs(now)) {
        if (was_here(pair.first) && was_here(pair.second)) facts.broken_links.push_back(pair);
    }
    facts.group = leader.consensus.status();
    facts.group.leader = leader.consensus.leader();
    facts.leader_disk = leader.disk;
    facts.clock_lead = at.leader.clock_lead();
    facts.metadata_old = record::OutdatedMetadata::exists(leader.records());
    facts.generation = leader.state.cluster().generation;
    facts.adopting = at.old.is_adopting();
    facts.group_has_room = leader.consensus.has_room();
    facts.purged_early = leader.chunkds.pressure.purged_inodes;
    const auto& silences = leader.consensus.figures().silences;
    facts.leaders_fall_silent =
        silences.size() == ConsensusFigures::kSilencesKept && now - silences.front() < 15 * kMinute;
    Paths paths(leader.state, kRowsForNames);
    facts.chunks = leader.state.totals().chunks;
    facts.doubted_chunks = at.copies.pending() + at.shards.doubted();
    facts.lost_coded_chunks = at.shards.lost().size();
    facts.lost_chunks += facts.lost_coded_chunks;
    facts.fewest_by_policy = at.planner.fewest_copies();
    facts.to_convert = at.planner.waiting();
    facts.crowded_chunks = at.mover.crowded_chunks();
    facts.exposed_chunks = at.mover.exposed_chunks();
    for (const auto& [id, node] : leader.chunkds.nodes)
        facts.doubted_chunks += leader.chunkds.nodes.usable(id) ? node.damaged_copies : 0;
    facts.count = count;
    count_chunks_on_missing_disks(leader, &facts);
    facts.seen = seen;
    name_damaged_files(at, damaged, paths, &facts);
    facts.repair = repair_of(leader, count, repair_due_since);
    facts.rebalance = rebalance_of(at);
    gather_classes(at, &facts);
    if (const auto fence = record::WriteFence::load(leader.records()))
        facts.fenced_for = std::max<Nanos>(0, leader.loop.wall_now() - fence->since);
    facts.is_stopped = leader.settings.group == 0 && leader.is_stopped();
    facts.mirror = mirror_facts(at);
    facts.full_quotas = gather_full_quotas(at.leader);
    facts.clients_attach = at.sessions.recovery().is_running();
    facts.stuck_clients = stuck_clients(leader, paths);
    for (InodeId dir : recovery_directories_with_files(at.leader)) {
        if (facts.recovery_directories.size() < kFilesNamed)
            facts.recovery_directories.push_back(paths.called(dir));
    }
    return facts;
}

}  // namespace lumeofs::metad
