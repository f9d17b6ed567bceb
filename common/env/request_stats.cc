// SPDX-License-Identifier: Apache-2.0
#include "common/env/request_stats.h"

#include <algorithm>
#include <utility>

namespace lumeofs {

Trace RequestStats::begin(std::string_view operation, SessionId session, InodeId ino) const {
    const Nanos now = loop_.now();
    return {operation, session, ino, now, now, disk_time_ ? disk_time_() : 0};
}

void RequestStats::mark(Trace& trace, Nanos TimeParts::*part) const {
    const Nanos now = loop_.now();
    const Nanos disks = disk_time_ ? disk_time_() : 0;
    const Nanos time = now - std::exchange(trace.marked, now);
    Nanos disk = std::min(time, disks - std::exchange(trace.disk_marked, disks));
    if (part == &TimeParts::recall) disk = 0;  // the disks worked for others meanwhile
    trace.parts.disk += disk;
    trace.parts.*part += time - disk;
}

void RequestStats::end(Trace trace, Nanos TimeParts::*part, bool good, uint64_t bytes) {
    mark(trace, part);
    const Nanos took = trace.marked - trace.began;
    Operation& all = operations_[trace.operation];
    all.times.add(took, trace.marked);
    all.errors += good ? 0 : 1;
    all.bytes += bytes;
    all.parts.queue += trace.parts.queue;
    all.parts.recall += trace.parts.recall;
    all.parts.disk += trace.parts.disk;
    all.parts.peers += trace.parts.peers;
    ++ended_;
    if (took < kSlowRequest) return;
    slow_.push_front({ended_, loop_.wall_now(), trace});
    if (slow_.size() > kSlowKept) slow_.pop_back();
}

Histogram RequestStats::lately() const {
    Histogram all;
    for (const auto& [name, one] : operations_) all.add(one.times.lately(loop_.now()));
    return all;
}

}  // namespace lumeofs
