// SPDX-License-Identifier: Apache-2.0
#include "bench/fsbench/measure.h"

#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <fstream>
#include <latch>
#include <nlohmann/json.hpp>
#include <thread>

#include "bench/fsbench/host.h"
#include "bench/monotonic_seconds.h"

namespace lumeofs::fsbench {
namespace {

struct CpuSeconds {
    double busy, steal;
};

CpuSeconds machine_cpu_seconds() {
    std::string name;
    double user = 0, nice = 0, system = 0, idle = 0, iowait = 0, irq = 0, softirq = 0, steal = 0;
    std::ifstream stat("/proc/stat");
    stat >> name >> user >> nice >> system >> idle >> iowait >> irq >> softirq >> steal;
    const auto ticks_per_second = double(sysconf(_SC_CLK_TCK));
    return {(user + nice + system + irq + softirq) / ticks_per_second, steal / ticks_per_second};
}

Measurement run_thread(const Workload& workload, size_t thread, double seconds_max) {
    const size_t count = (workload.operations + thread) / workload.threads;
    Measurement share;
    share.latencies.reserve(count);
    const double start = monotonic_seconds();
    for (double previous = start; share.operations < count && previous - start <= seconds_max;) {
        if (!workload.operation(thread, share.operations++)) ++share.errors;
        const double now = monotonic_seconds();
        share.latencies.push_back(now - previous);
        previous = now;
    }
    if (workload.finish && !workload.finish(thread)) ++share.errors;
    return share;
}

double rounded(double value) { return std::round(value * 1e4) / 1e4; }

double quantile_microseconds(const std::vector<double>& sorted, double fraction) {
    if (sorted.empty()) return 0;
    const size_t index = std::min(sorted.size() - 1, size_t(double(sorted.size()) * fraction));
    return rounded(sorted[index] * 1e6);
}

double throughput(const Measurement& result) {
    if (result.exit_status != 0 || result.errors >= result.operations) return 0;
    return double(result.operations - result.errors) * result.units_per_operation / result.seconds;
}

}  // namespace

Measurement measure(const std::function<void(Measurement&)>& task) {
    Measurement result;
    const CpuSeconds before = machine_cpu_seconds();
    const double start = monotonic_seconds();
    task(result);
    result.seconds = monotonic_seconds() - start;
    const CpuSeconds after = machine_cpu_seconds();
    result.cpu_seconds = after.busy - before.busy;
    result.steal_seconds = after.steal - before.steal;
    return result;
}

Measurement measure(const Workload& workload, double seconds_max) {
    std::vector<Measurement> shares(workload.threads);
    std::vector<std::thread> threads(workload.threads);
    std::latch start(1);
    for (size_t thread = 0; thread < workload.threads; ++thread) {
        threads[thread] = std::thread([&, thread] {
            start.wait();
            shares[thread] = run_thread(workload, thread, seconds_max);
        });
    }
    Measurement total = measure([&](Measurement&) {
        start.count_down();
        for (std::thread& thread : threads) thread.join();
    });
    size_t fewest = workload.operations;
    for (const Measurement& share : shares) {
        total.operations += share.operations;
        total.errors += share.errors;
        std::ranges::copy(share.latencies, std::back_inserter(total.latencies));
        fewest = std::min(fewest, share.operations);
    }
    total.common_operations = fewest * workload.threads;
    return total;
}

void report(const Options& options, const std::string& name, Measurement result) {
    using Json = nlohmann::ordered_json;
    std::ranges::sort(result.latencies);
    Json line = {
        {"label", options.label},
        {"w", name},
        {"unit", result.unit},
        {"value", rounded(throughput(result))},
        {"n", result.operations},
        {"secs", rounded(result.seconds)},
        {"p50_us", quantile_microseconds(result.latencies, 0.5)},
        {"p99_us", quantile_microseconds(result.latencies, 0.99)},
        {"max_us", quantile_microseconds(result.latencies, 1)},
        {"errors", result.errors},
        {"cpu_s", rounded(result.cpu_seconds)},
        {"steal_s", rounded(result.steal_seconds)},
    };
    if (result.fsync_seconds) line["fsync_s"] = rounded(*result.fsync_seconds);
    if (result.exit_status == kTimedOut) {
        line["timeout"] = true;
    } else if (result.exit_status != 0) {
        line["errors"] = 1;
        line["rc"] = result.exit_status;
    }
    puts(line.dump(-1, ' ', false, Json::error_handler_t::replace).c_str());
    fflush(stdout);
    if (options.verbose) fprintf(stderr, "fsbench: finished %s\n", name.c_str());
}

size_t run(const Options& options, const std::string& name, const Workload& workload) {
    const Measurement result = measure(workload, options.workload_seconds_max);
    report(options, name, result);
    return result.common_operations;
}

std::string with_threads(const std::string& name, size_t threads) {
    return name + "_" + std::to_string(threads) + "t";
}

}  // namespace lumeofs::fsbench
