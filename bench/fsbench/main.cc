// SPDX-License-Identifier: Apache-2.0
// fsbench runs workloads in a directory of any file system and prints one JSON line for each.
#include <unistd.h>

#include <cstdio>
#include <utility>

#include "bench/fsbench/groups.h"
#include "bench/fsbench/host.h"

int main(int argc, char** argv) {
    using namespace lumeofs::fsbench;
    const Options options = parse_options(argc, argv);
    if (!options.shares_host && !can_drop_caches())
        fputs("fsbench: skipping the cold workloads: dropping caches needs root\n", stderr);
    // A working directory inside the target would prevent a remount.
    if (chdir("/") != 0) fail("cannot change to the root directory");
    const std::string base = options.directory + "/fsbench." + std::to_string(getpid());
    make_directory(base);
    for (const auto& [name, run_group] : {std::pair{"meta", &run_metadata},
                                          std::pair{"small", &run_small_files},
                                          std::pair{"data", &run_large_files},
                                          std::pair{"real", &run_applications},
                                          std::pair{"existing", &run_existing_trees}}) {
        if (!options.groups.contains(name)) continue;
        const std::string root = base + "/" + name;
        make_directory(root);
        run_group(options, root);
        if (!options.keep) remove_tree(root);
    }
    if (!options.keep) remove_tree(base);
}
