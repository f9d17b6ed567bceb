// SPDX-License-Identifier: Apache-2.0
// The table of problems as the metad sees it: common/admin/problem_table.h, followed by the
// problems of writers. The names here hide those of that header. Pure.
#pragma once

#include <array>

#include "common/admin/problem_table.h"

namespace lumeofs::metad {

inline constexpr ProblemKind kWriterProblemKinds[] = {
    {"WRITEBACK_STUCK",
     Severity::warning,
     Concern::advice,
     "A client reaches the leader, but has been unable to store buffered writes for 10 seconds.",
     "Programs on that mount wait. The data exists only in the client's memory.",
     "Do not kill or unmount the client. Start the chunk servers that are down, or fix the "
     "firewall or route between them and the client."},
    {"WRITER_DORMANT",
     Severity::warning,
     Concern::advice,
     "A client stopped responding while it was writing: its host is suspended, cut off or down.",
     "Its last changes may exist only in its memory. Other clients do not see them.",
     "Resume or reconnect its host, and keep it mounted. If the client is gone, mount the same "
     "directory again or run `lumeofs client evict SESSION`. The session ends after a day."},
    {"CLIENT_DORMANT",
     Severity::info,
     Concern::advice,
     "A client does not respond, and the leader cannot tell whether it has unwritten changes.",
     "Other clients do not see such changes until it returns.",
     "Reconnect its host, or run `lumeofs client evict SESSION`. The session ends after a day."},
    {"FILES_INCOMPLETE",
     Severity::warning,
     Concern::advice,
     "A client created these files, but crashed, stopped responding or failed to write before "
     "their data was stored.",
     "Opening these files fails with EIO.",
     "A dormant writer completes them when it returns. Otherwise overwrite or delete them. "
     "`lumeofs status --json` lists up to 100 at a time."},
    {"CHANGES_LOST",
     Severity::warning,
     Concern::advice,
     "A client crashed with unsynced changes within the last hour, and was restarted.",
     "Files and directories that were changed just before the crash may lack those changes.",
     "Check the output of the programs that ran on that mount, and the client's log. The notice "
     "ends after an hour, or at the unmount."},
};

inline constexpr auto kProblemKinds = [] {
    std::array<ProblemKind, std::size(lumeofs::kProblemKinds) + std::size(kWriterProblemKinds)>
        all{};
    std::ranges::copy(kWriterProblemKinds,
                      std::ranges::copy(lumeofs::kProblemKinds, all.begin()).out);
    return all;
}();

constexpr const ProblemKind* find_problem_kind(std::string_view code) {
    const auto* found = std::ranges::find(kProblemKinds, code, &ProblemKind::code);
    return found == kProblemKinds.end() ? nullptr : found;
}

struct ProblemCode {
    consteval ProblemCode(const char* code) {  // NOLINT: implicit
        while (kProblemKinds.at(row).code != code) ++row;
    }
    const ProblemKind* operator->() const { return &kProblemKinds[row]; }
    size_t row = 0;
};

}  // namespace lumeofs::metad
