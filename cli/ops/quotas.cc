// SPDX-License-Identifier: Apache-2.0
// Quotas of directories, users and groups, and the usage report.
// The cluster knows only IDs; names are those of the host that runs the command.
#include <algorithm>

#include "cli/ops/ops.h"
#include "cli/owners.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

constexpr std::string_view kLimitColumns =
    " BYTES=used_bytes SOFT=soft_bytes HARD=limit_bytes INODES=used_inodes SOFT=soft_inodes "
    "HARD=limit_inodes STATE=state";

std::string directory_quotas_text(const Json& items) {
    return table_text(items, std::string("PATH=path").append(kLimitColumns));
}

std::string owner_quotas_text(const Json& items) {
    return table_text(items, std::string("KIND=kind ID=id NAME=name").append(kLimitColumns));
}

Json with_owner_name(Json quota) {
    if (quota["id"].is_null()) return quota.set("name", "(default)");
    const auto id = static_cast<uint32_t>(quota["id"].number());
    return quota.set("name", Json::unless_empty(owner_name(id, quota["kind"].text() == "user")));
}

std::vector<Json> with_owner_names(const Json& items) {
    std::vector<Json> named = items.items();
    std::ranges::transform(named, named.begin(), with_owner_name);
    return named;
}

bool names_an_owner(const Call& call) {
    return !call["user"].is_null() || !call["group"].is_null() || call["default_user"].flag() ||
           call["default_group"].flag();
}

// A path only selects the volume, as the mount point does for setquota(8).
Result<ApiRequest> about_owners(const Call& call, std::string_view route) {
    if (!call["remote"].is_null() && call["remote"].text() != "/") {
        return Status(Errc::inval,
                      format("users and groups are counted in the whole volume, not in '{}': give "
                             "its root, or no path",
                             call["remote"].text()));
    }
    ApiRequest request = call.request(route);
    for (const bool is_user : {true, false}) {
        const Json given = call[is_user ? "user" : "group"];
        if (call[is_user ? "default_user" : "default_group"].flag()) {
            if (!given.is_null()) return Status(Errc::inval, "give either one user or one group");
            request.arguments.set(is_user ? "uid" : "gid", "default");
        }
        if (given.is_null()) continue;
        LFS_ASSIGN(const uint64_t id, owner_id_of(given.text(), is_user));
        request.arguments.set(is_user ? "uid" : "gid", id);
    }
    return request;
}

// Waits until the usage of all owners is known. The count goes on if this command is interrupted.
ApiAnswer await_owner_count(Call& call) {
    for (bool told = false;; look_again_later(kSecond / 4)) {
        ApiAnswer answer = call.admin().ask_leader({"GET", "/owner-quotas", {{"limit", 1}}});
        if (answer.json["accounting"].text() == "off")
            answer = call.ask("POST /owner-quotas/count");
        if (!answer.is_ok() || answer.json["accounting"].text() == "on") return answer;
        if (!std::exchange(told, true))
            fmt::print(stderr, "counting the files of each user and group; this happens once\n");
    }
}

int change_quota(Call& call, const std::string& method, const Json& limits) {
    const bool of_owner = names_an_owner(call);
    if (!of_owner && call["remote"].is_null())
        return call.complain(api_error(Status(
            Errc::inval, "give a directory, --user, --group, --default-user or --default-group")));
    Result<ApiRequest> request = of_owner ? about_owners(call, method + " /owner-quotas")
                                          : Result<ApiRequest>(call.request(method + " /quotas"));
    if (!request) return call.complain(api_error(request.status()));
    if (!of_owner) request->arguments.set("path", call["remote"]);
    for (const std::string& key : limits.keys()) {
        if (!limits[key].is_null()) request->arguments.set(key, limits[key]);
    }
    ApiAnswer answer = call.ask(*request);
    if (answer.json["state"].text() == "counting" && method == "PUT") {
        answer = await_owner_count(call);
        if (answer.is_ok()) answer = call.ask(about_owners(call, "GET /owner-quotas").value());
        if (answer.is_ok()) answer.json = answer.json["items"].items().at(0);
    }
    if (of_owner && answer.is_ok()) answer.json = with_owner_name(answer.json);
    return call.tell(answer, [of_owner](const Json& quota) {
        const std::vector<Json> one(1, quota);
        return of_owner ? owner_quotas_text(one) : directory_quotas_text(one);
    });
}

}  // namespace

int list_quotas(Call& call) {
    ApiRequest request = call.request("GET /quotas");
    if (!call["remote"].is_null()) request.arguments.set("path", call["remote"]);
    ApiAnswer answer = call.ask(request);
    if (!answer.is_ok()) return call.complain(answer);
    request.path = "/owner-quotas";
    request.arguments.set("limited", true);
    const ApiAnswer owners =
        call.through_mount ? api_list(answer.json["owners"].items()) : call.ask(request);
    if (!owners.is_ok()) return call.complain(owners);
    answer.json.set("owners", with_owner_names(owners.json["items"]));
    return call.tell(answer, [](const Json& all) {
        if (all["owners"].items().empty()) return directory_quotas_text(all["items"]);
        return (all["items"].items().empty() ? "" : directory_quotas_text(all["items"]) + "\n") +
               owner_quotas_text(all["owners"]);
    });
}

int set_quota(Call& call) {
    return change_quota(call,
                        "PUT",
                        {{"limit_bytes", call["bytes"]},
                         {"limit_inodes", call["inodes"]},
                         {"grace", call["grace"]}});
}

int remove_quota(Call& call) { return change_quota(call, "DELETE", Json::object()); }

int report_usage(Call& call) {
    const Result<ApiRequest> request = about_owners(call, "GET /owner-quotas");
    if (!request) return call.complain(api_error(request.status()));
    ApiAnswer answer = await_owner_count(call);
    if (answer.is_ok()) answer = call.ask(*request);
    if (!answer.is_ok()) return call.complain(answer);
    std::vector<Json> items = with_owner_names(answer.json["items"]);
    std::ranges::stable_sort(items, std::greater<>(), [](const Json& one) {
        return std::pair(one["kind"].text() == "user", one["used_bytes"].number());
    });
    answer.json.set("items", items);
    return call.tell(answer, [](const Json& all) { return owner_quotas_text(all["items"]); });
}

}  // namespace lumeofs::cli
