// SPDX-License-Identifier: Apache-2.0
// The export rules.
#include "cli/ops/ops.h"

namespace lumeofs::cli {
namespace {

std::string exports_text(const Json& exports) {
    if (exports["items"].items().empty()) return "no export rules: every address may mount\n";
    const char* source = exports["source"].text() == "cluster" ? "were set by command"
                         : exports["replicated"].flag()
                             ? "follow the configuration files"
                             : "are those of the leader's file, and not replicated yet";
    return table_text(
               exports["items"],
               "RULE=position NETWORK=network VOLUME=volume PATH=path ACCESS=access "
               "SQUASH=squash SHADOWED-BY=shadowed_by STATE=state CURRENT-PATH=current_path") +
           format("Other addresses are refused. The rules {}.\n", source);
}

}  // namespace

int list_exports(Call& call) { return call.tell("GET /exports", exports_text); }

int set_export(Call& call) {
    ApiRequest request = call.request("PUT /exports network volume ro squash anyway");
    if (!call["subtree"].is_null()) request.arguments.set("path", call["subtree"]);
    return call.tell(call.ask(request), exports_text);
}

int remove_export(Call& call) {
    return call.tell("DELETE /exports network volume anyway", exports_text);
}

int reset_exports(Call& call) { return call.tell("POST /exports/reset anyway", exports_text); }

}  // namespace lumeofs::cli
