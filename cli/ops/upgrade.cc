// SPDX-License-Identifier: Apache-2.0
// `lumeofs upgrade`: the daemons whose program was replaced start again, one after the other.
//
// The command keeps no state: the nodes say what they run and what is installed. So it may be
// interrupted and repeated, and it serves for the way back, too.
#include <set>

#include "cli/ops/ops.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kRollingUpgradeFrom = "0.4.0";
constexpr Nanos kPatienceForNode = 5 * kMinute;
constexpr Nanos kLookAtNodeEvery = 100 * kMillisecond;
constexpr Nanos kSayWhyAfter = 10 * kSecond;
constexpr Nanos kPatienceForHealth = 30 * kSecond;

// One node's turn. Each condition gives "" if it holds, and else what is awaited.
class Turn {
public:
    Turn(Call& call, const Json& node)
        : call_(call), node_(node), name_(node["id"].text()), address_(node["address"].text()) {}

    // "" or the trouble.
    std::string run() {
        for (const auto step : {&Turn::may_stop, &Turn::has_started_again, &Turn::has_caught_up}) {
            if (const std::string why = wait_for(step); !why.empty()) return name_ + ": " + why;
        }
        return "";
    }

private:
    std::string wait_for(std::string (Turn::*condition)()) {
        const Nanos began = time_now();
        for (bool told = false;; look_again_later(kLookAtNodeEvery)) {
            const std::string why = (this->*condition)();
            if (why.empty() || is_final_ || time_now() > deadline_) return why;
            if (time_now() - began > kSayWhyAfter && !std::exchange(told, true))
                fmt::print(stderr, "lumeofs: waiting for {}: {}\n", name_, why);
        }
    }

    bool is_metad() const { return node_["role"].text() == "metad"; }

    std::string may_stop() {
        const ApiAnswer cluster = call_.ask("GET /cluster/status");
        if (!cluster.is_ok()) return cluster.error_text();
        short_before_ = cluster.json["data"]["short"].number();
        const ApiAnswer now = call_.ask(ApiRequest{"GET", "/nodes/" + name_});
        if (!now.is_ok()) return now.error_text();
        if (now.json["safe_to_stop"].flag()) {
            if (cluster.json["raft"]["leader_id"].text() != name_) return "";
            const ApiAnswer handed = call_.ask("POST /raft/transfer-leadership");
            return handed.is_ok() ? "it has just transferred leadership" : handed.error_text();
        }
        if (call_["anyway"].flag()) return "";
        return now.json["stop_reason"].text() +
               " (--anyway restarts it regardless, and clients wait)";
    }

    std::string has_started_again() {
        const ApiAnswer now = call_.admin().ask(address_, {"GET", "/release"});
        if (now.is_ok() && now.json["start"].text() != node_["start"].text()) return "";
        if (now.is_ok()) {
            ApiRequest order = call_.request("POST /restart");
            order.arguments.set("start", node_["start"]);
            const ApiAnswer given = is_told_ ? ApiAnswer() : call_.admin().ask(address_, order);
            is_told_ = given.is_ok();
            is_final_ = given.status == 403 || given.status == 409;
            return given.is_ok() ? "it has not stopped" : given.error_text();
        }
        return format("it has not restarted: see its log on {}", host_of(address_));
    }

    // A metad has applied all that was committed when it came back. A chunkd has got the writes
    // that it missed.
    std::string has_caught_up() {
        const ApiAnswer health = call_.admin().ask(address_, {"GET", "/health"});
        if (!health.is_ok()) return "it is not ready: see its log on " + host_of(address_);
        if (is_metad()) {
            if (committed_ == 0)
                committed_ = call_.ask("GET /raft/status").json["commit_index"].number();
            const Json own = call_.admin().ask(address_, {"GET", "/raft/status"}).json;
            const bool is_there = committed_ != 0 && own["applied_index"].number() >= committed_;
            return is_there ? "" : "it is behind the leader";
        }
        const ApiAnswer cluster = call_.ask("GET /cluster/status");
        if (!cluster.is_ok()) return cluster.error_text();
        const uint64_t lacking = cluster.json["data"]["short"].number();
        return lacking <= short_before_
                   ? ""
                   : "replicas are missing for " + count_text(lacking, "chunk");
    }

    Call& call_;
    const Json node_;
    const std::string name_, address_;
    const Nanos deadline_ = time_now() + kPatienceForNode;
    uint64_t short_before_ = 0, committed_ = 0;
    bool is_told_ = false, is_final_ = false;
};

std::string format_text(const Json& cluster) {
    const uint64_t now = cluster["format"].number(), newest = cluster["newest_format"].number();
    const std::string has = format("the cluster has format {}", now);
    if (newest == now) return has + "\n";
    if (!cluster["hindrance"].is_null())
        return format("{}; format {} is pending: {}\n", has, newest, cluster["hindrance"].text());
    return format(
        "{}, so you can still go back. It moves to format {} in {}, or when you run: lumeofs "
        "upgrade finish\n",
        has,
        newest,
        time_text(static_cast<Nanos>(cluster["rises_in_seconds"].number()) * kSecond));
}

std::string other_clients_text(const Json& cluster) {
    std::string text;
    if (const size_t count = cluster["other_clients"].items().size(); count > 0) {
        text =
            format("\n{} on another release than the leader; run `lumeofs upgrade mount` there:\n",
                   count_text(count, "client")) +
            table_text(cluster["other_clients"],
                       "CLIENT=host MOUNT=mount VOLUME=volume RUNS=release SESSION=id");
    }
    for (const Json& volume : cluster["silent_volumes"].items())
        text +=
            format("the clients of volume {} are unknown: it does not respond\n", volume.text());
    return text;
}

// By order: one that was merely stopped has that state, too.
bool is_in_maintenance(Call& call, const Json& node) {
    const ApiAnswer now = call.ask(ApiRequest{"GET", "/nodes/" + node["id"].text()});
    return !now.json["until_at"].is_null() && !now.json["running"].flag();
}

// These two give "" unless the cluster cannot spare the node however long the command waits. The
// leader cannot be asked for that, since it still runs the old release.
std::string why_never_spare_chunkd(Call& call,
                                   const std::string& name,
                                   size_t running,
                                   uint64_t needed) {
    if (running == 1) return name + " is the only running chunk server";
    if (running <= needed) {
        return format("{} is one of only {} running chunk servers, and writing needs {}",
                      name,
                      running,
                      needed);
    }
    const std::string why =
        call.ask(ApiRequest{"GET", "/nodes/" + name}).json["stop_reason"].text();
    const size_t advice = why.find(": put the server into maintenance first");
    return advice == why.npos ? "" : format("{} is needed ({})", name, why.substr(0, advice));
}

std::string why_never_spare_metad(const std::string& name, const Json& members) {
    std::set<std::string> voters;
    for (const Json& member : members.items()) {
        if (member["role"].text() != "learner") voters.insert(member["id"].text());
    }
    if (voters.size() > 2 || !voters.contains(name)) return "";
    return name + (voters.size() == 1 ? " is the only voting metadata server"
                                      : " is one of only two voting metadata servers");
}

std::optional<ApiAnswer> refusal_of_outage(Call& call,
                                           const std::vector<Json>& due,
                                           const Json& nodes) {
    if (due.empty() || call["anyway"].flag()) return std::nullopt;
    const ApiAnswer group = call.ask("GET /raft/members");
    if (!group.is_ok()) return group;
    const auto running =
        static_cast<size_t>(std::ranges::count_if(nodes.items(), [](const Json& one) {
            return one["role"].text() == "chunkd" && one["trouble"].is_null();
        }));
    // Without an answer, the node's turn still checks whether it may stop.
    const uint64_t needed =
        call.ask("GET /cluster/config").json["min_write_replicas"]["value"].number();
    for (const Json& node : due) {
        const std::string name = node["id"].text();
        const std::string why = node["role"].text() == "chunkd"
                                    ? why_never_spare_chunkd(call, name, running, needed)
                                    : why_never_spare_metad(name, group.json["members"]);
        if (why.empty()) continue;
        return api_error(
            409,
            "conflict",
            "nothing was restarted: " + why + ", so applications would wait during its restart",
            call["all"].flag() ? "lumeofs upgrade --all --anyway" : "lumeofs upgrade --anyway");
    }
    return std::nullopt;
}

// The format cannot be raised while a restart is due, so `upgrade finish` alone is no remedy.
std::optional<ApiAnswer> refusal_of_format(const Json& cluster) {
    const uint64_t now = cluster["format"].number();
    for (const Json& node : cluster["nodes"].items()) {
        const uint64_t needed = node["installed"]["oldest_format"].number();
        if (now >= needed) continue;
        return api_error(
            409,
            "conflict",
            format("nothing was restarted: the cluster has format {}, but release {} on {} needs "
                   "format {} for a rolling upgrade",
                   now,
                   node["installed"]["release"].text(),
                   node["id"].text(),
                   needed),
            format("install release {} everywhere, and run `lumeofs upgrade` and `lumeofs upgrade "
                   "finish`; or stop all servers, and start them with the new release",
                   kRollingUpgradeFrom));
    }
    return std::nullopt;
}

// Those that make the cluster unhealthy, by code and subject.
std::set<std::string> problems_in(const Json& status) {
    std::set<std::string> found;
    for (const Json& one : status["problems"].items()) {
        if (one["severity"].text() != "info" && one["muted_until_at"].is_null())
            found.insert(one["code"].text() + " " + one["about"].text());
    }
    return found;
}

// The leader needs some seconds to see all effects of the last restart. Waits until it reports no
// problem that the upgrade has caused, or should have ended.
void await_health(Call& call, std::set<std::string> before, const std::vector<Json>& restarted) {
    for (const Json& node : restarted) before.erase("RESTART_NEEDED " + node["id"].text());
    for (const Nanos deadline = time_now() + kPatienceForHealth; time_now() < deadline;
         look_again_later(kLookAtNodeEvery)) {
        const ApiAnswer now = call.ask("GET /cluster/status");
        if (now.is_ok() && std::ranges::includes(before, problems_in(now.json))) return;
    }
    fmt::print(stderr, "lumeofs: the cluster has a new problem: see `lumeofs status`\n");
}

int stop_upgrade(Call& call, const std::string& why) {
    return call.complain(
        api_error(409,
                  "conflict",
                  "no further node will be restarted. " + why,
                  "lumeofs upgrade status; fix the problem and repeat this command"));
}

}  // namespace

int show_upgrade(Call& call) {
    return call.tell("GET /upgrade", [](const Json& cluster) {
        std::vector<Json> nodes = cluster["nodes"].items();
        for (Json& node : nodes) {
            if (node["release"].is_null()) continue;
            node.set("formats", node["oldest_format"].text() + "-" + node["newest_format"].text());
        }
        const auto is_due = [](const Json& node) { return node["restart_needed"].flag(); };
        return table_text(nodes,
                          "NODE=id RUNS=release FORMATS=formats INSTALLED=installed.release "
                          "RESTART=restart_needed TROUBLE=trouble") +
               "\n" + format_text(cluster) +
               (std::ranges::any_of(nodes, is_due) ? "next: lumeofs upgrade\n" : "") +
               other_clients_text(cluster);
    });
}

int finish_upgrade(Call& call) { return call.tell("POST /upgrade/finish", message_text); }

int upgrade(Call& call) {
    const ApiAnswer before = call.ask("GET /upgrade");
    if (!before.is_ok()) return call.complain(before);
    if (const auto refusal = refusal_of_format(before.json)) return call.complain(*refusal);
    std::vector<Json> due;
    for (const Json& node : before.json["nodes"].items()) {
        if (node["trouble"].is_null()) {
            if (node["restart_needed"].flag() || call["all"].flag()) due.push_back(node);
        } else if (!is_in_maintenance(call, node)) {
            return stop_upgrade(call, node["id"].text() + ": " + node["trouble"].text());
        }
    }
    std::ranges::stable_sort(due, {}, [leader = before.json["leader_id"].text()](const Json& node) {
        return std::pair(node["role"].text() != "metad", node["id"].text() == leader);
    });
    if (const auto refusal = refusal_of_outage(call, due, before.json["nodes"]))
        return call.complain(*refusal);
    const std::set<std::string> problems = problems_in(call.ask("GET /cluster/status").json);
    for (const Json& node : due) {
        const Nanos began = time_now();
        if (const std::string why = Turn(call, node).run(); !why.empty())
            return stop_upgrade(call, why);
        if (call.as_json()) continue;
        print(format("{} runs {}, and has caught up ({})\n",
                     node["id"].text(),
                     node["installed"]["release"].text(),
                     time_text(time_now() - began)));
    }
    if (!due.empty()) await_health(call, problems, due);
    return call.tell("GET /upgrade", [&due](const Json& cluster) {
        return (due.empty() ? "each node runs what is installed on it\n" : "") +
               format_text(cluster);
    });
}

}  // namespace lumeofs::cli
