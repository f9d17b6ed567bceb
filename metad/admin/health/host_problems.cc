// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/host_problems.h"

#include <fmt/format.h>

#include "common/base/cluster_time.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/env/file_system.h"

namespace lumeofs::metad {

void diagnose_disks(const ChunkdFacts& node, std::vector<Problem>& found) {
    const std::string name = chunkd_name(node.id);
    std::vector<std::string> failed;
    std::vector<Problem::Step> next = {
        {"see why; a missing disk is used as soon as it is mounted", "lumeofs disk list " + name}};
    for (const auto& disk : node.disks) {
        if (!disk.failed) continue;
        failed.push_back(parent_dir(disk.path));  // the data directory, as in `disk list`
        const std::string operands = name + " " + shell_word(failed.back());
        next.push_back({"if it has failed and works again", "lumeofs disk add " + operands});
        next.push_back(
            {"after mounting a new disk in its place", "lumeofs disk replace " + operands});
    }
    if (failed.empty()) return;
    found.push_back(
        {"DISK_FAILED",
         name,
         fmt::format("{}: disk {} has failed or is not mounted", name, fmt::join(failed, ", ")),
         next});
}

void diagnose_cluster_time(const Facts& facts, std::vector<Problem>& found) {
    constexpr Nanos kReportedLead = 5 * kSecond;
    if (facts.clock_lead <= kReportedLead) return;
    // Only a clock that was never set can be further behind.
    const std::string outlook =
        facts.clock_lead > kClockErrorMax
            ? "set that clock"
            : "they will agree in " + time_text(facts.clock_lead * kSlewDivisor);
    found.push_back({"TIMESTAMPS_AHEAD",
                     "",
                     fmt::format("new timestamps are {} ahead of the leader's clock; {}",
                                 time_text(facts.clock_lead),
                                 outlook)});
}

// One faulty host or switch shows on many paths, so they are one problem.
void diagnose_black_holes(const Facts& facts, std::vector<Problem>& found) {
    constexpr size_t kPathsNamed = 3;
    std::vector<std::string> paths;
    for (const auto& [name, seen] : facts.seen) {
        if (!seen.fresh) continue;
        for (const std::string& host : seen.status.black_holes)
            paths.push_back(fmt::format("{} and {}", host, name));
    }
    const size_t count = paths.size();
    if (count == 0) return;
    paths.resize(std::min(count, kPathsNamed));
    Problem problem{"MTU_BLACK_HOLE",
                    "",
                    fmt::format("full-size packets get lost between {}", fmt::join(paths, ", "))};
    if (count > kPathsNamed)
        problem.title += ", and on " + count_text(count - kPathsNamed, "other path");
    problem.count = count;
    found.push_back(std::move(problem));
}

}  // namespace lumeofs::metad
