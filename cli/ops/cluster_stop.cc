// SPDX-License-Identifier: Apache-2.0
// `lumeofs cluster stop` and `start`. Both keep no state, so they can be interrupted and repeated.
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/base/quantities.h"

namespace lumeofs::cli {
namespace {

// Returns "" as soon as `awaited` does, or else its last result.
std::string await_cluster(Nanos timeout, const std::function<std::string()>& awaited) {
    const Nanos began = time_now();
    for (std::string told;; look_again_later(kSecond / 4)) {
        std::string now = awaited();
        if (now.empty() || time_now() - began >= timeout) return now;
        if (time_now() - began > 3 * kSecond && std::exchange(told, now) != now)
            fmt::print(stderr, "lumeofs: waiting for {}\n", printable(now));
    }
}

Result<Nanos> cluster_timeout(const Call& call) {
    if (call["timeout"].is_null()) return 5 * kMinute;
    LFS_ASSIGN(const uint64_t seconds, parse_duration_in(call["timeout"].text(), kSecond));
    return static_cast<Nanos>(std::min<uint64_t>(seconds, 365 * kDay / kSecond)) * kSecond;
}

int refuse_timeout(const Call& call, const Status& why) {
    return call.complain(api_error(400, "bad_request", format("--timeout: {}", why.text())));
}

ApiAnswer order_cluster_stop(Call& call, bool enable) {
    ApiRequest request = call.request("POST /cluster/stop");
    request.arguments.set("enable", enable);
    return call.ask(request);
}

}  // namespace

int stop_whole_cluster(Call& call) {
    const Result<Nanos> timeout = cluster_timeout(call);
    if (!timeout) return refuse_timeout(call, timeout.status());
    ApiAnswer stop = order_cluster_stop(call, true);
    if (!stop.is_ok()) return call.complain(stop);
    const std::string late = await_cluster(*timeout, [&] {
        stop = call.ask("GET /cluster/stop");
        std::string names = stop.is_ok() ? "" : "a leader";
        for (const Json& one : stop.json["waiting_for"].items())
            names += (names.empty() ? "" : ", ") + one.text();
        return names;
    });
    if (!late.empty()) {
        return call.complain(api_error(
            409,
            "conflict",
            "writes are paused, but some may not be durable: still waiting for " + late,
            "lumeofs status; repeat this command, or cancel it with: lumeofs cluster start"));
    }
    if (stop.json["state"].text() != "stopped")
        return call.complain(api_error(409, "conflict", "the cluster was started again meanwhile"));
    return call.tell(stop, [](const Json&) -> std::string {
        return "all writes are durable, and new ones wait: the hosts can be shut down\n"
               "when they are back, run: lumeofs cluster start\n";
    });
}

int start_whole_cluster(Call& call) {
    const Result<Nanos> timeout = cluster_timeout(call);
    if (!timeout) return refuse_timeout(call, timeout.status());
    ApiAnswer nodes;
    const std::string late = await_cluster(*timeout, [&] {
        nodes = call.ask("GET /nodes");
        std::string names = nodes.status == 503 && !call.is_cluster_guessed() ? "a leader" : "";
        for (const Json& node : nodes.json["items"].items()) {
            const bool is_up = node["running"].flag() || node["state"].text() == "online";
            if (!is_up && node["until_at"].is_null() && !call["anyway"].flag())
                names += (names.empty() ? "" : ", ") + node["id"].text();
        }
        return names;
    });
    if (!nodes.is_ok()) return call.complain(nodes);
    if (!late.empty()) {
        return call.complain(
            api_error(409,
                      "conflict",
                      "these servers are not running: " + late,
                      "start them, or continue without them: lumeofs cluster start --anyway"));
    }
    return call.tell(order_cluster_stop(call, false),
                     [](const Json&) { return "the cluster is running\n"; });
}

}  // namespace lumeofs::cli
