// SPDX-License-Identifier: Apache-2.0
#include "cli/several_paths.h"

#include <algorithm>

#include "cli/format.h"
#include "cli/path_arguments.h"
#include "cli/path_meanings.h"

namespace lumeofs::cli {

int run_for_each_path(const Arguments& typed, const std::function<int(const Arguments&)>& run) {
    if (typed.given["more"].is_null()) return run(typed);
    std::vector<Json> paths = typed.given["more"].items();
    paths.insert(paths.begin(), typed.given["remote"]);
    std::vector<Arguments> runs(paths.size(), typed);
    for (size_t i = 0; i < paths.size(); ++i) {
        runs[i].given.set("remote", paths[i]).set("more", Json());
        std::vector<PathMeaning> meanings;
        const Result<Arguments> resolved = resolve_paths(runs[i], &meanings);
        if (!resolved)
            return refuse_paths(Call(runs[i].given, runs[i].metads), resolved.status(), meanings);
    }
    int worst = 0;
    for (size_t done = 0; done < runs.size();) {
        const int status = run(runs[done++]);
        worst = std::max(worst, status);
        // A removal that was cancelled must not go on with the next tree.
        const bool stops =
            status > kExitTrouble || (status != 0 && effect_of(typed) == PathEffect::destroys);
        if (!stops || done == runs.size()) continue;
        fmt::print(stderr, "lumeofs: stopped before {}\n", printable(paths[done].text()));
        break;
    }
    return worst;
}

}  // namespace lumeofs::cli
