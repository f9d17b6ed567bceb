// SPDX-License-Identifier: Apache-2.0
// DiskWaits: whether the large transfers of the last second, in one direction, were limited by the
// servers' disks. Only then does a stream gain from using several chunks at once.
// Pure; guarded by its owner.
#pragma once

#include <array>
#include <cstdint>

#include "common/base/limits.h"

namespace lumeofs::client {

class DiskWaits {
public:
    // `service`: the part of `latency` that the transfer has spent in the server.
    void note(Nanos now, uint64_t bytes, Nanos latency, Nanos service);
    // Bytes per second of the transfers that waited mainly in a server; 0 unless most did.
    uint64_t limited_rate(Nanos now) const;

private:
    static constexpr Nanos kPeriods = 10;
    static constexpr Nanos kPeriod = kSecond / kPeriods;
    struct Period {
        Nanos number = 0;
        uint64_t bytes = 0;
        uint64_t limited_bytes = 0;
    };
    std::array<Period, kPeriods> periods_;
};

}  // namespace lumeofs::client
