// SPDX-License-Identifier: Apache-2.0
// The group "real": tar, du, cp, rm and git on a source tree.
#include "bench/fsbench/groups.h"
#include "bench/fsbench/host.h"
#include "bench/fsbench/measure.h"
#include "bench/fsbench/source_tree.h"

namespace lumeofs::fsbench {

void run_applications(const Options& options, const std::string& root) {
    const auto run_command = [&](const std::string& name,
                                 const std::string& script,
                                 const std::vector<std::string>& arguments) {
        const Measurement result = measure([&](Measurement& command) {
            command.unit = "files/s";
            command.operations = options.tree_files;
            command.exit_status = run_script(script, arguments, options.command_seconds_max);
        });
        report(options, name, result);
        return result.exit_status == 0;
    };
    const SourceTree source = cached_source_tree(options);
    const std::string tree = root + "/tree", copy = root + "/copy", clone = root + "/clone";
    make_directory(tree);

    // The inputs are read into the page cache first, so that only the target is measured.
    run_script(R"(cat "$1")", {source.archive});
    cool_down(options);
    if (!run_command("tar_extract", R"(tar xf "$1" -C "$2")", {source.archive, tree})) return;
    cool_down(options);
    run_command("du_warm", R"(du -s "$1")", {tree});
    run_command("cp_r_warm", R"(cp -r "$1" "$2")", {tree, copy});
    if (prepare(options, Cache::cold)) run_command("du_cold", R"(du -s "$1")", {tree});
    // Without the pipe, tar detects /dev/null and does not read the files.
    const std::string read_tree = R"(set -o pipefail; tar cf - -C "$1" . | cat)";
    for (const Cache state : {Cache::cold, Cache::remount}) {
        if (prepare(options, state)) run_command("tar_read" + suffix(state), read_tree, {tree});
    }
    cool_down(options);
    run_command("rm_rf", R"(rm -rf "$1")", {copy});

    run_script(R"(cat "$1"/.git/objects/pack/*)", {source.repository});
    cool_down(options);
    const bool cloned = run_command(
        "git_clone", R"(git clone -q --no-local "$1" "$2")", {source.repository, clone});
    if (cloned && prepare(options, Cache::cold))
        run_command("git_status_cold", R"(git -C "$1" status -s)", {clone});
}

}  // namespace lumeofs::fsbench
