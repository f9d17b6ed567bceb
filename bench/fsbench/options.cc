// SPDX-License-Identifier: Apache-2.0
#include "bench/fsbench/options.h"

#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <sstream>

namespace lumeofs::fsbench {
namespace {

constexpr const char* kUsage = R"(usage: fsbench [OPTIONS] DIR
  --groups LIST    workloads to run [meta,small,data,real,existing]
  --quick          small sizes, about a minute in total; later options override it
  --brief          what `lumeofs bench` runs: it neither syncs nor drops the host's caches, reads
                   cold large files with O_DIRECT, and skips the other cold workloads
  --files N        files in the metadata workloads [4000]
  --ls N           entries in the listed directory [10000]
  --small N        4 KiB files [2000]
  --existing N     files in each workload of the group "existing"; 4 N with 16 threads [1000]
  --size MIB       sequential data [1024]
  --rand N         random 4 KiB operations [8192]
  --append N       appends with fsync [1000]
  --tree N         files in the tree for tar, cp and git [5000]
  --threads N      threads in the parallel workloads [4]
  --cap SEC        time limit of a workload [8]
  --real-cap SEC   time limit of a command in the group "real" [60]
  --label NAME     name of the target in the output [the name of DIR]
  --remount CMD    shell command that remounts DIR before the _cold and _remount workloads,
                   and before the group "existing"
  --scratch DIR    local directory that caches the tree [/var/tmp/fsbench-scratch]
  --keep           do not delete the remaining files
  -v               report progress
)";

[[noreturn]] void reject(const std::string& reason) {
    fprintf(stderr, "fsbench: %s; see --help\n", reason.c_str());
    exit(2);
}

template <typename Number>
Number positive(const std::string& flag, const std::string& text) {
    Number number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error == std::errc() && *end == '\0' && number > 0) return number;
    reject(flag + " needs a positive number, not '" + text + "'");
}

std::set<std::string> parse_groups(const std::string& list) {
    std::set<std::string> groups;
    std::istringstream stream(list);
    for (std::string name; getline(stream, name, ',');) {
        if (!Options().groups.contains(name)) reject("unknown group '" + name + "'");
        groups.insert(name);
    }
    return groups;
}

void use_quick_sizes(Options& options) {
    options.metadata_files = 500;
    options.listed_files = 1000;
    options.small_files = 300;
    options.existing_files = 200;
    options.data_mib = 64;
    options.random_operations = 1000;
    options.appends = 200;
    options.tree_files = 500;
    options.workload_seconds_max = 3;
    options.command_seconds_max = 15;
}

void use_brief_run(Options& options) {
    options.groups = {"small", "data", "existing"};
    options.shares_host = true;
    options.small_files = 500;
    options.existing_files = 100;
    options.data_mib = 512;
    options.random_operations = 2000;
    options.appends = 500;
    options.workload_seconds_max = 2;
}

// `argument` is null at the end of the command line.
void set_option(Options& options, const std::string& flag, const char* argument) {
    const std::map<std::string, size_t*> counts = {
        {"--files", &options.metadata_files},
        {"--ls", &options.listed_files},
        {"--small", &options.small_files},
        {"--existing", &options.existing_files},
        {"--size", &options.data_mib},
        {"--rand", &options.random_operations},
        {"--append", &options.appends},
        {"--tree", &options.tree_files},
        {"--threads", &options.threads},
    };
    const std::map<std::string, double*> times = {
        {"--cap", &options.workload_seconds_max},
        {"--real-cap", &options.command_seconds_max},
    };
    const std::map<std::string, std::string*> texts = {
        {"--label", &options.label},
        {"--remount", &options.remount_command},
        {"--scratch", &options.scratch},
    };
    const auto value = [&] {
        if (!argument) reject(flag + " needs a value");
        return std::string(argument);
    };
    if (counts.contains(flag)) {
        *counts.at(flag) = positive<size_t>(flag, value());
    } else if (times.contains(flag)) {
        *times.at(flag) = positive<double>(flag, value());
    } else if (texts.contains(flag)) {
        *texts.at(flag) = value();
    } else if (flag == "--groups") {
        options.groups = parse_groups(value());
    } else {
        reject("unknown option " + flag);
    }
}

}  // namespace

Options parse_options(int argc, char** argv) {
    Options options;
    for (int i = 1; i < argc; ++i) {
        const std::string word = argv[i];
        if (word == "--help" || word == "-h") {
            fputs(kUsage, stdout);
            exit(0);
        } else if (word == "--quick") {
            use_quick_sizes(options);
        } else if (word == "--brief") {
            use_brief_run(options);
        } else if (word == "--keep") {
            options.keep = true;
        } else if (word == "-v") {
            options.verbose = true;
        } else if (word.starts_with('-')) {
            set_option(options, word, argv[++i]);
        } else if (options.directory.empty()) {
            options.directory = word;
        } else {
            reject("more than one directory");
        }
    }
    if (options.directory.empty() || options.scratch.empty()) reject("a directory is required");
    options.directory = std::filesystem::absolute(options.directory);
    options.scratch = std::filesystem::absolute(options.scratch);
    if (options.label.empty()) options.label = std::filesystem::path(options.directory).filename();
    return options;
}

}  // namespace lumeofs::fsbench
