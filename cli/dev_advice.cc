// SPDX-License-Identifier: Apache-2.0
#include "cli/dev_advice.h"

#include <algorithm>

#include "cli/dev_layout.h"
#include "cli/process.h"
#include "common/admin/judge_group.h"
#include "common/base/text.h"

namespace lumeofs::cli {

std::vector<Json> with_dev_advice(const Call& call, std::vector<Json> problems) {
    const std::string named = call["dir"].text();
    const std::string dir = named.empty() ? default_dev_dir() : absolute_path(named);
    const auto shape = load_shape(dir);
    if (!shape || shape->embedded) return problems;
    if (std::ranges::find_first_of(call.metads(), metads_of(*shape)) == call.metads().end())
        return problems;
    const std::string where = dir == default_dev_dir() ? "" : " --dir " + shell_word(dir);
    const std::vector<DevDaemon> daemons = daemons_of(dir, *shape);
    for (Json& problem : problems) {
        std::vector<Json> steps = problem["next"].items();
        for (Json& step : steps) {
            const std::string subject = problem["title"].text() + " " + step["text"].text();
            for (const DevDaemon& daemon : daemons) {
                const std::string address = "127.0.0.1:" + std::to_string(daemon.port);
                if (step["command"].text() == start_command(daemon.role, address) &&
                    subject.contains(address)) {
                    step.set("command", "lumeofs dev start " + daemon.name);
                }
            }
            // Without the directory, the command would go to another cluster.
            if (const std::string command = step["command"].text(); command.starts_with("lumeofs "))
                step.set("command", command + where);
        }
        problem.set("next", steps);
    }
    return problems;
}

}  // namespace lumeofs::cli
