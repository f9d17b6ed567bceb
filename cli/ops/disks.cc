// SPDX-License-Identifier: Apache-2.0
// The disks of a chunk server.
#include <unistd.h>

#include "cli/host.h"
#include "cli/ops/ops.h"

namespace lumeofs::cli {
namespace {

constexpr std::string_view kDiskColumns =
    "DISK=path STATE=state CHUNKS=chunks USED=used_bytes FREE=free_bytes TOTAL=total_bytes "
    "CLASS=class ENCRYPTION=encryption";

std::vector<Json> disk_rows(const Json& server) {
    std::vector<Json> disks = server["disks"].items();
    for (Json& disk : disks) {
        disk.set("node", server["id"]);
        if (disk["slow"].flag() && disk["state"].text() == "ok") disk.set("state", "slow");
    }
    return disks;
}

// Errors and moves, each line behind `prefix`.
std::string disk_notes(const Json& server, const std::string& prefix) {
    std::string text;
    for (const Json& disk : server["disks"].items()) {
        if (!disk["error"].is_null())
            text += prefix + printable(disk["path"].text() + ": " + disk["error"].text()) + "\n";
    }
    if (server["state"].text() != "idle") text += prefix + task_text(server) + "\n";
    return text;
}

int tell_disks(Call& call, const ApiAnswer& first) {
    const auto show = [](const Json& server) {
        std::string text = table_text(disk_rows(server), kDiskColumns) + disk_notes(server, "");
        if (server["state"].text() == "running")
            text += format("to watch progress: lumeofs disk list {} --wait\n", server["id"].text());
        return text;
    };
    return call.tell(call.follow(first, [&call] { return call.ask("GET /nodes/*/disks"); }), show);
}

ApiRequest disk_request(const Call& call, std::string_view route) {
    ApiRequest request = call.request(route);
    request.arguments.set("path", call["disk"]);
    return request;
}

// A new file system belongs to root, so the daemon cannot create its directory there. This can, on
// the same host. The answer chooses only among directories that the user has named.
bool make_disk_directory(Call& call, const ApiAnswer& refusal) {
    const std::string dir = refusal.json["directory"].text();
    std::string typed = (call["with"].is_null() ? call["disk"] : call["with"]).text();
    while (typed.ends_with('/')) typed.pop_back();
    const bool is_named = dir == typed || dir == typed + "/lumeofs" || dir + "/store" == typed;
    if (dir.empty() || !is_named || geteuid() != 0) return false;
    const std::string host = call.ask("GET /nodes/*").json["host"].text();
    const std::string parent = dir.substr(0, dir.rfind('/') + 1);
    return !host.empty() && check_can_listen(host, 0).is_ok() &&
           access(parent.c_str(), F_OK) == 0 && make_daemons_directory(dir, 0700).is_ok();
}

int open_disk(Call& call, std::string_view route) {
    const ApiRequest request = disk_request(call, route);
    const ApiAnswer answer = call.ask(request);
    return tell_disks(call, make_disk_directory(call, answer) ? call.ask(request) : answer);
}

int list_all_disks(Call& call) {
    const ApiAnswer nodes = call.ask({"GET", "/nodes", {{"role", "chunkd"}}});
    if (!nodes.is_ok()) return call.complain(nodes);
    std::vector<Json> servers, rows;
    std::string notes;
    bool is_good = true;
    for (const Json& node : nodes.json["items"].items()) {
        const std::string name = node["id"].text();
        const auto ask = [&] { return call.ask(ApiRequest{"GET", "/nodes/" + name + "/disks"}); };
        ApiAnswer server = node["running"].flag()
                               ? call.follow(ask(), ask)
                               : api_error(503, "unavailable", name + " is not running");
        is_good = is_good && server.is_ok() && server.json["state"].text() != "stuck";
        servers.push_back(server.json.set("id", name));
        for (const Json& row : disk_rows(server.json)) rows.push_back(row);
        notes += server.is_ok() ? disk_notes(server.json, name + ": ")
                                : printable(server.error_text()) + "\n";
    }
    const auto show = [&](const Json&) {
        return table_text(rows, "NODE=node " + std::string(kDiskColumns)) + notes;
    };
    return call.tell(api_list(servers), show, is_good);
}

}  // namespace

int list_disks(Call& call) {
    if (call["node"].is_null()) return list_all_disks(call);
    return tell_disks(call, call.ask("GET /nodes/*/disks"));
}

int add_disk(Call& call) { return open_disk(call, "POST /nodes/*/disks anyway class"); }
int replace_disk(Call& call) { return open_disk(call, "POST /nodes/*/disks/replace with anyway"); }

int remove_disk(Call& call) {
    return tell_disks(call, call.ask(disk_request(call, "DELETE /nodes/*/disks lost anyway")));
}

int set_disk_class(Call& call) {
    return tell_disks(call, call.ask(disk_request(call, "POST /nodes/*/disks/class class")));
}

int drain_disk(Call& call) {
    const char* route =
        call["stop"].flag() ? "DELETE /nodes/*/disks/drain" : "POST /nodes/*/disks/drain";
    return tell_disks(call, call.ask(disk_request(call, route)));
}

int balance_disks(Call& call) {
    const char* route =
        call["stop"].flag() ? "DELETE /nodes/*/disks/balance" : "POST /nodes/*/disks/balance";
    return tell_disks(call, call.ask(route));
}

}  // namespace lumeofs::cli
