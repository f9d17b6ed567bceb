// SPDX-License-Identifier: Apache-2.0
// The largest directories, and the changes between snapshots.
#include "cli/ops/ops.h"
#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

// Paths are quoted where necessary, so that no name can pass for a rename or a list of fields.
std::string change_line(const Json& change) {
    const auto shown = [&change](const char* key) {
        const std::string path = change[key].text();
        return shell_word(change["type"].text() == "directory" && path != "/" ? path + "/" : path);
    };
    std::string line = format("{:<9} ", printable(change["change"].text()));
    if (!change["old_path"].is_null()) line += shown("old_path") + " -> ";
    line += shown("path");
    std::vector<std::string> fields;
    for (const Json& field : change["fields"].items()) fields.push_back(printable(field.text()));
    return fields.empty() ? line + "\n" : format("{}  ({})\n", line, fmt::join(fields, ", "));
}

}  // namespace

int show_largest(Call& call) {
    ApiRequest request = call.request("GET /dirstat/largest by depth");
    if (!call["remote"].is_null()) request.arguments.set("path", call["remote"]);
    const auto rows = call.request("GET / rows").number("rows", 20, 1, 300);
    if (!rows) return call.complain(api_error(rows.status()));
    request.arguments.set("count", *rows);
    return call.tell(call.ask(request),
                     as_table("SIZE=bytes STORED=allocated_bytes FILES=files DIRS=dirs PATH=path"));
}

// Each page is printed as it arrives: there may be millions of changes.
int compare_snapshots(Call& call) {
    ApiRequest request = call.request("GET /snapshots/diff");
    request.arguments.merge(
        {{"path", call["remote"]}, {"from", call["snapshot"]}, {"limit", 1'000}});
    if (!call["later"].is_null()) request.arguments.set("to", call["later"]);
    for (;;) {
        const ApiAnswer page = call.admin().ask_leader(request);
        if (!page.is_ok()) return call.complain(page);
        std::string text;
        for (const Json& change : page.json["items"].items())
            text += call.as_json() ? change.compact() + "\n" : change_line(change);
        print(text);
        if (page.json["next"].is_null()) return 0;
        request.arguments.set("after", page.json["next"]);
    }
}

}  // namespace lumeofs::cli
