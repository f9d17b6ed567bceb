// SPDX-License-Identifier: Apache-2.0
// lumeo_sim: runs seeds of the cluster simulation, in child processes, and reports what they found.
//
//   --seed N            one seed, here, with the log on stderr if --log LEVEL
//   --seeds N [--first N] [--jobs N] [--minutes M] [--no-faults]
//   --faults WORD,-WORD,…   kinds of trouble (trouble_kinds.cc) that every run has, or none;
//                       -all: no others
//   --twice             every seed twice: the hashes of the events must be equal
//   --planted-bugs      each planted bug that is known to be caught, or --bug NAME; --seeds: how
//                       many are tried if the recorded seed misses it
// Exit status: 0 if all went as it should.
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <map>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "tests/sim/planted.h"
#include "tests/sim/run.h"
#include "tests/support/world/sim_loop.h"
#include "tests/support/world/sim_sqlite_vfs.h"

using namespace lumeofs;
using namespace lumeofs::sim;

namespace {

struct Args {
    uint64_t seed = 0, seeds = 0, first = 1;
    int jobs = 2;
    int minutes = 0;
    bool twice = false, planted = false, faults = true;
    std::string bug;
    std::string options;  // those that a replay of one seed needs
    Wishes wishes;
    LogLevel log = LogLevel::off;
};

struct Report {  // what a child writes into its pipe for each seed
    uint64_t seed = 0;
    uint64_t hash = 0, events = 0, faults = 0, operations = 0, reads = 0, writes = 0, chunks = 0,
             leftovers = 0, digest = 0;
    int64_t virtual_time = 0;
    double processor_seconds = 0;
    char violation[600] = {};
};

double hours(int64_t time) { return static_cast<double>(time) / 3.6e12; }

Report run_one(uint64_t seed, const Args& args) {
    const std::clock_t began = std::clock();
    const RunResult result = run_seed(seed, args.faults, args.wishes);
    Report report;
    report.seed = seed;
    report.hash = result.hash;
    report.digest = result.digest;
    report.events = result.events;
    report.faults = result.faults;
    report.operations = result.operations;
    report.reads = result.reads;
    report.writes = result.writes;
    report.chunks = result.chunks;
    report.leftovers = result.leftovers;
    report.virtual_time = result.virtual_time;
    std::string violation = result.violation;
    if (args.twice && violation.empty() &&
        run_seed(seed, args.faults, args.wishes).hash != result.hash) {
        violation = "not deterministic: two runs of this seed differ";
    }
    std::snprintf(report.violation, sizeof report.violation, "%s", violation.c_str());
    report.processor_seconds = static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC;
    return report;
}

void print(const Report& report, const Args& args) {
    const auto seed = static_cast<unsigned long long>(report.seed);
    const bool failed = report.violation[0] != 0;
    std::printf("seed %llu hash %016llx digest %016llx events %llu processor %.2f s: %s%s\n",
                seed,
                static_cast<unsigned long long>(report.hash),
                static_cast<unsigned long long>(report.digest),
                static_cast<unsigned long long>(report.events),
                report.processor_seconds,
                failed ? "VIOLATION: " : "ok",
                report.violation);
    if (failed) {
        std::printf("  replay: %s --seed %llu%s\n",
                    args.bug.empty() ? "scripts/dev sim" : "build-bugs/bin/lumeo_sim",
                    seed,
                    args.options.c_str());
    }
    std::fflush(stdout);
}

constexpr uint64_t kBatch = 16;  // they share a process and the memory that it has already touched

struct Child {
    int pipe = -1;
    uint64_t first = 0, end = 0;
};

// A few seeds, one process: an assertion or a crash ends the process at its seed.
pid_t spawn(Child* child, const Args& args) {
    int ends[2];
    if (pipe(ends) != 0) std::abort();
    std::fflush(nullptr);
    const pid_t pid = fork();
    if (pid < 0) std::abort();
    if (pid == 0) {
        close(ends[0]);
        for (uint64_t seed = child->first; seed < child->end; ++seed) {
            // A run that does not end is a finding too; a busy machine is none.
            // A sound one with `long-life` can need more than five minutes on a slow processor.
            const itimerval processor_time{{}, {900, 0}};
            setitimer(ITIMER_PROF, &processor_time, nullptr);
            const Report report = run_one(seed, args);
            if (write(ends[1], &report, sizeof report) != ssize_t{sizeof report}) _exit(1);
        }
        std::exit(0);  // writes the profile of a build that takes one
    }
    close(ends[1]);
    child->pipe = ends[0];
    return pid;
}

// The findings of a process. If it died, the seed at which it did is the last, and *left begins
// behind it.
std::vector<Report> collect(const Child& child, int status, Child* left) {
    std::vector<Report> reports;
    Report report;
    while (read(child.pipe, &report, sizeof report) == ssize_t{sizeof report}) {
        reports.push_back(report);
    }
    close(child.pipe);
    if (child.first + reports.size() < child.end) {
        report = Report();
        report.seed = child.first + reports.size();
        const int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
        std::snprintf(report.violation,
                      sizeof report.violation,
                      "died: signal %d (%s); its last words are above",
                      signal,
                      strsignal(signal));
        reports.push_back(report);
    } else if (status != 0 && reports.back().violation[0] == 0) {  // LeakSanitizer reports at exit
        std::snprintf(reports.back().violation,
                      sizeof report.violation,
                      "the process that ran the seeds from %llu failed at its exit; see above",
                      static_cast<unsigned long long>(child.first));
    }
    *left = {-1, child.first + reports.size(), child.end};
    return reports;
}

struct Sum {
    uint64_t seeds = 0, faults = 0, operations = 0, reads = 0, writes = 0, chunks = 0,
             leftovers = 0;
    int64_t virtual_time = 0;
    double processor_seconds = 0;
    std::vector<Report> failures;

    void add(const Report& report) {
        ++seeds;
        if (report.violation[0] != 0) failures.push_back(report);
        processor_seconds += report.processor_seconds;
        faults += report.faults;
        operations += report.operations;
        reads += report.reads;
        writes += report.writes;
        chunks += report.chunks;
        leftovers += report.leftovers;
        virtual_time += report.virtual_time;
    }
};

// The search for a planted bug is silent, and stops at the first failure.
Sum run_many(const Args& args) {
    const auto began = std::chrono::steady_clock::now();
    auto over = [&] {
        return args.minutes > 0 &&
               std::chrono::steady_clock::now() - began > std::chrono::minutes(args.minutes);
    };
    Sum sum;
    std::map<pid_t, Child> children;
    std::vector<Child> left;  // of those who died
    uint64_t next = args.first;
    const uint64_t end = args.seeds == 0 ? UINT64_MAX : args.first + args.seeds;
    const uint64_t jobs = static_cast<uint64_t>(args.jobs);
    const uint64_t batch = args.planted ? 1 : std::clamp(args.seeds / jobs, uint64_t{1}, kBatch);
    while (true) {
        const bool stop = args.planted && !sum.failures.empty();
        while (!stop && (next < end || !left.empty()) && !over() && children.size() < jobs) {
            Child child{-1, next, std::min(next + batch, end)};
            if (left.empty()) {
                next = child.end;
            } else {
                child = left.back();
                left.pop_back();
            }
            const pid_t pid = spawn(&child, args);
            children[pid] = child;
        }
        if (children.empty()) break;
        int status = 0;
        const pid_t pid = wait(&status);
        auto found = children.find(pid);
        if (found == children.end()) continue;
        Child rest;
        for (const Report& report : collect(found->second, status, &rest)) {
            sum.add(report);
            if (!args.planted) print(report, args);
        }
        children.erase(found);
        if (rest.first < rest.end) left.push_back(rest);
    }
    return sum;
}

int report(const Sum& sum, const Args& args) {
    if (sum.seeds > 1) {  // again, because a long output hides them
        for (const Report& failure : sum.failures) print(failure, args);
    }
    std::printf(
        "%llu seeds, %zu failed, %.1f processor seconds, %.2f virtual hours, %llu faults fired, "
        "%llu operations, %llu pages written and %llu read in shared files, "
        "%llu chunks compared, %llu copies left over\n",
        static_cast<unsigned long long>(sum.seeds),
        sum.failures.size(),
        sum.processor_seconds,
        hours(sum.virtual_time),
        static_cast<unsigned long long>(sum.faults),
        static_cast<unsigned long long>(sum.operations),
        static_cast<unsigned long long>(sum.writes),
        static_cast<unsigned long long>(sum.reads),
        static_cast<unsigned long long>(sum.chunks),
        static_cast<unsigned long long>(sum.leftovers));
    return sum.failures.empty() && sum.seeds > 0 ? 0 : 1;
}

#if LUMEO_PLANTED_BUGS
// Tries the recorded seed, then a range of others. One that fails without the bug does not count.
// Returns a report with seed 0 if none catches the bug.
Report catch_bug(const PlantedBug& bug, Args args) {
    if (args.wishes.empty()) Wishes::parse(bug.faults, &args.wishes);
    // The recorded seed was the first to catch the bug, so it indicates how rare a catch is.
    const uint64_t count =
        args.seeds != 0 ? args.seeds : std::clamp<uint64_t>(5 * bug.seed, 60, 400);
    const uint64_t begin = args.first;
    const auto failures = [&args](const char* planted, uint64_t first, uint64_t end) {
        args.first = first;
        args.seeds = end - first;
        set_planted_bug(planted);
        return run_many(args).failures;
    };
    for (auto [next, end] : {std::pair{bug.seed, bug.seed + 1}, std::pair{begin, begin + count}}) {
        while (next < end) {
            const std::vector<Report> found = failures(bug.name, next, end);
            if (found.empty()) break;
            for (const Report& report : found) {
                if (failures("", report.seed, report.seed + 1).empty()) return report;
                next = std::max(next, report.seed + 1);
            }
        }
    }
    return {};
}

bool plant(const std::string& bug) {
    set_planted_bug(bug.c_str());  // the text lives as long as the arguments
    return true;
}

int planted(const Args& args) {
    constexpr int kMustCatch = 20;  // of the defects
    int caught = 0, of_defects = 0, missed = 0;
    for (const PlantedBug& bug : planted_bugs()) {
        if (!args.bug.empty() && args.bug != bug.name) continue;
        const Report found = catch_bug(bug, args);
        const uint64_t seed = found.seed;
        const std::string how = "seed " + std::to_string(seed) + ": " + found.violation;
        caught += seed != 0 ? 1 : 0;
        of_defects += seed != 0 && bug.defect != 0 ? 1 : 0;
        missed += seed == 0 ? 1 : 0;
        std::printf("%-32s %s%s\n",
                    bug.name,
                    seed == 0 ? "NOT CAUGHT" : how.c_str(),
                    seed == 0 || seed == bug.seed ? "" : " (a new seed for tests/sim/planted.cc)");
        std::fflush(stdout);
    }
    std::printf(
        "%d planted bugs caught, %d of them old defects; %d not\n", caught, of_defects, missed);
    if (caught == 0) return 1;  // also for a name that is not in the table
    return missed == 0 && (of_defects >= kMustCatch || !args.bug.empty()) ? 0 : 1;
}
#else
bool plant(const std::string& /*bug*/) {
    std::printf("built without LUMEO_PLANTED_BUGS\n");
    return false;
}

int planted(const Args& /*args*/) { return plant("") ? 0 : 1; }
#endif

bool parse(int argc, char** argv, Args* args) {
    for (int i = 1; i < argc; ++i) {
        const std::string name = argv[i];
        if (name == "--twice")
            args->twice = true;
        else if (name == "--planted-bugs")
            args->planted = true;
        else if (name == "--no-faults")
            args->faults = false;
        else if (i + 1 == argc)
            return false;
        else if (name == "--seed")
            args->seed = std::strtoull(argv[++i], nullptr, 0);
        else if (name == "--seeds")
            args->seeds = std::strtoull(argv[++i], nullptr, 0);
        else if (name == "--first")
            args->first = std::strtoull(argv[++i], nullptr, 0);
        else if (name == "--jobs")
            args->jobs = std::atoi(argv[++i]);
        else if (name == "--minutes")
            args->minutes = std::atoi(argv[++i]);
        else if (name == "--bug")
            args->bug = argv[++i];
        else if (name == "--faults") {
            if (!Wishes::parse(argv[++i], &args->wishes)) return false;
        } else if (name == "--log") {
            if (!parse_log_level(argv[++i], &args->log)) return false;
        } else
            return false;
        if (name == "--twice" || name == "--no-faults") args->options += " " + name;
        if (name == "--faults" || name == "--bug") args->options += " " + name + " " + argv[i];
    }
    return args->seed != 0 || args->seeds != 0 || args->minutes != 0 || args->planted;
}

}  // namespace

int main(int argc, char** argv) {
    Args args;
    if (!parse(argc, argv, &args)) {
        std::fprintf(stderr,
                     "usage: lumeo_sim --seed N | --seeds N [--first N] | --minutes M | "
                     "--planted-bugs  [--bug NAME] [--jobs N] [--twice] [--no-faults] "
                     "[--faults WORD,-WORD,-all,…] [--log LEVEL]\n");
        return 64;
    }
    SimSqliteVfs::one_thread_only();
    LogOptions log;
    log.level = args.log;
    init_log(log);
    if (args.log != LogLevel::off) {  // virtual time and process in front
        set_log_hook([](LogLevel, std::string_view line) {
            std::fprintf(stderr,
                         "%s%.*s\n",
                         World::stamp().c_str(),
                         static_cast<int>(line.size()),
                         line.data());
        });
    }
    if (args.planted) return planted(args);
    if (!args.bug.empty() && !plant(args.bug)) return 1;
    if (args.seed == 0) return report(run_many(args), args);
    const Report one = run_one(args.seed, args);
    print(one, args);
    Sum sum;
    sum.add(one);
    return report(sum, args);
}
