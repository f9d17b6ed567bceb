// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/chunk_problems.h"

#include <fmt/format.h>

#include "common/base/words.h"
#include "metad/admin/health/chunk_titles.h"
#include "metad/chunks/repair/planner.h"

namespace lumeofs::metad {
namespace {

// A mirror would repeat the deletion of a file, perhaps on its only good copy.
Problem::Step last_resort(const Facts& facts, const std::string& when) {
    if (!facts.mirror) return {when + ", delete the files and restore them", "lumeofs rm FILE"};
    return {when + (facts.mirror->serves || facts.mirror->is_split
                        ? ", copy the files from the other site before you delete any"
                        : ", the mirror copies the files again once their servers are online, but "
                          "not this site's snapshots"),
            "lumeofs mirror status"};
}

Problem lost_chunks(const Facts& facts) {
    std::vector<Problem::Step> next = {
        {"reattach a disk that held them; to list the files", "lumeofs chunks --state lost"},
        last_resort(facts, "if no such disk is left and the number has settled")};
    if (facts.generation > 0) {
        next.insert(next.begin(),
                    {"delete the files and snapshots that had been deleted after the restore point",
                     "lumeofs snapshot list"});
    }
    return {"CHUNKS_LOST",
            "",
            chunks_title(true,
                         {facts.lost_chunks - facts.lost_coded_chunks, "no complete replica"},
                         {facts.lost_coded_chunks, "too few intact shards"}),
            next,
            "",
            facts.lost_chunks,
            facts.lost_files};
}

}  // namespace

void look_at_chunks(const Facts& facts, std::vector<Problem>& found) {
    if (facts.lost_chunks > 0) found.push_back(lost_chunks(facts));
    if (const auto& files = facts.corrupt_files; !files.empty()) {
        found.push_back({"CHUNKS_CORRUPT",
                         "",
                         count_text(files.size(), "file") +
                             " with a block that is corrupt in every online replica" +
                             (facts.has_corrupt_shards ? " or in too many shards" : ""),
                         {},
                         "",
                         files.size(),
                         files});
    }
    const uint64_t missing = facts.count.with_fewer_than(1);
    if (missing > 0) {
        found.push_back({"CHUNKS_MISSING",
                         "",
                         chunks_title(facts.count.whole,
                                      {missing - facts.count.coded_missing, "no replica online"},
                                      {facts.count.coded_missing, "too few shards online"}),
                         {{"start a chunk server that holds them, or mount its missing disk",
                           "lumeofs chunks --state missing"}},
                         "",
                         missing,
                         facts.missing_files});
        for (const auto& [id, of] : facts.count.nodes) {
            if (of.last_copies == 0 || facts.chunkd(id) != nullptr) continue;
            found.back().next.push_back(
                {"a removed server holds some of them; if its disk is available",
                 "lumeofs node readmit " + chunkd_name(id)});
        }
        found.back().next.push_back(last_resort(facts, "if all their disks are lost"));
    }
    const uint64_t few = facts.count.all_short() - missing - facts.count.planned;
    if (few > 0) {
        Problem problem{"CHUNKS_SHORT",
                        "",
                        short_chunks_title(facts, few),
                        {{"watch the repair", "lumeofs recovery status"}},
                        "",
                        few,
                        {},
                        facts.repair};
        if (facts.count.homeless > 0)
            problem.next = {{"start or add a chunk server, or free up space", "lumeofs nodes"}};
        if (facts.repair.state == "stuck") {
            problem.kind = "REPAIR_STUCK";
            problem.next.clear();
        }
        found.push_back(std::move(problem));
    }
    if (facts.rebalance.state != "idle" && facts.rebalance.state != "done") {
        found.push_back({"REBALANCING",
                         "",
                         "chunks are moving to emptier chunk servers",
                         {{"to stop", "lumeofs rebalance stop"}}});
        found.back().task = facts.rebalance;
        if (facts.rebalance.state == "stuck") found.back().kind = "MOVE_STUCK";
    }
}

void look_at_conversions(const Facts& facts, std::vector<Problem>& found) {
    for (const auto& [what, chunks] : facts.to_convert) {
        const std::string title = fmt::format(
            "{} to be erasure-coded, waiting for {}", count_text(chunks, "chunk"), what);
        if (what == Planner::kTurn) {
            found.push_back({"CONVERTING", "", title, {}, "", chunks});
            found.back().is_routine = true;
        }
        if (what == Planner::kNodes)
            found.push_back({"CONVERSION_BLOCKED", "", title, {}, "", chunks});
    }
}

}  // namespace lumeofs::metad
