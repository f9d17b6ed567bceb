// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/diagnose.h"

#include <fmt/format.h>

#include "common/admin/judge_group.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/health/chunk_problems.h"
#include "metad/admin/health/chunk_titles.h"
#include "metad/admin/health/deleted_data.h"
#include "metad/admin/health/encryption.h"
#include "metad/admin/health/host_problems.h"
#include "metad/admin/health/quota_states.h"
#include "metad/admin/health/storage_classes.h"
#include "metad/admin/health/volume_trouble.h"

namespace lumeofs::metad {
namespace {

using Problems = std::vector<Problem>;
using fmt::format;
using wire::NodeState;

Problem::Step look_at_host(const std::string& address, std::string_view role) {
    return {"start it if it is stopped", start_command(role, address)};
}

// --- chunkds -------------------------------------------------------------------------------------

std::string impact_of_absence(const Facts& facts, const ChunkdFacts& node) {
    if (node.missing || (facts.count.all_short() == 0 && !facts.count.whole))
        return "its replicas are unavailable; do not stop another chunk server now";
    if (facts.count.all_short() == 0) {
        if (const uint64_t few = facts.of_volumes("short"); few > 0)
            return format("other volumes have {} with too few replicas", count_text(few, "chunk"));
        return facts.chunkds_online() < facts.wanted
                   ? format("no stored data is affected, but new data cannot get {}",
                            count_text(facts.wanted, "replica"))
                   : "no stored data is affected, but the cluster has less space";
    }
    std::string text =
        format("the cluster has {} with too few replicas{}, of {} in total",
               chunks_text(facts, facts.count.all_short()),
               facts.count.coded_short + facts.count.coded_missing > 0 ? " or shards" : "",
               facts.chunks);
    std::vector<std::string> needed;
    for (const auto& [id, of] : facts.count.nodes) {
        if (of.needed > 0) needed.push_back(chunkd_name(id));
    }
    if (needed.size() > 4) return text + "; do not stop another chunk server now";
    return needed.empty() ? text
                          : format("{}; do not stop {} now", text, fmt::join(needed, " or "));
}

// Empty if nobody waits for the node.
std::string end_of_wait(const Facts& facts, const ChunkdFacts& node) {
    const bool is_needed = facts.count.all_short() + facts.of_volumes("short") > 0;
    if (node.waited_for <= 0 || (!is_needed && node.state != NodeState::maintenance)) return "";
    const std::string left = time_text(node.waited_for);
    if (!is_needed) return "; its grace period ends in " + left;
    if (facts.chunkds_online() >= facts.wanted) return "; repair begins in " + left;
    return format("; its grace period ends in {}, but repair needs another chunk server", left);
}

void look_at_absent(const Facts& facts, const ChunkdFacts& node, Problems& found) {
    const std::string name = chunkd_name(node.id);
    const std::string place =
        format("{} ({}{}{})", name, node.address, node.zone.empty() ? "" : ", ", node.zone);
    const bool emptied = node.decommissioning && node.migration->state == "done";
    if (!node.refused.empty()) {
        found.push_back({"NODE_REFUSED",
                         name,
                         node.refused,
                         {{"if its disk is lost", "lumeofs node readmit " + name}}});
    }
    if (emptied || !node.refused.empty()) return;
    Problem problem{"NODE_DOWN",
                    name,
                    place + " does not respond",
                    {look_at_host(node.address, "chunkd"),
                     {"if its host is lost, replace it",
                      "lumeofs host replace " + host_of(node.address) + " --lost --plan"},
                     {"if it is permanently lost", "lumeofs node remove " + name + " --lost"}},
                    impact_of_absence(facts, node) + end_of_wait(facts, node)};
    problem.age = node.silent;
    if (node.state == NodeState::suspect)
        problem.told_after = kBeat;  // it may have just registered
    if (node.state == NodeState::maintenance) {
        problem.kind = "MAINTENANCE";
        problem.title = place + " was stopped";
        problem.next = {
            {"start it", start_command("chunkd", node.address)},
            {"to extend the maintenance", "lumeofs node maintenance " + name + " --hours 4"}};
    }
    if (!node.key_refusal.empty()) {
        // A refused caller has not proved who it is, so it takes away only destructive advice.
        problem.title += "; a server with its name cannot log in: " + node.key_refusal;
        problem.next = {
            problem.next.front(),
            {"if the metads were restored with an outdated cluster.key, see docs/BACKUP.md", ""},
            {"if its own log says that its key is refused, give it a new one (docs/KEYS.md)",
             format("lumeofs join --node {}", node.id.value)}};
    }
    found.push_back(std::move(problem));
}

void look_at_online(const Facts& facts, const ChunkdFacts& node, Problems& found) {
    const std::string name = chunkd_name(node.id);
    if (!node.duplicate.empty()) {
        found.push_back({"NODE_REFUSED",
                         name,
                         node.duplicate,
                         {{"check which one is in use", "lumeofs node show " + name}},
                         "the second server has exited; this notice stays for an hour"});
    }
    if (node.only_sends) {
        found.push_back(
            {"NODE_DOWN",
             name,
             format(
                 "{} sends heartbeats but does not accept connections at {}", name, node.address),
             {{"check its firewall and address", "lumeofs doctor"}},
             "its replicas may be unreachable; do not stop another chunk server now"});
    }
    if (node.full) {
        found.push_back(
            {"NODE_FULL", name, format("{} is full: {} free", name, size_text(node.free_bytes))});
    } else if (node.used_percent() >= 80 || node.free_bytes < kChunkSize) {
        found.push_back({"SPACE_LOW",
                         name,
                         format("{} has {} free and stores {} of chunks",
                                name,
                                size_text(node.free_bytes),
                                size_text(node.used_bytes))});
    }
    diagnose_disks(node, found);
    if (node.maintenance_until == 0) return;
    const std::string why = why_not_stop(facts, node);
    found.push_back(
        {"MAINTENANCE",
         name,
         format(
             "{} is running and in maintenance until {}", name, date_text(node.maintenance_until)),
         {{"when the work is done", "lumeofs node maintenance " + name + " --end"}},
         why.empty() ? "it may be stopped now" : "do not stop it yet: " + why});
}

void look_at_chunkds(const Facts& facts, Problems& found) {
    for (const ChunkdFacts& node : facts.chunkds) {
        if (node.online()) look_at_online(facts, node, found);
        if (!node.responds() && !node.only_sends) look_at_absent(facts, node, found);
        if (!node.decommissioning) continue;
        const std::string name = chunkd_name(node.id);
        if (node.migration->state == "done") {
            found.push_back({"DRAINING",
                             name,
                             name + " is empty",
                             {{"remove it", "lumeofs node remove " + name}},
                             "none"});
        } else {
            found.push_back({"DRAINING",
                             name,
                             name + " is being drained",
                             {{"to cancel", "lumeofs node decommission " + name + " --stop"}}});
            found.back().task = node.migration;
            if (node.migration->state == "stuck") found.back().kind = "MOVE_STUCK";
        }
    }
    for (const auto& [one, other] : facts.broken_links) {
        const std::string pair = chunkd_name(one) + " and " + chunkd_name(other);
        found.push_back({"LINK_BROKEN",
                         pair,
                         pair + " cannot reach each other",
                         {{"check all links", "lumeofs doctor"}}});
    }
}

// A cluster that runs entirely on one host is not expected to survive that host.
void look_at_spread(const Facts& facts, Problems& found) {
    std::set<std::string> hosts;
    for (const ChunkdFacts& node : facts.chunkds) {
        if (!node.decommissioning) hosts.insert(node.host);
    }
    const bool is_one_host = hosts.size() == 1 && !has_metad_elsewhere(facts);
    if (const size_t zones = count_zones(facts, {}); zones < facts.wanted) {
        found.push_back({"ZONE_SHORT",
                         "",
                         format("{} replicas share {}", facts.wanted, count_text(zones, "zone"))});
    } else if (hosts.size() < facts.wanted && !is_one_host) {
        found.push_back(
            {"ZONE_SHORT",
             "",
             format("{} replicas share {}", facts.wanted, count_text(hosts.size(), "host"))});
    } else if (facts.crowded_chunks > 0) {
        found.push_back({"ZONE_SHORT",
                         "",
                         count_text(facts.crowded_chunks, "chunk") +
                             " with too many replicas or shards in one zone or host",
                         {{"they move automatically; to include old snapshot versions and servers "
                           "over 70% full",
                           "lumeofs rebalance start"}},
                         "",
                         facts.crowded_chunks});
    } else if (facts.exposed_chunks > 0) {
        found.push_back({"ZONE_SHORT",
                         "",
                         count_text(facts.exposed_chunks, "erasure-coded chunk") +
                             " would not survive the loss of one zone or host",
                         {{"add chunk servers in other zones, so that none needs more than M of a "
                           "chunk's K+M shards",
                           "lumeofs nodes"}},
                         "while that zone or host is offline, these chunks cannot be read",
                         facts.exposed_chunks});
    }
}

// Are there enough chunkds, and can enough of them take a new chunk?
void look_at_places(const Facts& facts, Problems& found) {
    const size_t online = facts.chunkds_online();
    const auto roomy = std::ranges::count_if(facts.chunkds, [](const ChunkdFacts& node) {
        return node.online() && node.free_bytes >= kChunkSize;
    });
    const uint64_t frozen = facts.count.with_fewer_than(facts.least) -
                            facts.count.with_fewer_than(1) - facts.count.coded_few -
                            facts.count.repaired_on_write;
    if (online < facts.least) {
        found.push_back(
            {"WRITES_WAIT",
             "",
             format("{} online; writing needs {}", count_text(online, "chunk server"), facts.least),
             {{"start the servers that are down", "lumeofs nodes"}}});
        if (facts.chunkds.empty()) {
            found.back().next = {
                {"in a new cluster, start a chunk server. If the cluster held files, the metadata "
                 "servers have started on empty disks: mount their disks (DISKS.md)",
                 ""},
                {"only if those disks are permanently lost, stop the metadata servers and restore "
                 "a backup (BACKUP.md)",
                 "lumeofs backup restore DIR"}};
        }
    } else if (frozen > 0) {
        found.push_back(
            {"WRITES_WAIT",
             "",
             chunks_text(facts, frozen) + (facts.lost_chunks + facts.doubted_chunks == 0
                                               ? " can be read but not written"
                                               : " cannot be written"),
             {{"start the chunk servers that are down, or repair now", "lumeofs recovery start"}},
             "",
             frozen});
    }
    if (online >= facts.least && roomy < facts.least) {
        found.push_back(
            {"SPACE_FULL",
             "",
             format(
                 "{} of {} with space for a chunk, but new data needs {}: writes fail with ENOSPC",
                 roomy,
                 count_text(online, "chunk server"),
                 facts.least),
             {{"add disks or chunk servers, or delete files or snapshots", "lumeofs nodes"}}});
    }
    if (online >= facts.wanted) look_at_spread(facts, found);
    if (facts.wanted == 1) found.push_back({"ONE_COPY", "", "each chunk has only one replica"});
}

// --- metads --------------------------------------------------------------------------------------

// A restore has begun a generation without it. It takes nothing from that leader.
bool has_other_history(const Facts& facts, const std::string& metad) {
    const auto seen = facts.seen.find(metad);
    if (seen == facts.seen.end() || !seen->second.fresh) return false;
    const auto own = seen->second.status.apart_in_generation;
    return own && *own != facts.generation;
}

Problem metad_down(const Facts& facts,
                   const ConsensusStatus::Member& member,
                   const std::string& place,
                   const std::string& impact) {
    const std::string name = metad_name(member.node);
    Problem problem{"METAD_DOWN",
                    name,
                    place + "does not respond",
                    {look_at_host(member.address, "metad"),
                     {"if it runs, its log says what it waits for", ""},
                     {"if its host is lost, replace it",
                      "lumeofs host replace " + host_of(member.address) + " --lost --plan"},
                     {"or continue without it", "lumeofs raft remove " + name}},
                    impact};
    problem.age = member.silent_for;
    if (const auto why = facts.waiting_metads.find(member.node);
        why != facts.waiting_metads.end() && !why->second.empty()) {
        problem.title = place + "is waiting: " + why->second;
        problem.next = {{"fix this on its host; it then starts by itself", ""}};
    } else if (member.only_sends) {
        problem.title += ", although its own messages arrive";
        problem.next = {{"open its port in the firewall, and check its address and log", ""}};
    }
    return problem;
}

void look_at_metads(const Facts& facts, Problems& found) {
    if (!facts.group_has_room) {
        found.push_back(
            {"METADATA_FULL", "", "the metadata disks are full: nothing can be created"});
    }
    if (!facts.group.trouble.empty()) found.push_back({"METAD_TROUBLE", "", facts.group.trouble});
    if (facts.leaders_fall_silent) {
        found.push_back({"LEADER_UNSTABLE",
                         "",
                         "three leaders stopped responding within 15 min",
                         {{"check disks and links", "lumeofs doctor"}}});
    }
    const std::string impact =
        spare_metads(facts) == 0
            ? "do not stop another metadata server now: all file operations would block"
            : "";
    for (const auto& member : facts.group.members) {
        const std::string name = metad_name(member.node);
        const std::string place = name + " (" + member.address + ") ";
        if (member.disk_full) {
            found.push_back({"METADATA_LOW", name, "the disk of " + name + " is full"});
        } else if (member.node == facts.group.leader && facts.leader_disk.scarce()) {
            found.push_back({"METADATA_LOW",
                             name,
                             format("the disk of {} has {} left, and counts as full below {}",
                                    name,
                                    size_text(facts.leader_disk.usable()),
                                    size_text(facts.leader_disk.kept_bytes))});
        }
        if (member.came_back_empty) {
            found.push_back(
                {"METAD_REPLACED",
                 name,
                 place + "restarted with a different disk and cannot vote",
                 {{"if its disk is not mounted, mount it; only if that disk is permanently lost",
                   "lumeofs raft readmit " + name}},
                 impact});
        } else if (const auto seen = facts.seen.find(name);
                   (answers(member) || member.only_sends) && seen != facts.seen.end() &&
                   seen->second.refuses_key) {
            found.push_back(
                {"METAD_TROUBLE",
                 name,
                 place + "cannot replicate: its cluster.key predates a `lumeofs key rotate`",
                 {{"copy the key from another metadata server and restart it",
                   format("scp /etc/lumeofs/cluster.key {}:/etc/lumeofs/",
                          host_of(member.address))}},
                 impact});
        } else if (member.learner && has_other_history(facts, name)) {
            found.push_back(
                {"METAD_TROUBLE",
                 name,
                 place + "still has the metadata from before the restore and cannot vote",
                 {{"stop it, set its metadata aside and start it again",
                   "lumeofs-metad-tool set-aside DATA_DIR"},
                  {"if the restore was a mistake, see docs/BACKUP.md", ""}},
                 impact});
        } else if (!answers(member)) {
            found.push_back(metad_down(facts, member, place, impact));
        } else if (!member.learner && member.behind) {
            found.push_back({"METAD_FILLING", name, place + "is behind the leader", {}, impact});
        } else if (member.learner && !member.standby) {
            found.push_back(
                {"METAD_FILLING", name, place + "is catching up and cannot vote yet", {}, impact});
        }
    }
}

// --- what the daemons say of themselves ----------------------------------------------------------

void look_at_daemon(const std::string& name,
                    const Seen& seen,
                    const DaemonStatus* leader,
                    Problems& found) {
    const DaemonStatus& own = seen.status;
    if (own.http_trouble)
        found.push_back({"HTTP_DOWN", name, name + " is not serving HTTP: " + *own.http_trouble});
    if (const auto& why = own.backup_trouble)
        found.push_back({"BACKUP_FAILED", name, name + " cannot write a backup: " + *why});
    if (own.backup_is_late)
        found.push_back({"BACKUP_OLD", name, name + " has written no backup for over 26 hours"});
    if (std::abs(seen.clock_ahead) > kSecond) {
        found.push_back({"CLOCK_SKEW",
                         name,
                         format("the clock of {} is {} {} the leader's",
                                name,
                                time_text(std::abs(seen.clock_ahead)),
                                seen.clock_ahead > 0 ? "ahead of" : "behind")});
    }
    if (!own.stalling.empty()) {
        found.push_back(
            {"DISK_SLOW", name, format("{} has recently stalled on {}", name, own.stalling)});
    } else if (own.io_latency_ms > 1'000) {
        found.push_back({"DISK_SLOW",
                         name,
                         format("a disk of {} takes {:.0f} ms (p99)", name, own.io_latency_ms)});
    }
    if (const uint64_t bad = own.bad_blocks; bad > 0) {
        found.push_back({"BLOCKS_CORRUPT",
                         name,
                         format("{} has {}", name, count_text(bad, "bad block")),
                         {{"verify and repair its data", "lumeofs scrub start " + name}},
                         "",
                         bad});
    }
    if (own.is_open)
        found.push_back({"AUTH_OFF", name, name + " accepts unauthenticated connections"});
    if (own.debug_log) {
        found.push_back({"DEBUG_LOG", name, name + " has debug logging enabled"});
        found.back().told_after = kHour;
    }
    if (own.running.restart_needed) {
        found.push_back({"RESTART_NEEDED",
                         name,
                         name + " needs a restart to run the installed program",
                         {{"restart the nodes one at a time", "lumeofs upgrade"}}});
    }
    if (leader == nullptr || leader->json.is_null()) return;
    if (own.running.release != leader->running.release) {
        found.push_back(
            {"VERSIONS_MIXED",
             name,
             format(
                 "{} runs {}, the leader {}", name, own.running.release, leader->running.release)});
        found.back().told_after = kDay;
    }
    for (const std::string& key : own.config.keys()) {
        const std::string here = own.config[key].text(), there = leader->config[key].text();
        const auto stored = leader->settings.find(key);
        if (here == there || (stored != leader->settings.end() && stored->second.is_set)) continue;
        found.push_back({"CONFIG_DIFFERS",
                         name,
                         format("{} has {} {}, the leader {}", name, key, here, there)});
        break;
    }
}

void look_at_clients(const Facts& facts, Problems& found) {
    if (!facts.recovery_directories.empty()) {
        found.push_back(
            {"FILES_RECOVERED",
             "",
             format("files from a client outage need review in {}",
                    fmt::join(facts.recovery_directories, ", ")),
             {{"move or delete them; for details", "lumeofs explain FILES_RECOVERED"}}});
    }
    if (facts.clients_attach)
        found.push_back(
            {"CLIENTS_ATTACH", "", "the new leader is waiting for clients to reconnect"});
    for (const StuckClient& client : facts.stuck_clients) {
        const std::string id = client.session.to_string();
        found.push_back(
            {"CLIENT_STUCK",
             "session " + id,
             format("{} has blocked access to {} for {}",
                    client.who,
                    client.file,
                    time_text(client.since)),
             {{"if losing its buffered writes is acceptable", "lumeofs client evict " + id}}});
        found.back().age = client.since;
    }
}

std::vector<Problem> find_problems(const Facts& facts) {
    Problems found;
    if (!facts.group.leader) {
        const std::string& why = facts.group.trouble;
        return {{"NO_LEADER",
                 "",
                 why.empty() ? "there is no metadata leader" : why,
                 {{"show the state of each metadata server", "lumeofs raft"}}}};
    }
    // The chunkds are kept out: nothing is known of them, or of chunks.
    if (facts.adopting)
        return {{"METADATA_OLD",
                 "",
                 "an earlier state of the metadata is being adopted",
                 {{"no action is needed; to watch progress", "lumeofs status --watch"}}}};
    if (facts.metadata_old) {
        return {{"METADATA_OLD",
                 "",
                 "the metadata is older than the state that the chunk servers last saw",
                 {{"see the recovery options", "lumeofs explain METADATA_OLD"}}}};
    }
    look_at_metads(facts, found);
    look_at_chunkds(facts, found);
    look_at_chunks(facts, found);
    if (facts.purged_early > 0) {
        found.push_back({"TRASH_PURGED",
                         "",
                         format("the trash was purged early to free space: {}",
                                count_text(facts.purged_early, "item"))});
    }
    diagnose_restore(facts, found);
    look_at_conversions(facts, found);
    diagnose_classes(facts, found);
    diagnose_encryption(facts, found);
    look_at_places(facts, found);
    look_at_clients(facts, found);
    if (facts.is_stopped)
        found.push_back(
            {"CLUSTER_STOPPED", "", "writes are paused", {{"resume", "lumeofs cluster start"}}});
    diagnose_writers(facts.writers, found);
    diagnose_mirror(facts, found);
    diagnose_settings(facts, found);
    diagnose_access(facts, found);
    diagnose_export_directories(facts, found);
    diagnose_quotas(facts, found);
    diagnose_deleted_data(facts, found);
    diagnose_cluster_time(facts, found);
    diagnose_black_holes(facts, found);
    diagnose_snapshots(facts, found);
    diagnose_changes(facts.changes, found);
    const auto leader = facts.seen.find(metad_name(facts.group.leader));
    for (const auto& [name, seen] : facts.seen) {
        if (seen.fresh)
            look_at_daemon(
                name, seen, leader == facts.seen.end() ? nullptr : &leader->second.status, found);
    }
    look_at_volumes(facts, found);
    Problems sorted;
    for (Severity severity : {Severity::critical, Severity::warning, Severity::info}) {
        for (const Problem& one : found) {
            if (one.kind->severity == severity) sorted.push_back(one);
        }
    }
    return sorted;
}

}  // namespace

// Names of files and hosts get into every text. A line break in one could pass for advice.
std::vector<Problem> diagnose(const Facts& facts) {
    Problems found = find_problems(facts);
    for (Problem& one : found) {
        one.title = escape_controls(one.title);
        one.impact = escape_controls(one.impact);
        for (Problem::Step& step : one.next)
            step = {escape_controls(step.text), escape_controls(step.command)};
    }
    return found;
}

std::string_view health_of(const std::vector<Problem>& problems) {
    for (const Problem& one : problems) {
        if (one.muted_until != 0 || one.kind->severity == Severity::info) continue;
        return one.kind->severity == Severity::critical ? "damaged" : "degraded";
    }
    return "healthy";
}

}  // namespace lumeofs::metad
