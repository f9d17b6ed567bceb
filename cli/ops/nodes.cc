// SPDX-License-Identifier: Apache-2.0
// The life of a node.
#include "cli/ops/ops.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

std::string may_stop_text(const Json& node) {
    if (node["safe_to_stop"].flag()) return node["id"].text() + " may be stopped now\n";
    return format("do not stop {} now: {}\n", node["id"].text(), node["stop_reason"].text());
}

}  // namespace

std::vector<std::string> addresses_of(const Json& nodes) {
    std::vector<std::string> addresses;
    for (const Json& node : nodes.items()) addresses.push_back(node["address"].text());
    return addresses;
}

int list_nodes(Call& call) {
    return call.tell("GET /nodes", [](const Json& list) {
        std::vector<Json> nodes = list["items"].items();
        std::string note;
        for (Json& node : nodes) {
            if (node["note"].is_null()) continue;
            note = format("\n{}\n", printable(node["note"].text()));
            node.set("state", "unknown");
            for (const char* key : {"chunks", "used_bytes", "free_bytes"}) node.set(key, Json());
        }
        return table_text(nodes,
                          "NODE=id ADDRESS=address HTTP=http_address ZONE=zone STATE=state "
                          "CHUNKS=chunks USED=used_bytes FREE=free_bytes MAY-STOP=safe_to_stop") +
               note;
    });
}

int show_node(Call& call) {
    return call.tell("GET /nodes/*", [](const Json& node) {
        std::string text = record_text(node);
        if (!node["migration"].is_null()) text += task_text(node["migration"]) + "\n";
        if (node["disks"].is_null()) return text;
        std::vector<Json> disks = node["disks"].items();
        for (Json& disk : disks) {
            if (disk["slow"].flag() && !disk["failed"].flag()) disk.set("state", "slow");
        }
        return text + "\n" +
               table_text(disks,
                          "DISK=path STATE=state CHUNKS=chunks FREE=free_bytes TOTAL=total_bytes");
    });
}

int can_stop(Call& call) {
    const ApiAnswer node = call.ask("GET /nodes/*");
    return call.tell(node, may_stop_text, node.json["safe_to_stop"].flag());
}

int set_maintenance(Call& call) {
    return call.tell(
        call["end"].flag() ? "DELETE /nodes/*/maintenance" : "POST /nodes/*/maintenance hours",
        [ends = call["end"].flag()](const Json& node) {
            const std::string name = node["id"].text(), until = node["until_at"].text();
            if (ends && node["state"].text() == "maintenance")
                return format("the maintenance of {} ends as soon as it responds\n", name);
            if (until.empty()) return format("{} has the state {}\n", name, node["state"].text());
            return format("{} is in maintenance until {}\n{}", name, until, may_stop_text(node)) +
                   (node["safe_to_stop"].flag()
                        ? "afterwards: lumeofs node maintenance " + name + " --end\n"
                        : "check again: lumeofs node can-stop " + name + "\n");
        });
}

int decommission(Call& call) {
    const bool stops = call["stop"].flag();
    const ApiAnswer last =
        call.follow(call.ask(stops ? "DELETE /nodes/*/decommission" : "POST /nodes/*/decommission"),
                    [&call] { return call.ask("GET /nodes/*/decommission-status"); });
    const std::string name = last.json["id"].text(), state = last.json["state"].text();
    const auto show = [&](const Json& task) {
        if (state == "idle") return name + " is not being drained\n";
        if (state == "done") return format("{0} is empty\nnext: lumeofs node remove {0}\n", name);
        return format(
            "{}\nto watch progress: lumeofs node decommission {} --wait\n", task_text(task), name);
    };
    return call.tell(last, show, stops || state != "idle");
}

ApiAnswer ask_while_busy(Call& call, const ApiRequest& request) {
    const Nanos deadline = time_now() + kMinute;
    ApiAnswer answer = call.ask(request);
    if (answer.error_code() == "busy")
        fmt::print(stderr, "waiting: {}\n", printable(answer.error_text()));
    while (answer.error_code() == "busy" && time_now() < deadline) {
        look_again_later(kSecond / 2);
        answer = call.ask(request);
    }
    return answer;
}

// The leader is busy while it counts the server's chunks.
int remove_node(Call& call) {
    return call.tell(ask_while_busy(call, call.request("DELETE /nodes/* lost chunks")),
                     message_text);
}

int readmit_node(Call& call) { return call.tell("POST /nodes/*/readmit", message_text); }

}  // namespace lumeofs::cli
