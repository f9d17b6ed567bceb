// SPDX-License-Identifier: Apache-2.0
// Work on the whole cluster: repair, rebalance, garbage, and shortening the logs.
#include "metad/namespace/records/upkeep.h"
#include "common/base/words.h"
#include "metad/admin/health/daemon_replies.h"
#include "metad/admin/health/gather.h"
#include "metad/admin/routes.h"
#include "metad/chunks/repair/mover.h"
#include "metad/chunks/repair/shard_keeper.h"

namespace lumeofs::metad {
namespace {

constexpr const char* kSpeeds[] = {"normal", "slow", "fast"};  // by the number of their Speed
constexpr uint32_t kOrphansCounted = 1'000;

Json garbage_json(Office& at, const std::vector<ApiAnswer>& answers) {
    Progress task{"gc"};
    task.left = at.leader.state.totals().garbage;  // not in a trash yet
    uint64_t copies = task.left, bytes = 0, bad = 0, hours = 0, silent = 0;
    std::string oldest;
    for (const ApiAnswer& answer : answers) {
        const auto node = parse_garbage(answer);
        if (!node) {
            ++silent;
            continue;
        }
        task.done += node->done;
        task.left += node->left;
        copies += node->copies_waiting;
        bytes += node->bytes_waiting;
        bad += node->quarantined_bytes;
        hours = std::max(hours, node->delay_hours);
        const std::string& since = node->oldest_at;
        if (!since.empty() && (oldest.empty() || since < oldest)) oldest = since;
    }
    task.state = task.left > 0 ? "running" : task.done > 0 ? "done" : "idle";
    if (silent > 0) task.why = count_text(silent, "chunk server") + " did not respond";
    return task.json().merge({{"copies_waiting", copies},
                              {"bytes_waiting", bytes},
                              {"oldest_at", Json::unless_empty(oldest)},
                              {"delay_hours", hours},
                              {"quarantined_bytes", bad},
                              {"orphans", at.leader.state.orphans({}, kOrphansCounted).size()}});
}

void optimize_next(Office& at, std::vector<Daemon> left) {
    Progress& task = at.optimizing;
    task.left = left.size();
    task.state = left.empty() ? "done" : "running";
    if (left.empty()) return;
    const Daemon daemon = left.back();
    left.pop_back();
    const ApiRequest order{"POST", daemon.is_metad ? "/raft/compact" : "/wal/cleanup"};
    at.here.asker.ask(daemon.address,
                      order,
                      order.patience(),
                      at.leader.guarded([=, &at, &task](const ApiAnswer& answer) {
                          task.done += answer.is_ok() ? 1 : 0;
                          if (!answer.is_ok()) task.why = daemon.name + ": " + answer.error_text();
                          optimize_next(at, left);
                      }));
}

struct ShardRepairs {
    uint64_t possible = 0, impossible = 0;  // chunks
};

// The census has counted the chunks with a holder that is offline, whatever else they lack.
ShardRepairs count_shard_repairs(const Office& at, const ChunkCount& count) {
    ShardRepairs repairs{count.coded_short, count.coded_missing};
    const ShardKeeper& shards = at.parts.shards;
    const auto is_online = [&at](NodeId node) {
        return at.leader.chunkds.state_of(node) == wire::NodeState::online;
    };
    for (const ChunkId id : shards.doubted_or_lost()) {
        const bool is_lost = shards.lost().contains(id);
        const auto stripe = count.on_offline_nodes > 0 ? at.leader.state.stripe(id) : std::nullopt;
        if (!stripe || std::ranges::all_of(stripe->nodes, is_online)) {
            ++(is_lost ? repairs.impossible : repairs.possible);
        } else if (is_lost && repairs.possible > 0 &&
                   std::ranges::count_if(stripe->nodes, is_online) >= stripe->k) {
            --repairs.possible;
            ++repairs.impossible;
        }
    }
    return repairs;
}

// `silent`: a chunkd with shards that may have died, and is not counted as away yet.
ApiAnswer shards_answer(const Office& at, const Facts& facts, bool any_coded, NodeId silent) {
    const auto [can, cannot] = count_shard_repairs(at, facts.count);
    Progress task = facts.repair;
    if (can > 0 || !facts.count.whole) {
        if (task.state == "idle" || task.state == "done") task.state = "running";
    } else if (silent) {
        task = {
            "repair", "running", chunkd_name(silent) + " has just stopped responding: try again"};
    } else if (cannot > 0) {
        task = {"repair", "stuck", "too few good shards are online"};
    } else {
        task = {"repair", "done", any_coded ? "no shard is missing" : "no chunk is erasure coded"};
    }
    return {task.state == "done" ? 200 : 202,
            task.json().merge({{"rebuildable", can}, {"not_rebuildable", cannot}})};
}

// The status shows a dead chunkd before its lease expires, and only then can the repair count it.
void report_once_counted(Office& at, const std::function<void(const Report&)>& then) {
    at.health.report([=, &at](const Report& report) {
        if (std::ranges::none_of(report.facts.chunkds, &ChunkdFacts::missing)) return then(report);
        at.leader.loop.after(kBeat / 4,
                             at.leader.guarded([=, &at] { report_once_counted(at, then); }));
    });
}

}  // namespace

void recovery_status(Office& at, const ApiRequest& request, const ApiDone& done) {
    at.health.report([=, &at](const Report& report) {
        const ChunkCount& count = report.facts.count;
        std::vector<Json> by_copies, blocked;
        for (const auto& [copies, chunks] : count.by_copies)
            by_copies.push_back({{"copies", copies}, {"chunks", chunks}});
        for (const auto& [why, chunks] : blocked_repairs(count))
            blocked.push_back({{"why", why}, {"chunks", chunks}});
        const uint8_t speed = record::RepairSpeed::load(at.leader.records()).speed;
        done({request.is_order() ? 202 : 200,
              report.facts.repair.json().merge(
                  {{"one_copy_left", count.with_fewer_than(2) - count.with_fewer_than(1)},
                   {"by_copies", by_copies},
                   {"blocked", blocked},
                   {"speed", kSpeeds[speed % std::size(kSpeeds)]}})});
    });
}

// Nobody who is away is waited for any longer, but for a maintenance that was asked for.
void start_recovery(Office& at, const ApiRequest& request, const ApiDone& done) {
    report_once_counted(at, [=, &at](const Report& report) {
        for (const ChunkdFacts& node : report.facts.chunkds) {
            if (!node.online() || node.late) at.leader.chunkds.nodes.at(node.id).given_up = true;
        }
        recovery_status(at, request, done);
    });
}

// As start_recovery, for the chunkds that hold shards. Their plain copies are made anew, too.
void rebuild_shards(Office& at, const ApiRequest&, const ApiDone& done) {
    report_once_counted(at, [=, &at](const Report& before) {
        bool any_coded = false;
        NodeId silent;
        for (const ChunkdFacts& node : before.facts.chunkds) {
            const bool may_be_away = !node.online() || node.late;
            if (any_coded && !may_be_away) continue;
            if (at.leader.state.stripes_of_node(node.id, {}, 1).empty()) continue;
            any_coded = true;
            if (may_be_away) at.leader.chunkds.nodes.at(node.id).given_up = true;
            if (node.late) silent = node.id;
        }
        at.health.report([=, &at](const Report& report) {
            done(shards_answer(at, report.facts, any_coded, silent));
        });
    });
}

void set_speed(Office& at, const ApiRequest& request, const ApiDone& done) {
    const auto* speed =
        std::find(std::begin(kSpeeds), std::end(kSpeeds), request.arguments["speed"].text());
    if (speed == std::end(kSpeeds))
        return done(api_error(400, "bad_request", "speed must be slow, normal or fast"));
    at.leader.propose(record::RepairSpeed{static_cast<uint8_t>(speed - kSpeeds)}.save(),
                      on_success(done, [=, &at] { recovery_status(at, request, done); }));
}

void rebalance_status(Office& at, const ApiRequest& request, const ApiDone& done) {
    at.health.report([=, &at](const Report& report) {
        // By the rebalance's own count if there is one: moved copies keep their space for a day.
        Loads loads = at.parts.mover.balancer().loads();
        if (loads.nodes().empty() || report.facts.rebalance.state == "idle") {
            loads = {};
            for (const ChunkdFacts& node : report.facts.chunkds) {
                if (node.online()) loads.add_node(node.id, node.zone, node.total_bytes);
                loads.add_copy(node.id, node.used_bytes);
            }
        }
        const auto [least, most] = loads.least_and_most_used();
        done({request.is_order() ? 202 : 200,
              report.facts.rebalance.json().merge(
                  {{"most_percent", most * 100}, {"least_percent", least * 100}})});
    });
}

void start_rebalance(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (at.parts.mover.balancer().is_wanted()) return rebalance_status(at, request, done);
    at.leader.chunkds.pace.forget({Purpose::rebalance});
    at.leader.propose(record::Rebalance().save(),
                      on_success(done, [=, &at] { rebalance_status(at, request, done); }));
}

void stop_rebalance(Office& at, const ApiRequest& request, const ApiDone& done) {
    at.leader.propose(record::Rebalance().erase(),
                      on_success(done, [=, &at] { rebalance_status(at, request, done); }));
}

// Deleted chunks wait in the trash of their chunkds: each gets the same question, or order.
void ask_about_garbage(Office& at, const ApiRequest& request, const ApiDone& done) {
    std::vector<std::string> addresses;
    for (const Daemon& daemon : at.health.daemons()) {
        if (!daemon.is_metad) addresses.push_back(daemon.address);
    }
    at.here.asker.ask_all(
        addresses,
        request,
        kRpcTimeout,
        at.leader.guarded([=, &at](const std::vector<ApiAnswer>& answers) {
            Json out = garbage_json(at, answers);
            if (request.arguments["now"].flag()) {
                out.set("message",
                        "deleted data is permanently erased, except deletions that have not "
                        "reached the chunk servers yet; see `lumeofs gc status`");
            }
            done({request.is_order() ? 202 : 200, out});
        }));
}

// One node after the other writes a checkpoint and cuts its log.
void optimize(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (request.is_order() && at.optimizing.state != "running") {
        at.optimizing = {.kind = "optimize", .started = at.leader.loop.wall_now()};
        optimize_next(at, at.health.daemons());
    }
    done({request.is_order() ? 202 : 200, at.optimizing.json()});
}

}  // namespace lumeofs::metad
