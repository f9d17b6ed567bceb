// SPDX-License-Identifier: Apache-2.0
#include "http/open_routes.h"

#include <algorithm>
#include <span>

namespace lumeofs::http {
namespace {

// clang-format off
constexpr std::string_view kOpenRoutes[] = {
    "/cluster/health", "/health", "/metrics", "/nodes", "/openapi.json", "/prometheus/targets",
    "/raft/leader", "/raft/status", "/routes", "/stats", "/stats/series"};
// Without `volume`, which would confirm a guessed name.
constexpr std::string_view kOpenArguments[] = {
    "after", "limit", "node", "own", "redirect", "role", "span", "state", "strict"};
constexpr std::string_view kOpenLabels[] = {
    "class", "code", "datanode", "dir", "disk", "kind", "muted", "node_id", "op", "release",
    "result", "severity", "state", "target"};
constexpr std::string_view kOpenProblemFields[] = {
    "age_seconds", "code", "count", "muted_until_at", "severity", "since_at"};
constexpr std::string_view kOpenNodeFields[] = {
    "address", "chunks", "free_bytes", "host", "http_address", "id", "io_latency_ms",
    "last_heard_ms", "number", "read_mbps", "release", "role", "running", "safe_to_stop", "state",
    "total_bytes", "used_bytes", "used_percent", "write_mbps"};
// clang-format on

bool is_listed(std::string_view word, std::span<const std::string_view> list) {
    return std::ranges::count(list, word) != 0;
}

bool has_only(const Json& object, std::span<const std::string_view> keys) {
    return std::ranges::all_of(object.keys(),
                               [keys](const std::string& key) { return is_listed(key, keys); });
}

std::vector<Json> reduced_to(const Json& list, std::span<const std::string_view> fields) {
    std::vector<Json> items;
    for (const Json& item : list.items()) {
        Json& reduced = items.emplace_back(Json::object());
        for (const std::string& key : item.keys()) {
            if (is_listed(key, fields)) reduced.set(key, item[key]);
        }
    }
    return items;
}

}  // namespace

bool is_open_to_local_users(const ApiRequest& request) {
    return !request.is_order() && is_listed(request.path, kOpenRoutes) &&
           has_only(request.arguments, kOpenArguments);
}

Json open_part(const ApiRequest& request, Json answer) {
    if (!answer["error"].is_null()) return answer;
    if (request.path == "/cluster/health")
        answer.set("problems", reduced_to(answer["problems"], kOpenProblemFields));
    if (request.path == "/nodes") answer.set("items", reduced_to(answer["items"], kOpenNodeFields));
    if (request.path == "/metrics") {
        std::vector<Json> series = answer["items"].items();
        std::erase_if(series,
                      [](const Json& one) { return !has_only(one["labels"], kOpenLabels); });
        answer.set("items", series);
    }
    return answer;
}

ApiAnswer token_required() {
    return api_error(401,
                     "token_required",
                     "this request needs a token: add -H @<(echo \"Authorization: Bearer "
                     "$(lumeofs token)\") to curl");
}

}  // namespace lumeofs::http
