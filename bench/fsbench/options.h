// SPDX-License-Identifier: Apache-2.0
// The command line of fsbench.
#pragma once

#include <set>
#include <string>

namespace lumeofs::fsbench {

struct Options {
    std::string directory;
    std::string label;
    std::string remount_command;
    std::string scratch = "/var/tmp/fsbench-scratch";
    std::set<std::string> groups = {"meta", "small", "data", "real", "existing"};
    size_t metadata_files = 4000;
    size_t listed_files = 10000;
    size_t small_files = 2000;
    size_t existing_files = 1000;
    size_t data_mib = 1024;
    size_t random_operations = 8192;
    size_t appends = 1000;
    size_t tree_files = 5000;
    size_t threads = 4;
    double workload_seconds_max = 8;
    double command_seconds_max = 60;
    bool shares_host = false;  // it leaves the host's caches alone
    bool keep = false;
    bool verbose = false;
};

// Exits with status 2 if the command line is invalid. The paths in the result are absolute.
Options parse_options(int argc, char** argv);

}  // namespace lumeofs::fsbench
