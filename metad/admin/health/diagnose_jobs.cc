// SPDX-License-Identifier: Apache-2.0
// The problems that the restore and snapshot jobs leave to an administrator. Pure.
#include <fmt/format.h>
#include "common/base/words.h"
#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {
namespace {

void look_at_newer(const Facts& facts, std::vector<Problem>& found) {
    if (facts.newer.count == 0) return;
    found.push_back({"CHUNKS_NEWER",
                     "",
                     fmt::format("{}{} whose data may be newer than the restored metadata",
                                 facts.newer.whole ? "" : "at least ",
                                 count_text(facts.newer.count, "file")),
                     {{"list the files", "lumeofs backup newer"},
                      {"when they are checked or replaced", "lumeofs backup newer --accept"}},
                     "",
                     facts.newer.count,
                     facts.newer.first});
}

void look_at_unknown(const Facts& facts, std::vector<Problem>& found) {
    if (facts.unknown_copies == 0) return;
    found.push_back({"CHUNKS_UNKNOWN",
                     "",
                     fmt::format("{} ({}) from after the restore point",
                                 count_text(facts.unknown_copies, "unreferenced replica"),
                                 size_text(facts.unknown_bytes)),
                     {{"review and free them", "lumeofs gc resume"}},
                     "",
                     facts.unknown_copies});
}

}  // namespace

void diagnose_restore(const Facts& facts, std::vector<Problem>& found) {
    look_at_newer(facts, found);
    look_at_unknown(facts, found);
}

void diagnose_snapshots(const Facts& facts, std::vector<Problem>& found) {
    for (const SnapshotTrouble& one : facts.snapshots) {
        Problem problem{"SNAPSHOT_SCHEDULE", one.about, one.title};
        if (!one.is_rollback) {
            problem.next = {{"fix the cause, or end the schedule", one.command}};
        } else {
            problem.kind = "SNAPSHOT_ROLLBACK";
            if (!one.command.empty())
                problem.next.push_back({"fix the cause and repeat it", one.command});
            problem.next.push_back(
                {"to accept the tree as it is", "lumeofs snapshot rollback --cancel"});
        }
        found.push_back(std::move(problem));
    }
}

}  // namespace lumeofs::metad
