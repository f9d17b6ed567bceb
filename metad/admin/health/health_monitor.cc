// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/office.h"

#include "common/base/words.h"
#include "metad/admin/health/gather.h"
#include "metad/admin/health/volume_trouble.h"
#include "metad/service/old_metadata.h"
#include "metad/service/repair/mover.h"

namespace lumeofs::metad {
namespace {

// A new leader has found all problems by then that the last one knew.
constexpr Nanos kInherits = 2 * kSurveyEvery;

}  // namespace

Office::Office(Here& here_in, const LeaderParts& parts_in)
    : here(here_in),
      parts(parts_in),
      leader(parts.leader),
      census_(leader, [this](const ChunkCount& count) { counted(count); }),
      repair_due_since_(leader.loop.now()) {
    here.series.stop_measuring();  // the step of an earlier leadership
    const std::string name = metad_name(here.self());
    here.note(LogLevel::info, "LEADER", name, name + " leads term " + leader.term.to_string());
}

void Office::tick() {
    if (here.group() == 0) {
        survey();
        measure();
        watch_format();
        volumes.tick();
    }
    addresses_.tick();
    review.tick();
    // Outdated or just restored metadata must not replace or expire a good snapshot.
    if (!parts.old.stops_clients()) {
        rollbacks.tick();
        schedules.tick();
        writers_.tick();
        incomplete_.tick();
    }
    if (!may_hear_more()) census_.ask(false);
}

void Office::measure() {
    Series::Reading reading{leader.loop.now(), leader.loop.wall_now(), {}};
    for (const auto& [name, one] : here.service.requests().operations())
        reading.requests.add(one.times.ever());
    for (const auto& [name, seen] : seen_) {
        if (!seen.fresh) continue;
        reading.read_mbps += seen.status["read_mbps"].real();
        reading.write_mbps += seen.status["write_mbps"].real();
        reading.servers[name] = seen.status;
    }
    here.series.measure(reading);
}

// Right after an election all chunkds would look dead: each has a beat's time to be heard.
bool Office::may_hear_more() const {
    return leader.loop.now() - leader.since < 2 * kBeat &&
           std::ranges::any_of(leader.nodes, [this](const auto& node) {
               return leader.state_of(node.first) == wire::NodeState::suspect;
           });
}

void Office::report(std::function<void(const Report&)> then) {
    if (here.group() == 0) survey();
    const bool awaits_survey = std::ranges::any_of(leader.nodes, [this](const auto& node) {
        const auto asked = asked_at_.find(chunkd_name(node.first));
        return asked != asked_at_.end() && !seen_.contains(asked->first) &&
               leader.loop.now() - asked->second < kBeat;
    });
    if (may_hear_more() || awaits_survey) {
        leader.loop.after(kLookAgain, leader.guarded([this, then] { report(then); }));
        return;
    }
    const Task count = [this, then = std::move(then)] {
        waiting_.push_back(then);
        census_.ask(true);
    };
    here.group() == 0 ? volumes.survey(count) : count();
}

void Office::hear_metads(Nanos since, const std::function<void()>& then) {
    const bool awaited =
        std::ranges::any_of(leader.consensus.status().members, [&](const auto& one) {
            return answers(one) && one.silent_for > leader.loop.now() - since;
        });
    if (!awaited) return then();
    leader.loop.after(kRaftTick, leader.guarded([=, this] { hear_metads(since, then); }));
}

// The cause does not matter. A pass over many chunks may take long before it finds one to move.
void Office::find_stuck_moves(Facts& facts) {
    const Nanos now = leader.loop.now();
    const Nanos patience = 2 * kMinute + static_cast<Nanos>(facts.chunks) * kMillisecond;
    const auto before = std::exchange(moved_, {});
    const auto look = [&](NodeId node, Progress& task) {
        const bool same = before.contains(node) && before.at(node).first == task.done;
        moved_[node] = {task.done, same ? before.at(node).second : now};
        if (now - moved_[node].second < patience) return;
        task.state = "stuck";
        if (task.why.empty()) task.why = "no chunk migration is completing";
    };
    if (leader.pace.repairs(now)) return;
    if (facts.rebalance.state == "running" && !parts.mover.balancer().is_measuring())
        look({}, facts.rebalance);
    for (ChunkdFacts& node : facts.chunkds) {
        if (node.decommissioning && node.migration->state != "done") look(node.id, *node.migration);
    }
}

Facts Office::gather_with_volumes(ChunkCount count) {
    std::vector<VolumeFacts> all = here.group() == 0 ? volumes.facts() : std::vector<VolumeFacts>();
    Watched nodes;
    for (const auto& [id, node] : leader.nodes) {
        if (!leader.nodes.usable(id)) nodes.away.push_back(id);
        if (leader.directive(Directive::decommission, id)) nodes.leaving.push_back(id);
        if (leader.directive(Directive::maintenance, id)) nodes.resting.push_back(id);
    }
    const std::string why_not_whole = add_counts(all, nodes, &count);
    Facts facts = gather(parts, count, seen_, repair_due_since_, damaged_);
    if (!why_not_whole.empty()) facts.why_not_whole = why_not_whole;
    if (volumes.has_surveyed()) facts.volumes = std::move(all);
    facts.doubted_chunks += facts.of_volumes("doubted");
    if (const uint64_t few = facts.of_volumes("short"); few > 0) {
        if (facts.repair.left == 0) facts.repair.state = "running";
        facts.repair.left += few;
    }
    return facts;
}

void Office::counted(const ChunkCount& count) {
    const Nanos now = leader.loop.now();
    if (count.all_short() == count.awaited) repair_due_since_ = now;
    if (count.all_short() == 0 && now - leader.pace.tally({}).moved > kMinute)
        leader.pace.forget({});
    Report report{gather_with_volumes(count), {}};
    find_stuck_moves(report.facts);
    report.facts.newer = gather_newer(review, leader.state);
    if (const Review::Unknown unknown = review.unknown(); review.is_done()) {
        report.facts.unknown_copies = unknown.copies;
        report.facts.unknown_bytes = unknown.bytes;
    }
    report.facts.writers = writers_.facts();
    report.facts.writers.incomplete = incomplete_.facts();
    rollbacks.add_trouble(&report.facts.snapshots);
    schedules.add_trouble(&report.facts.snapshots);
    report.problems = diagnose(report.facts);
    // Group 0 tells of nodes, and of the metads of every volume.
    std::erase_if(report.problems, [this](const Problem& one) {
        return here.group() != 0 && (parse_node_name(one.about) || one.kind->code == "LINK_BROKEN");
    });
    follow(report.problems);
    last_ = report;
    for (const auto& then : std::exchange(waiting_, {})) then(report);
}

// Gives each problem its age and its mute, and tells when one begins and is over.
void Office::follow(std::vector<Problem>& problems) {
    const Nanos now = leader.loop.now();
    std::map<Name, Known> before = std::exchange(known_, {});
    if (now - leader.since > kInherits) here.problems_since.clear();
    for (Problem& one : problems) {
        const Name name{one.kind->code, one.about};
        const auto old = before.extract(name);
        Known& known = known_[name] = old ? old.mapped() : Known{now - one.age};
        const std::string key = fmt::format("{} {}", name.first, name.second);
        known.since = here.problems_since.try_emplace(key, known.since).first->second;
        one.age = now - known.since;
        for (NodeId node : {NodeId{}, parse_node_name(one.about)}) {
            if (const auto* mute = leader.directive(Directive::mute, node, name.first))
                one.muted_until = mute->until;
        }
        if (one.age < one.told_after || std::exchange(known.told, true)) continue;
        constexpr LogLevel kLevels[] = {LogLevel::info, LogLevel::warn, LogLevel::error};
        here.note(
            kLevels[static_cast<size_t>(one.kind->severity)], name.first, one.about, one.title);
    }
    for (const auto& [name, known] : before) {
        if (!known.told) continue;
        here.note(LogLevel::info,
                  name.first,
                  name.second,
                  fmt::format("over{}{} after {}",
                              name.second.empty() ? "" : " for ",
                              name.second,
                              time_text(now - known.since)));
    }
    std::erase_if(problems, [](const Problem& one) { return one.age < one.told_after; });
}

std::vector<Daemon> Office::daemons() const {
    std::vector<Daemon> all;
    for (const auto& member : leader.consensus.status().members) {
        if (answers(member) || member.only_sends)
            all.push_back({metad_name(member.node), member.address, true});
    }
    for (const NodeRow& row : leader.node_rows()) {
        if (leader.nodes.usable(row.id)) all.push_back({chunkd_name(row.id), row.address});
    }
    return all;
}

// Figures that only people want are asked for, so that heartbeats stay small.
void Office::survey() {
    const Nanos now = leader.loop.now();
    for (const Daemon& daemon : daemons()) {
        const auto [asked, first] = asked_at_.try_emplace(daemon.name, now);
        if (!first && now - asked->second < kSurveyEvery) continue;
        asked->second = now;
        auto answered =
            [this, name = daemon.name, sent = leader.loop.wall_now()](const ApiAnswer& answer) {
                Seen& seen = seen_[name];
                seen.fresh = answer.json["id"].text() == name;
                seen.unanswered = answer.error_code() == "unreachable" ? seen.unanswered + 1 : 0;
                seen.refuses_key = answer.status == 403 && leader.settings.keys &&
                                   leader.settings.keys->current().generation > 1;
                if (!seen.fresh) return;
                seen.status = answer.json;
                const uint64_t ms =
                    std::min<uint64_t>(answer.json["clock_ms"].number(), INT64_MAX / kMillisecond);
                const Nanos clock = static_cast<Nanos>(ms) * kMillisecond;
                seen.clock_ahead =
                    clock - std::clamp(clock, sent, std::max(sent, leader.loop.wall_now()));
            };
        here.asker.ask(daemon.address, {"GET", "/status"}, kRpcTimeout, leader.guarded(answered));
    }
    for (auto& [name, seen] : seen_) {
        if (now - asked_at_[name] < kSurveyEvery) continue;
        seen.fresh = false;
        seen.unanswered = 0;
    }
}

void Office::direct(const DirectiveRow& row,
                    bool withdraw,
                    const ApiDone& done,
                    std::function<void()> then) {
    leader.direct(
        row,
        [done, then = std::move(then)](const Status& status) {
            status.is_ok() ? then() : done(api_error(status));
        },
        withdraw);
}

}  // namespace lumeofs::metad
