// SPDX-License-Identifier: Apache-2.0
#include "cli/change_summary.h"

#include <fmt/ranges.h>

#include "cli/format.h"
#include "cli/path_arguments.h"

namespace lumeofs::cli {

void summarize_change(const Call& call,
                      std::string_view verb,
                      const std::string& what,
                      const std::string& path) {
    if (call.as_json()) return;
    std::string place = "volume " + volume_name(call["volume"].text());
    // Such a key may imply a volume, and the paths start at its export.
    if (call.key() && call.key()->role != Role::admin) {
        const std::string exported = "the export of " + call.key_file();
        place = call["volume"].is_null() ? exported : exported + " in " + place;
    }
    const std::string line = format(
        "{} {} at {} ({}, metads {})", verb, what, path, place, fmt::join(call.metads(), ","));
    fmt::print(stderr, "lumeofs: {}\n", printable(line));
}

}  // namespace lumeofs::cli
