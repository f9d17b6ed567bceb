// SPDX-License-Identifier: Apache-2.0
// Figures: metrics, the times of requests, and the targets for Prometheus.
#include "common/admin/figures.h"
#include "common/base/words.h"
#include "metad/admin/health/daemon_replies.h"
#include "metad/admin/health/gather.h"
#include "metad/admin/routes.h"
#include "metad/jobs/base/paths.h"

namespace lumeofs::metad {
namespace {

void add_expiry_metrics(const Facts& facts, Metrics& out) {
    for (const ExpiringKey& key : facts.access.keys) {
        if (facts.access.now - key.expires > kExpiryWarning) continue;
        out.gauge("key_expiry_timestamp_seconds",
                  "Unix time at which a key expires",
                  key.expires / kSecond,
                  {{"key", key.name}, {"key_id", key.id}});
    }
    std::map<std::string, Nanos> certificates;
    for (const auto& [name, seen] : facts.seen) {
        if (seen.fresh) certificates[name] = seen.status.certificate_expiry;
    }
    for (const GatewayFacts& one : facts.access.gateways) {
        if (one.is_online()) certificates[one.name()] = one.certificate_expiry;
    }
    for (const auto& [name, expiry] : certificates) {
        if (expiry == 0) continue;
        out.gauge("certificate_expiry_timestamp_seconds",
                  "Unix time at which a server's HTTPS certificate expires",
                  expiry / kSecond,
                  {{"server", name}});
    }
}

void add_writer_metrics(const WriterFacts& writers, Metrics& out) {
    uint64_t lost = 0;
    for (const WriterFacts::Client& client : writers.crashed) lost += client.count;
    out.gauge("client_unwritten_bytes",
              "Bytes that connected clients have buffered",
              writers.unwritten_bytes);
    out.gauge("stuck_writers", "Clients whose write-back makes no progress", writers.stuck.size());
    out.gauge(
        "dormant_writers", "Dormant clients that were writing", writers.dormant_writers.size());
    out.gauge(
        "incomplete_files", "Files whose writer did not store all data", writers.incomplete.count);
    out.gauge(
        "crash_lost_inodes", "Inodes that lost changes in client crashes of the last hour", lost);
}

// Only the leader gives these, from its last report.
void add_cluster_metrics(const Report& report, Metrics& out) {
    const Facts& facts = report.facts;
    for (const ProblemKind& kind : kProblemKinds) {
        for (const bool muted : {false, true}) {
            const auto count = std::ranges::count_if(report.problems, [&](const Problem& one) {
                return one.kind->code == kind.code && (one.muted_until != 0) == muted;
            });
            if (muted && count == 0) continue;
            out.gauge("problem",
                      "Current problems by code; see lumeofs explain CODE",
                      count,
                      {{"code", kind.code},
                       {"severity", severity_name(kind.severity)},
                       {"muted", muted}});
        }
    }
    const uint64_t few = facts.count.all_short(), missing = facts.count.with_fewer_than(1);
    const std::pair<const char*, uint64_t> states[] = {
        {"ok", facts.chunks - std::min(facts.chunks, few + facts.lost_chunks)},
        {"short", few - missing},
        {"missing", missing},
        {"lost", facts.lost_chunks}};
    for (const auto& [state, chunks] : states)
        out.gauge("chunks", "Chunks by their state", chunks, {{"state", state}});
    std::map<std::string_view, uint64_t> left = {{"repair", facts.repair.left},
                                                 {"rebalance", facts.rebalance.left},
                                                 {"decommission", 0},
                                                 {"maintenance", 0}};
    for (const ChunkdFacts& node : facts.chunkds) {
        if (node.migration) left[node.migration->kind] += node.migration->left;
        out.gauge("datanode_up",
                  "1 while the leader receives heartbeats from this chunk server",
                  node.online() ? 1 : 0,
                  {{"datanode", chunkd_name(node.id)}});
    }
    for (const auto& [kind, chunks] : left)
        out.gauge("task_left", "Chunks that a task has yet to copy", chunks, {{"kind", kind}});
    add_writer_metrics(facts.writers, out);
    add_expiry_metrics(facts, out);
}

// Of so many quotas; `lumeofs quota list` has all.
void add_tree_metrics(StateMachine& state, Metrics& out) {
    constexpr uint32_t kQuotasShown = 1'000;
    out.gauge("snapshots", "Snapshots of all directories", state.snapshot_count());
    out.gauge("trash_bytes", "Total size of the files in the trash", state.in_trash().bytes);
    Paths paths(state, 5 * kQuotasShown);
    for (const RuleRow& rule : state.quotas({}, kQuotasShown)) {
        if (!state.inode(rule.ino)) continue;
        const Sums used = state.quota_status(rule.ino, state.last_now_ns()).used;
        const Json labels = {{"path", paths.called(rule.ino)}};
        out.gauge("quota_current_bytes", "Bytes counted against a quota", used.bytes, labels);
        out.gauge("quota_current_inodes", "Inodes counted against a quota", used.inodes(), labels);
        out.gauge(
            "quota_limit_bytes", "Hard limit of the quota; 0 for none", rule.bytes.hard, labels);
        out.gauge(
            "quota_limit_inodes", "Hard limit of the quota; 0 for none", rule.inodes.hard, labels);
    }
}

struct ScrapeTarget {
    std::string address;
    const char* role;
    bool is_online;
};

// A node that is down stays a target; one that was removed goes.
std::vector<ScrapeTarget> targets_of(const Leader& leader, const Facts& facts) {
    std::vector<ScrapeTarget> all;
    for (const auto& member : facts.group.members) {
        if (const auto seen = facts.seen.find(metad_name(member.node)); seen != facts.seen.end())
            all.push_back({seen->second.status.http_address, "metad", answers(member)});
    }
    for (const NodeRow& row : leader.node_rows()) {
        if (const ChunkdFacts* node = facts.chunkd(row.id))
            all.push_back({row.http_address, "chunkd", node->online()});
    }
    std::erase_if(all, [](const ScrapeTarget& one) {
        return one.address.empty() || one.address.ends_with(":0");
    });
    return all;
}

void add_target_metrics(const Leader& leader, const Facts& facts, Metrics& out) {
    std::map<std::string, bool> online;  // a lost server and its successor may share an address
    for (const ScrapeTarget& one : targets_of(leader, facts)) online[one.address] |= one.is_online;
    for (const auto& [address, is_online] : online) {
        out.gauge("target_online",
                  "1 while the leader hears the server that has this HTTP address",
                  is_online ? 1 : 0,
                  {{"target", address}});
    }
}

Json writes_json(const WriteFigures& writes) {
    return {{"value_size_stats", std::vector<Json>(writes.sizes.begin(), writes.sizes.end())},
            {"write_latency_stats",
             std::vector<Json>(writes.latencies.begin(), writes.latencies.end())}};
}

void add_disk_stats(const ChunkdFacts& node, DiskFiguresByPath measured, std::vector<Json>* items) {
    for (const wire::DiskInfoT& disk : node.disks) {
        const char* state = disk.failed ? "failed" : disk.slow ? "slow" : "ok";
        const DiskFigures& figures = measured[disk.path];
        const Json item = {{"node_id", chunkd_name(node.id)},
                           {"host", host_of(node.address)},
                           {"path", disk.path},
                           {"class", Json::unless_empty(StorageClass{disk.storage_class}.text())},
                           {"state", node.online() ? state : "unknown"},
                           {"total_bytes", disk.total_bytes},
                           {"free_bytes", disk.free_bytes},
                           {"chunks", disk.chunks},
                           {"reads", figures.reads},
                           {"writes", figures.writes},
                           {"p50_ms", figures.p50_ms},
                           {"p99_ms", figures.p99_ms},
                           {"scrubbed_at", figures.scrubbed_at}};
        items->push_back(item);
    }
}

}  // namespace

void metrics(Here& here, const ApiRequest&, const ApiDone& done) {
    const ConsensusStatus raft = here.consensus.status();
    const ConsensusFigures& figures = here.consensus.figures();
    const Totals totals = here.state.totals();
    Office* office = here.office();
    Metrics out(metad_name(here.self()), here.service.requests());
    out.gauge("raft_is_leader", "1 on the metadata leader", office != nullptr ? 1 : 0);
    out.gauge(
        "raft_has_leader", "1 while this metad knows a leader", here.consensus.leader() ? 1 : 0);
    out.gauge("raft_term", "Current Raft term", raft.term.value);
    out.gauge("raft_commit_index", "Index of the last committed Raft entry", raft.commit.value);
    out.gauge("raft_last_index", "Index of the last Raft log entry", raft.last.value);
    out.gauge("raft_log_bytes", "Size of the Raft log", raft.log_bytes);
    out.counter("elections_total", "Leaders that this metad has seen", figures.elections);
    out.histogram("raft_sync_duration_seconds",
                  "Time to write and sync the Raft log",
                  figures.syncs.times.ever());
    out.histogram("raft_commit_duration_seconds",
                  "Time from a Raft proposal to its result",
                  figures.commits.times.ever());
    out.gauge("metadata_count", "Inodes", totals.inodes);
    out.gauge("backup_last_success_seconds",
              "Unix time of this server's last full backup; 0 for never",
              last_backup(here) / kSecond);
    out.gauge(
        "clients", "Sessions", office ? office->leader.clients.sessions.size() : totals.sessions);
    out.gauge(
        "garbage_copies", "Replicas that their chunk servers have yet to delete", totals.garbage);
    out.gauge("api_latency_ms",
              "p99 request latency over the last minute",
              as_ms(here.service.requests().lately().quantile(0.99)));
    if (office != nullptr && office->health.last_report()) {
        add_cluster_metrics(*office->health.last_report(), out);
        add_target_metrics(office->leader, office->health.last_report()->facts, out);
    }
    if (office != nullptr) add_tree_metrics(here.state, out);
    if (office != nullptr) add_mirror_metrics(*office, out);
    if (office == nullptr || here.group() != 0) return done(out.answer());
    answer_with_usage_metrics(*office, std::move(out), done);
}

// The leader's, as it answers all requests; with `own` those of the metad that is asked.
void stats(Here& here, const ApiRequest& request, const ApiDone& done) {
    if (here.office() == nullptr && !request.arguments["own"].flag())
        return done(not_leader(here.consensus.leader_address()));
    const ConsensusFigures& figures = here.consensus.figures();
    const Json volume = {{"name", "default"},
                         {"db_write_stats", writes_json(figures.syncs)},
                         {"cluster_write_stats", writes_json(figures.commits)}};
    done({200,
          stats_json(here.service.requests())
              .merge(
                  {{"id", metad_name(here.self())}, {"ns_stats", std::vector<Json>(1, volume)}})});
}

// A chunkd that does not answer in time is listed as its last heartbeat described it.
void disk_stats(Office& at, const ApiRequest&, const ApiDone& done) {
    at.health.report([&at, done](const Report& report) {
        std::vector<std::string> addresses;
        for (const ChunkdFacts& node : report.facts.chunkds) {
            if (node.online()) addresses.push_back(node.address);
        }
        const auto answered = [done, nodes = report.facts.chunkds](const auto& answers) {
            std::vector<Json> items;
            size_t next = 0;
            for (const ChunkdFacts& node : nodes) {
                const auto measured = node.online() ? parse_disk_figures(answers[next++])
                                                    : Result(DiskFiguresByPath());
                add_disk_stats(node, measured ? *measured : DiskFiguresByPath(), &items);
            }
            done(api_list(items));
        };
        at.here.asker.ask_all(addresses, {"GET", "/stats"}, kSecond, answered);
    });
}

void slow_requests(Office& at, const ApiRequest&, const ApiDone& done) {
    Paths paths(at.leader.state);
    std::vector<Json> items;
    for (const RequestStats::Slow& slow : at.here.service.requests().slow()) {
        items.push_back(
            slow_json(slow).merge({{"path", Json::unless_empty(paths.of(slow.trace.ino))},
                                   {"client", client_name(at.leader.state, slow.trace.session)}}));
    }
    done(api_list(items));
}

// For Prometheus' http_sd_configs.
void scrape_targets(Office& at, const ApiRequest&, const ApiDone& done) {
    at.health.report([&at, done](const Report& report) {
        std::vector<Json> groups;
        for (const ScrapeTarget& one : targets_of(at.leader, report.facts)) {
            groups.push_back(
                {{"targets", std::vector<Json>(1, one.address)}, {"labels", {{"role", one.role}}}});
        }
        done({200, groups});
    });
}

}  // namespace lumeofs::metad
