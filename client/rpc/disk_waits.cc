// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/disk_waits.h"

namespace lumeofs::client {

void DiskWaits::note(Nanos now, uint64_t bytes, Nanos latency, Nanos service) {
    constexpr Nanos kProcessingMax = 5 * kMillisecond;
    const Nanos number = now / kPeriod;
    Period& period = periods_[static_cast<size_t>(number) % periods_.size()];
    if (period.number != number) period = {.number = number};
    period.bytes += bytes;
    if (service > kProcessingMax && service > latency / 2) period.limited_bytes += bytes;
}

uint64_t DiskWaits::limited_rate(Nanos now) const {
    Period sum;
    for (const Period& period : periods_) {
        if (now / kPeriod - period.number >= kPeriods) continue;
        sum.bytes += period.bytes;
        sum.limited_bytes += period.limited_bytes;
    }
    return sum.limited_bytes > sum.bytes / 2 ? sum.limited_bytes : 0;
}

}  // namespace lumeofs::client
