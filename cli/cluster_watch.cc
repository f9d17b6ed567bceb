// SPDX-License-Identifier: Apache-2.0
#include "cli/cluster_watch.h"

#include <unistd.h>

// Not <chrono>: it declares std::format, which makes this unit's calls of format() ambiguous.
#include <condition_variable>
#include <mutex>
#include <utility>

namespace lumeofs::cli {
namespace {

// "" if nothing is known against writes. A client key is not told the problems.
std::string write_obstacle(const ApiAnswer& status) {
    if (status.error_code() == "no_leader") return "it has no metadata leader";
    if (status.json["can_write"].is_null() || status.json["can_write"].flag()) return "";
    for (const Json& problem : status.json["problems"].items()) {
        if (problem["code"].text() == "CLUSTER_STOPPED")
            return "it is stopped until `lumeofs cluster start`";
        if (problem["severity"].text() == "critical") return problem["title"].text();
    }
    return "it is stopped, read-only or damaged; `lumeofs status` on a server says which";
}

void watch_writes(const std::stop_token& stop, AdminClient& cluster) {
    std::mutex mutex;
    std::condition_variable_any wakeup;
    std::unique_lock lock(mutex);
    std::string told;
    for (std::chrono::seconds pause(2);; pause = std::chrono::seconds(10)) {
        if (wakeup.wait_for(lock, stop, pause, [&stop] { return stop.stop_requested(); })) return;
        const std::string why = write_obstacle(cluster.ask_leader({"GET", "/cluster/status"}, 0));
        if (std::exchange(told, why) == why || why.empty() || stop.stop_requested()) continue;
        fmt::print(stderr,
                   "{}lumeofs: waiting for the cluster: {}\n",
                   isatty(STDERR_FILENO) == 1 ? "\r\033[K" : "",
                   printable(why));
    }
}

}  // namespace

ClusterWatch::ClusterWatch(Call& call) : thread_(watch_writes, std::ref(call.admin())) {}

}  // namespace lumeofs::cli
