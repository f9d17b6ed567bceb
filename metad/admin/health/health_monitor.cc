// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/health_monitor.h"

#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/admin/health/capacity.h"
#include "metad/admin/health/gather.h"
#include "metad/admin/health/volume_trouble.h"
#include "metad/chunks/repair/mover.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {
namespace {

// A new leader has found all problems by then that the last one knew.
constexpr Nanos kInherits = 2 * kSurveyEvery;

}  // namespace

HealthMonitor::HealthMonitor(JobContext context,
                             LeaderJobs& jobs,
                             Series& series,
                             ProblemAges& problems_since)
    : context_(std::move(context)),
      leader_(context_.parts.leader),
      jobs_(jobs),
      series_(series),
      problems_since_(problems_since),
      census_(leader_,
              context_.parts.shards,
              context_.parts.planner,
              [this](const ChunkCount& count) { counted(count); }),
      repair_due_since_(leader_.loop.now()) {
    series_.stop_measuring();  // the step of an earlier leadership
    const std::string name = metad_name(leader_.settings.self);
    context_.report_event(
        LogLevel::info, "LEADER", name, name + " leads term " + leader_.term.to_string());
}

void HealthMonitor::tick_survey() {
    if (!is_of_cluster()) return;
    survey();
    ask_silent_metads();
    measure();
    format_.tick(seen_);
    access_.tick(seen_, last_ ? &last_->facts : nullptr);
}

void HealthMonitor::tick_report() {
    if (!may_hear_more()) census_.ask(false);
}

void HealthMonitor::measure() {
    if (!series_.is_due(leader_.loop.now())) return;
    Series::Reading reading{leader_.loop.now(), leader_.loop.wall_now(), {}};
    for (const auto& [name, one] : leader_.requests->operations())
        reading.requests.add(one.times.ever());
    for (const auto& [name, seen] : seen_) {
        if (seen.fresh) reading.servers[name] = seen.status.json;
    }
    if (last_) reading.usage = capacity_and_usage(last_->facts, leader_.state);
    series_.measure(reading);
}

// Right after an election all chunkds would look dead: each has a beat's time to be heard.
bool HealthMonitor::may_hear_more() const {
    return leader_.loop.now() - leader_.since < 2 * kBeat &&
           std::ranges::any_of(leader_.chunkds.nodes, [this](const auto& node) {
               return leader_.chunkds.state_of(node.first) == wire::NodeState::suspect;
           });
}

void HealthMonitor::report(std::function<void(const Report&)> then) {
    if (is_of_cluster()) survey();
    const bool awaits_survey = std::ranges::any_of(leader_.chunkds.nodes, [this](const auto& node) {
        const auto asked = asked_at_.find(chunkd_name(node.first));
        return asked != asked_at_.end() && !seen_.contains(asked->first) &&
               leader_.loop.now() - asked->second < kBeat;
    });
    if (may_hear_more() || awaits_survey) {
        leader_.loop.after(kLookAgain, leader_.guarded([this, then] { report(then); }));
        return;
    }
    const Task count = [this, then = std::move(then)] {
        waiting_.push_back(then);
        census_.ask(true);
    };
    is_of_cluster() ? jobs_.volumes.survey(count) : count();
}

void HealthMonitor::report_after_roll_call(const std::function<void(const Report&)>& then) {
    roll_call_.take([this, then] { report(then); });
}

void HealthMonitor::hear_metads(Nanos since, const std::function<void()>& then) {
    const bool awaited =
        std::ranges::any_of(leader_.consensus.status().members, [&](const auto& one) {
            return answers(one) && one.silent_for > leader_.loop.now() - since;
        });
    if (!awaited) return then();
    leader_.loop.after(kRaftTick, leader_.guarded([=, this] { hear_metads(since, then); }));
}

// The cause does not matter. A pass over many chunks may take long before it finds one to move.
void HealthMonitor::find_stuck_moves(Facts& facts) {
    const Nanos now = leader_.loop.now();
    const Nanos patience = 2 * kMinute + static_cast<Nanos>(facts.chunks) * kMillisecond;
    const auto before = std::exchange(moved_, {});
    const auto look = [&](NodeId node, Progress& task) {
        const bool same = before.contains(node) && before.at(node).first == task.done;
        moved_[node] = {task.done, same ? before.at(node).second : now};
        if (now - moved_[node].second < patience) return;
        task.state = "stuck";
        if (task.why.empty()) task.why = "no chunk migration is completing";
    };
    if (leader_.chunkds.pace.repairs(now)) return;
    if (facts.rebalance.state == "running" && !context_.parts.mover.balancer().is_measuring())
        look({}, facts.rebalance);
    for (ChunkdFacts& node : facts.chunkds) {
        if (node.decommissioning && node.migration->state != "done") look(node.id, *node.migration);
    }
}

Facts HealthMonitor::gather_with_volumes(ChunkCount count) {
    std::vector<VolumeFacts> all =
        is_of_cluster() ? jobs_.volumes.facts() : std::vector<VolumeFacts>();
    Watched nodes;
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        if (!leader_.chunkds.nodes.usable(id)) nodes.away.push_back(id);
        if (leader_.is_decommissioning(id)) nodes.leaving.push_back(id);
        if (leader_.is_in_maintenance(id)) nodes.resting.push_back(id);
    }
    const bool is_own_count_whole = count.whole;
    const std::string why_not_whole = add_counts(all, nodes, &count);
    Facts facts = gather(context_.parts, count, seen_, repair_due_since_, damaged_);
    facts.is_own_count_whole = is_own_count_whole;
    if (!why_not_whole.empty()) facts.why_not_whole = why_not_whole;
    if (jobs_.volumes.has_surveyed()) facts.volumes = std::move(all);
    facts.doubted_chunks += facts.of_volumes("doubted");
    if (const uint64_t few = facts.of_volumes("short"); few > 0) {
        if (facts.repair.left == 0) facts.repair.state = "running";
        facts.repair.left += few;
    }
    return facts;
}

void HealthMonitor::counted(const ChunkCount& count) {
    const Nanos now = leader_.loop.now();
    if (count.all_short() == count.awaited) repair_due_since_ = now;
    if (count.all_short() == 0 && now - leader_.chunkds.pace.tally({}).moved > kMinute)
        leader_.chunkds.pace.forget({});
    Report report{gather_with_volumes(count), {}};
    for (ChunkdFacts& node : report.facts.chunkds) node.missing = roll_call_.is_missing(node.id);
    report.facts.waiting_metads = waiting_metads_;
    find_stuck_moves(report.facts);
    report.facts.newer = gather_newer(jobs_.review, leader_.state);
    if (const Review::Unknown unknown = jobs_.review.unknown(); jobs_.review.is_done()) {
        report.facts.unknown_copies = unknown.copies;
        report.facts.unknown_bytes = unknown.bytes;
    }
    report.facts.writers = jobs_.writers.facts();
    report.facts.writers.incomplete = jobs_.incomplete.facts();
    report.facts.changes = gather_changes(leader_);
    report.facts.deleted_data = deleted_data_.gather();
    jobs_.rollbacks.add_trouble(&report.facts.snapshots);
    jobs_.schedules.add_trouble(&report.facts.snapshots);
    if (is_of_cluster()) report.facts.access = access_.gather(report.facts);
    report.facts.access.gateways = gateways_.facts();
    exports_.gather(&report.facts);
    report.problems = diagnose(report.facts);
    // Group 0 tells of nodes, and of the metads of every volume.
    std::erase_if(report.problems, [this](const Problem& one) {
        return !is_of_cluster() && (parse_node_name(one.about) || one.kind->code == "LINK_BROKEN");
    });
    follow(report.problems);
    last_ = report;
    for (const auto& then : std::exchange(waiting_, {})) then(report);
}

// Gives each problem its age and its mute, and tells when one begins and is over.
void HealthMonitor::follow(std::vector<Problem>& problems) {
    const Nanos now = leader_.loop.now();
    std::map<Name, Known> before = std::exchange(known_, {});
    if (now - leader_.since > kInherits) problems_since_.clear();
    for (Problem& one : problems) {
        const Name name{one.kind->code, one.about};
        const auto old = before.extract(name);
        Known& known = known_[name] = old ? old.mapped() : Known{now - one.age};
        const std::string key = fmt::format("{} {}", name.first, name.second);
        known.since = problems_since_.try_emplace(key, known.since).first->second;
        one.age = now - known.since;
        for (NodeId node : {NodeId{}, parse_node_name(one.about)}) {
            if (const auto mute = record::Mute::load(
                    leader_.records(), node, name.first, leader_.loop.wall_now()))
                one.muted_until = mute->until;
        }
        const Nanos quiet_for = std::max(one.told_after, one.is_routine ? kMinute : 0);
        if (one.age < quiet_for || std::exchange(known.told, true)) continue;
        constexpr LogLevel kLevels[] = {LogLevel::info, LogLevel::warn, LogLevel::error};
        context_.report_event(
            kLevels[static_cast<size_t>(one.kind->severity)], name.first, one.about, one.title);
    }
    for (const auto& [name, known] : before) {
        if (!known.told) continue;
        context_.report_event(LogLevel::info,
                              name.first,
                              name.second,
                              fmt::format("over{}{} after {}",
                                          name.second.empty() ? "" : " for ",
                                          name.second,
                                          time_text(now - known.since)));
    }
    std::erase_if(problems, [](const Problem& one) { return one.age < one.told_after; });
}

std::vector<Daemon> HealthMonitor::daemons() const {
    std::vector<Daemon> all;
    for (const auto& member : leader_.consensus.status().members) {
        if (answers(member) || member.only_sends)
            all.push_back({metad_name(member.node), member.address, true});
    }
    for (const NodeRow& row : leader_.node_rows()) {
        if (leader_.chunkds.nodes.usable(row.id)) all.push_back({chunkd_name(row.id), row.address});
    }
    return all;
}

// One that waits to start says why (metad/start_notice.h).
void HealthMonitor::ask_silent_metads() {
    for (const auto& member : leader_.consensus.status().members) {
        if (answers(member)) {
            waiting_metads_.erase(member.node);
            continue;
        }
        const auto answered = [this, node = member.node](const ApiAnswer& answer) {
            waiting_metads_[node] = answer.json["waits_for"].text();
        };
        context_.asker.ask(member.address, {"GET", "/health"}, kBeat, leader_.guarded(answered));
    }
}

// Figures that only people want are asked for, so that heartbeats stay small.
void HealthMonitor::survey() {
    const Nanos now = leader_.loop.now();
    for (const Daemon& daemon : daemons()) {
        const auto [asked, first] = asked_at_.try_emplace(daemon.name, now);
        if (!first && now - asked->second < kSurveyEvery) continue;
        asked->second = now;
        auto answered = [this, name = daemon.name, sent = leader_.loop.wall_now()](
                            const ApiAnswer& answer) {
            Seen& seen = seen_[name];
            seen.fresh = answer.json["id"].text() == name;
            seen.unanswered = answer.error_code() == "unreachable" ? seen.unanswered + 1 : 0;
            seen.refuses_key = answer.status == 403 && leader_.settings.keys &&
                               leader_.settings.keys->current().generation > 1;
            if (!seen.fresh) return;
            const bool was_complete = seen.status.completeness.is_ok();
            seen.status = parse_daemon_status(answer.json);
            if (was_complete && !seen.status.completeness.is_ok())
                LFS_LOG(warn,
                        "the status of {} is incomplete: {}",
                        name,
                        seen.status.completeness.text());
            const uint64_t ms = std::min<uint64_t>(seen.status.clock_ms, INT64_MAX / kMillisecond);
            const Nanos clock = static_cast<Nanos>(ms) * kMillisecond;
            seen.clock_ahead =
                clock - std::clamp(clock, sent, std::max(sent, leader_.loop.wall_now()));
        };
        context_.asker.ask(
            daemon.address, {"GET", "/status"}, kRpcTimeout, leader_.guarded(answered));
    }
    for (auto& [name, seen] : seen_) {
        if (now - asked_at_[name] < kSurveyEvery) continue;
        seen.fresh = false;
        seen.unanswered = 0;
    }
}

}  // namespace lumeofs::metad
