// SPDX-License-Identifier: Apache-2.0
#include "bench/leader_scale/task_profile.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <fmt/format.h>
#include <link.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <map>

#include "common/base/assert.h"

namespace lumeofs::leader_scale {
namespace {

constexpr Nanos kSampledAfter = 10 * kMillisecond;
constexpr size_t kCallersShown = 6;

thread_local std::atomic<Nanos> t_task_began = 0;  // in the thread's processor time; 0: no task
thread_local std::atomic<size_t> t_sampled = 0;
thread_local std::array<TaskProfile::Stack, 32> t_samples;

Nanos read_clock(clockid_t clock) {
    timespec time{};
    clock_gettime(clock, &time);
    return time.tv_sec * kSecond + time.tv_nsec;
}

Nanos nanos_between(const timeval& from, const timeval& to) {
    return (to.tv_sec - from.tv_sec) * kSecond + (to.tv_usec - from.tv_usec) * kMicrosecond;
}

void take_sample(int /*signal*/) {
    if (t_task_began == 0 || t_sampled == t_samples.size() ||
        read_clock(CLOCK_THREAD_CPUTIME_ID) - t_task_began < kSampledAfter)
        return;
    TaskProfile::Stack& stack = t_samples[t_sampled++];
    stack = {};
    backtrace(stack.data(), static_cast<int>(stack.size()));
}

// Innermost first. The program exports no symbols, so addr2line reads them from its file.
std::vector<std::string> functions_of(const TaskProfile::Stack& stack) {
    std::string command = fmt::format("addr2line -Cfpe /proc/{}/exe 0", getpid());
    for (const void* address : stack) {
        Dl_info symbol{};
        void* found = nullptr;
        if (dladdr1(address, &symbol, &found, RTLD_DL_LINKMAP) == 0) continue;
        if (const auto* object = static_cast<const link_map*>(found); object->l_prev == nullptr)
            command += fmt::format(" {:x}", reinterpret_cast<uintptr_t>(address) - object->l_addr);
    }
    std::vector<std::string> names;
    FILE* lines = popen(command.c_str(), "r");
    if (lines == nullptr) return names;
    for (std::array<char, 8'192> line{};
         std::fgets(line.data(), static_cast<int>(line.size()), lines);)
        names.emplace_back(line.data(), std::strcspn(line.data(), "(<[ "));
    pclose(lines);
    return names;
}

std::string outermost_callers(const TaskProfile::Stack& stack) {
    const std::vector<std::string> all = functions_of(stack);
    std::vector<std::string> names;
    for (auto at = all.rbegin(); at != all.rend() && names.size() < kCallersShown; ++at) {
        for (const std::string_view scope : {"lumeofs::metad::", "lumeofs::consensus::"}) {
            if (at->starts_with(scope)) names.push_back(at->substr(scope.size()));
        }
    }
    return names.empty() ? "(outside the metad)" : fmt::format("{}", fmt::join(names, " > "));
}

}  // namespace

void TaskProfile::start_sampling() {
    void* frame = nullptr;
    backtrace(&frame, 1);  // the first call loads a library, which a signal handler must not do
    struct sigaction action {};
    action.sa_handler = take_sample;
    action.sa_flags = SA_RESTART;
    LFS_ASSERT(sigaction(SIGPROF, &action, nullptr) == 0);
    const itimerval period{{0, 4'000}, {0, 4'000}};
    LFS_ASSERT(setitimer(ITIMER_PROF, &period, nullptr) == 0);
}

TaskProfile TaskProfile::run(const Task& task) {
    rusage before{}, after{};
    getrusage(RUSAGE_THREAD, &before);
    const Nanos began = read_clock(CLOCK_MONOTONIC);
    t_sampled = 0;
    t_task_began = read_clock(CLOCK_THREAD_CPUTIME_ID);
    task();
    TaskProfile profile;
    profile.processor = read_clock(CLOCK_THREAD_CPUTIME_ID) - t_task_began.exchange(0);
    profile.elapsed = read_clock(CLOCK_MONOTONIC) - began;
    if (profile.processor < kSampledAfter) return profile;
    getrusage(RUSAGE_THREAD, &after);
    profile.user = nanos_between(before.ru_utime, after.ru_utime);
    profile.system = nanos_between(before.ru_stime, after.ru_stime);
    profile.minor_faults = after.ru_minflt - before.ru_minflt;
    profile.major_faults = after.ru_majflt - before.ru_majflt;
    profile.samples.assign(t_samples.data(), t_samples.data() + t_sampled);
    return profile;
}

std::string TaskProfile::text() const {
    if (processor < kSampledAfter) return "";
    std::string lines = fmt::format("    {} ms user, {} ms system, {} minor and {} major faults\n",
                                    user / kMillisecond,
                                    system / kMillisecond,
                                    minor_faults,
                                    major_faults);
    std::map<std::string, int> counts;
    for (const Stack& stack : samples) ++counts[outermost_callers(stack)];
    for (const auto& [callers, count] : counts) lines += fmt::format("{:6} {}\n", count, callers);
    return lines;
}

}  // namespace lumeofs::leader_scale
