// SPDX-License-Identifier: Apache-2.0
// Times a workload and prints its result as a line of JSON.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "bench/fsbench/options.h"

namespace lumeofs::fsbench {

struct Measurement {
    std::string unit = "ops/s";
    double units_per_operation = 1;
    size_t operations = 0;
    size_t errors = 0;
    // Threads times the operations of the slowest: a later workload finds all of these files.
    size_t common_operations = 0;
    double seconds = 0;
    double cpu_seconds = 0;  // of the whole machine
    double steal_seconds = 0;
    std::vector<double> latencies;
    std::optional<double> fsync_seconds;
    int exit_status = 0;  // of a command
};

// Returns whether it succeeded. Each thread counts its indices from 0.
using Operation = std::function<bool(size_t thread, size_t index)>;

struct Workload {
    size_t threads;
    size_t operations;  // of all threads together
    Operation operation;
    std::function<bool(size_t thread)> finish = nullptr;  // included in the time
};

// Runs `task`, which fills in the counts, and adds the elapsed and processor times.
Measurement measure(const std::function<void(Measurement&)>& task);
Measurement measure(const Workload& workload, double seconds_max);
void report(const Options& options, const std::string& name, Measurement result);
// Measures and reports. Returns Measurement::common_operations.
size_t run(const Options& options, const std::string& name, const Workload& workload);

// with_threads("stat", 4) is "stat_4t".
std::string with_threads(const std::string& name, size_t threads);

}  // namespace lumeofs::fsbench
