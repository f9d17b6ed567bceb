// SPDX-License-Identifier: Apache-2.0
// The group of the metads.
#include "cli/ops/ops.h"

namespace lumeofs::cli {
namespace {

// Here a number is always a metad's.
std::string named_metad(const Call& call) {
    const std::string name = call["node"].text();
    return parse_number(name) ? "master-" + name : name;
}

}  // namespace

int show_raft(Call& call) {
    const std::vector<ApiAnswer> answers = call.ask_metads();
    if (std::ranges::none_of(answers, &ApiAnswer::is_ok))
        return call.tell("GET /raft/status", record_text);
    std::vector<Json> all;
    for (const ApiAnswer& answer : answers) {
        all.push_back(answer.json);
        if (!answer.is_ok()) all.back().set("trouble", "unreachable");
    }
    call.tell(api_list(all),
              as_table("METAD=node_id ADDRESS=address ROLE=role TERM=term LEADER=leader_id "
                       "COMMIT=commit_index APPLIED=applied_index LOG=log_bytes TROUBLE=trouble"));
    return std::ranges::all_of(answers, &ApiAnswer::is_ok) ? 0 : kExitTrouble;
}

int show_members(Call& call) {
    return call.tell("GET /raft/members", [](const Json& group) {
        std::string text =
            table_text(group["members"],
                       "METAD=id ADDRESS=address ROLE=role DISK=disk LAG=lag SILENT=last_heard_ms");
        for (const Json& member : group["members"].items()) {
            if (member["came_back_empty"].flag())
                text += format("{0} has a different disk now: lumeofs raft readmit {0}\n",
                               member["id"].text());
        }
        return text;
    });
}

int add_member(Call& call) {
    ApiRequest request = call.request("POST /raft/members");
    const bool by_address = call["node"].text().find(':') != std::string::npos;
    request.arguments = {{by_address ? "address" : "id", call["node"]},
                         {"role", call["learner"].flag() ? "learner" : "voter"}};
    return call.tell(call.ask(request), message_text);
}

int promote_member(Call& call) { return call.tell("POST /raft/members/*/promote", message_text); }
int remove_member(Call& call) { return call.tell("DELETE /raft/members/*", message_text); }
int readmit_member(Call& call) { return call.tell("POST /raft/members/*/readmit", message_text); }

int transfer_leadership(Call& call) {
    ApiRequest request = call.request("POST /raft/transfer-leadership");
    request.arguments.set("to", call["node"]);
    return call.tell(call.ask(request),
                     [](const Json& now) { return now["leader_id"].text() + " is the leader\n"; });
}

int compact_log(Call& call) {
    const ApiRequest request = call.request("POST /raft/compact");
    return call.tell(
        call["node"].is_null() ? call.ask(request) : call.ask_node(named_metad(call), request),
        record_text);
}

int recover_group(Call& call) {
    return call.tell(call.ask_node(named_metad(call), call.request("POST /raft/recover lost")),
                     message_text);
}

int adopt_metadata(Call& call) { return call.tell("POST /raft/adopt lost", message_text); }

}  // namespace lumeofs::cli
