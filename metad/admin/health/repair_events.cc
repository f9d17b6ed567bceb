// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/repair_events.h"

#include "common/base/words.h"
#include "metad/admin/health/facts.h"

namespace lumeofs::metad {

void RepairEvents::follow(const Facts& facts, Nanos now, const EventSink& report_event) {
    for (const auto& [name, seen] : facts.seen) {
        const uint64_t blocks = seen.status.repaired_blocks;
        Reported& last = reported_[name];
        if (const std::string& start = seen.status.start;
            start != last.start || blocks < last.blocks)
            last = {start, 0, 0};
        if (blocks == last.blocks || now < last.quiet_until) continue;
        last.blocks = blocks;
        last.quiet_until = now + kMinute;
        report_event(LogLevel::warn,
                     "BLOCKS_REPAIRED",
                     name,
                     fmt::format("{} has repaired {} since it started: check its disks",
                                 name,
                                 count_text(blocks, "corrupt block")));
    }
}

}  // namespace lumeofs::metad
