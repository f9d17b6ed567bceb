// SPDX-License-Identifier: Apache-2.0
// The cluster in one look: status and health.
#include "common/admin/judge_group.h"
#include "common/admin/process_routes.h"
#include "common/base/release.h"
#include "common/base/words.h"
#include "metad/admin/health/capacity.h"
#include "metad/admin/health/encryption.h"
#include "metad/admin/health/storage_classes.h"
#include "metad/admin/health/volume_trouble.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/node_names.h"

namespace lumeofs::metad {
namespace {

Json problem_json(const Problem& one, Nanos wall) {
    std::vector<Json> subjects(one.files.begin(), one.files.end());
    if (!one.about.empty() && (subjects.empty() || !one.about.starts_with('@')))
        subjects.emplace_back(one.about);
    std::vector<Json> next;
    for (const auto& step : one.next)
        next.push_back({{"text", step.text}, {"command", Json::unless_empty(step.command)}});
    if (next.empty()) next.push_back({{"text", one.kind->help}, {"command", Json()}});
    return {{"code", one.kind->code},
            {"severity", severity_name(one.kind->severity)},
            {"about", Json::unless_empty(one.about)},
            {"title", one.title},
            {"since_at", date_text(wall - one.age)},
            {"age_seconds", one.age / kSecond},
            {"count", one.count},
            {"subjects", subjects},
            {"cause", one.kind->cause},
            {"impact", one.impact.empty() ? one.kind->impact : one.impact},
            {"task", one.task ? one.task->json() : Json()},
            {"next", next},
            {"muted_until_at", one.muted_until == 0 ? Json() : Json(date_text(one.muted_until))}};
}

Json health_json(const Report& report, Nanos wall) {
    const Facts& facts = report.facts;
    std::vector<Json> problems;
    for (const Problem& one : report.problems) problems.push_back(problem_json(one, wall));
    return {{"health", health_of(report.problems)},
            {"can_read",
             facts.group.leader && facts.corrupt_files.empty() &&
                 facts.lost_chunks + facts.count.with_fewer_than(1) == 0 &&
                 facts.of_volumes("lost") + facts.of_volumes("missing") == 0 &&
                 std::ranges::none_of(
                     report.problems,
                     [](const Problem& one) { return one.kind->code == "VOLUME_DOWN"; })},
            {"can_write",
             !facts.fenced_for && !facts.is_stopped &&
                 (problems.empty() || report.problems[0].kind->severity != Severity::critical)},
            {"problems", problems}};
}

Json tasks_json(const Facts& facts) {
    std::vector<Json> tasks;
    const auto add = [&tasks](const Progress& task, const Json& node) {
        if (task.state != "idle" && task.state != "done")
            tasks.push_back(task.json().set("id", node));
    };
    add(facts.repair, {});
    add(facts.rebalance, {});
    for (const ChunkdFacts& node : facts.chunkds) {
        if (node.migration) add(*node.migration, chunkd_name(node.id));
    }
    return tasks;
}

Json status_json(const Leader& leader, const Report& report) {
    const Facts& facts = report.facts;
    const ClusterRow cluster = leader.state.cluster();
    const Totals totals = leader.state.totals();
    const bool stable =
        facts.doubted_chunks == 0 &&
        std::ranges::all_of(facts.volumes,
                            [](const VolumeFacts& one) {
                                return one.volume.settled && one.share["is_counted"].flag();
                            }) &&
        std::ranges::all_of(report.problems, [](const Problem& one) {
            return one.kind->concern == Concern::advice;
        });
    uint64_t corrupt = 0;
    for (const auto& [name, seen] : facts.seen) corrupt += seen.fresh ? seen.status.bad_blocks : 0;
    Json out = health_json(report, leader.loop.wall_now());
    out.set("stable", stable);
    size_t spare = spare_metads(facts);
    for (const VolumeFacts& one : facts.volumes) spare = std::min(spare, spare_seats(one));
    out.set("volumes", facts.volumes.size() + 1);
    out.set("tolerates", {{"metads", spare}, {"chunkds", spare_chunkds(facts)}});
    out.set("tasks", tasks_json(facts));
    out.set("encryption", encryption_json(facts));
    out.set("cluster",
            {{"id", fmt::format("{:016x}{:016x}", cluster.cluster_id_high, cluster.cluster_id_low)},
             {"release", own_release().name},
             {"copies", facts.wanted}});
    out.set("raft",
            {{"leader_id", metad_name(facts.group.leader)},
             {"term", leader.term.value},
             {"leads_seconds", (leader.loop.now() - leader.since) / kSecond}});
    out.set("metads",
            {{"total", facts.group.members.size()},
             {"online", std::ranges::count_if(facts.group.members, answers)}});
    out.set("chunkds",
            {{"total", facts.chunkds.size()},
             {"online", std::ranges::count_if(facts.chunkds, &ChunkdFacts::responds)}});
    out.set("capacity", capacity_json(facts).set("classes", classes_json(facts)));
    const Sums trash = leader.state.in_trash();
    out.set("trash", {{"files", trash.inodes()}, {"bytes", trash.bytes}});
    out.set("snapshots", leader.state.snapshot_count());
    out.set("restored_to_at", restored_to(leader));
    out.set("data",
            {{"files",
              totals.inodes - trash.inodes() - 1 + facts.of_volumes("files")},  // the root is none
             {"bytes", totals.bytes - trash.bytes + facts.of_volumes("bytes")},
             {"allocated_bytes", allocated_bytes(facts, leader.state)},
             {"chunks", totals.chunks + facts.of_volumes("chunks")},
             {"short", facts.count.all_short() + facts.of_volumes("short")},
             {"missing", facts.count.with_fewer_than(1) + facts.of_volumes("missing")},
             {"lost", facts.lost_chunks + facts.of_volumes("lost")},
             {"corrupt", corrupt}});
    out.set("clients",
            {{"total", leader.clients.sessions.size() + facts.of_volumes("clients")},
             {"waiting", facts.stuck_clients.size()}});
    return out.set("as_of", date_text(leader.loop.wall_now()));
}

// All members are asked, so that the problem names those who are missing, as `lumeofs status` does.
void report_without_leader(Here& here,
                           const Facts& facts,
                           const std::function<void(const Report&)>& tell) {
    std::vector<std::string> others;
    for (const auto& member : facts.group.members) {
        if (member.node != here.self()) others.push_back(member.address);
    }
    const ApiRequest own{"GET", "/raft/status"};
    here.asker.ask_all(others, own, kSecond, [=, &here](std::vector<ApiAnswer> answers) {
        for (size_t i = 0; i < answers.size(); ++i) answers[i].json.set("address", others[i]);
        group_status(here, own, [&answers](const ApiAnswer& mine) { answers.push_back(mine); });
        const Json judged = judge_group(answers)["problems"].items()[0];
        Report report{facts, diagnose(facts)};
        Problem& problem = report.problems[0];
        problem.title = judged["title"].text();
        problem.age = static_cast<uint32_t>(judged["age_seconds"].number()) * kSecond;
        std::vector<Problem::Step> steps;
        for (const Json& step : judged["next"].items())
            steps.push_back({step["text"].text(), step["command"].text()});
        problem.next.insert(problem.next.begin(), steps.begin(), steps.end());
        tell(report);
    });
}

}  // namespace

// Problems name files and hosts, which a mount may not be meant to know.
void cluster_status(Office& at, const ApiRequest& request, const ApiDone& done) {
    const bool is_brief = request.from.role == Role::client &&
                          (request.from.login.is_set() || !at.leader.settings.exports->empty());
    at.health.report_after_roll_call([&at, done, is_brief](const Report& report) {
        Json all = status_json(at.leader, report);
        all.set("s3_gateways", at.health.gateways().list());
        Json brief;
        for (const char* key : {"health", "can_read", "can_write"}) brief.set(key, all[key]);
        done({200, is_brief ? brief : all});
    });
}

// Answered without a leader, too: that there is none is the answer then.
void cluster_health(Here& here, const ApiRequest& request, const ApiDone& done) {
    const auto tell =
        [&here, done, strict = request.arguments["strict"].flag()](const Report& report) {
            const bool refused = strict && health_of(report.problems) != "healthy";
            done({refused ? 503 : 200, health_json(report, here.loop.wall_now())});
        };
    if (Office* office = here.office()) return office->health.report_after_roll_call(tell);
    Facts facts;
    facts.group = here.consensus.status();
    const NodeId leader = std::exchange(facts.group.leader, {});
    const auto& members = facts.group.members;
    const bool outside =
        std::ranges::count(members, here.self(), &ConsensusStatus::Member::node) == 0;
    if (outside || (leader && leader != here.self()))
        return done(not_leader(here.consensus.leader_address()));
    report_without_leader(here, facts, tell);
}

void own_health(Here& here, const ApiRequest&, const ApiDone& done) {
    const bool led = static_cast<bool>(here.consensus.leader());
    const bool serving = led && !here.state.is_outdated();
    done({serving ? 200 : 503,
          {{"status",
            serving ? "ok"
            : led   ? "metadata_old"
                    : "no_leader"},
           {"node_id", metad_name(here.self())},
           {"serving", serving},
           {"release", own_release().name}}});
}

void own_status(Here& here, const ApiRequest&, const ApiDone& done) {
    Json ages = Json::object();
    for (const auto& [key, since] : here.problems_since)
        ages.set(key, (here.loop.now() - since) / kSecond);
    std::vector<Json> host_names;
    host_names.reserve(here.host_names.size());
    for (const auto& [address, name] : here.host_names)
        host_names.push_back({{"address", address}, {"name", name}});
    const auto& keys = here.service.settings().keys;
    const Histogram syncs = here.consensus.figures().syncs.times.lately(here.loop.now());
    const bool is_apart = here.state.is_bootstrapped() && !here.consensus.leader();
    done({200,
          process_json(metad_name(here.self()), here.loop, here.transport, here.http)
              .merge({{"role", "metad"},
                      {"io_latency_ms", as_ms(syncs.quantile(0.99))},
                      {"backup", own_backups(here)},
                      {"apart_in_generation", is_apart ? here.state.cluster().generation : Json()},
                      {"history_trouble", Json::unless_empty(here.history_trouble)},
                      {"config", here.config},
                      {"encryption", here.encryption},
                      {"exports", export_file_json(here.service, here.consensus.status())},
                      {"settings", own_settings(here)},
                      {"request_p99_ms", as_ms(here.service.requests().lately().quantile(0.99))},
                      {"is_open", here.is_open},
                      {"key_generation", keys ? Json(keys->current().generation) : Json()},
                      {"host_names", host_names},
                      {"problem_ages_seconds", ages}})});
}

}  // namespace lumeofs::metad
