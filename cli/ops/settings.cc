// SPDX-License-Identifier: Apache-2.0
// `lumeofs config`: the settings of the whole cluster.
#include <unistd.h>

#include "cli/ops/ops.h"

namespace lumeofs::cli {

namespace {

// In a spelling that `config set` accepts.
std::string value_with_unit(const Json& setting) {
    const std::string value = setting["value"].text(), unit = setting["unit"].text();
    if (unit == "percent") return value + "%";
    if (unit == "milliseconds") return value + " ms";
    if (unit == "megabytes per second") return value + " MB/s";
    if (unit == "days") return count_text(setting["value"].number(), "day");
    return unit.empty() ? value : value + " " + unit;
}

}  // namespace

int show_config(Call& call) {
    const ApiAnswer all = call.ask("GET /cluster/config");
    const std::string key = call["setting"].text();
    if (all.is_ok() && !key.empty()) {
        const Json one = all.json[key];
        if (one.is_null())
            return call.complain(
                api_error(404, "not_found", "there is no setting " + key, "lumeofs config get"));
        // Scripts read the bare value.
        if (!one["note"].is_null() && !call.as_json() && isatty(STDERR_FILENO) == 1)
            fmt::print(stderr, "lumeofs: {}\n", printable(one["note"].text()));
        return call.tell({200, one},
                         [](const Json& found) { return found["value"].text() + "\n"; });
    }
    return call.tell(all, [](const Json& config) {
        Rows rows = {{"KEY", "VALUE", "FROM"}};
        std::string notes;
        for (const std::string& name : config.keys()) {
            rows.push_back({name, value_with_unit(config[name]), config[name]["from"].text()});
            if (!config[name]["note"].is_null())
                notes += format("{}: {}\n", name, printable(config[name]["note"].text()));
        }
        return table_text(rows) + (notes.empty() ? "" : "\n" + notes);
    });
}

int set_config(Call& call) { return call.tell("PUT /cluster/config/* value", message_text); }
int unset_config(Call& call) { return call.tell("DELETE /cluster/config/*", message_text); }

}  // namespace lumeofs::cli
