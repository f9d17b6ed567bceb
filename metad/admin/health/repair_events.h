// SPDX-License-Identifier: Apache-2.0
// RepairEvents: an event when a chunkd has repaired corrupt blocks, at most one a minute for each.
// A repair ends too soon to become a problem, but it is the first sign of a failing disk.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

struct Facts;

class RepairEvents {
public:
    void follow(const Facts& facts, Nanos now, const EventSink& report_event);

private:
    struct Reported {
        std::string start;
        uint64_t blocks = 0;
        Nanos quiet_until = 0;
    };
    std::map<std::string, Reported> reported_;
};

}  // namespace lumeofs::metad
