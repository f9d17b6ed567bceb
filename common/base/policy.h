// SPDX-License-Identifier: Apache-2.0
// Policy: how the chunks of a file are stored. People write it `replica:3`, `ec:4+2` or
// `ec:4+2,cold=2h`. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs {

struct Policy {
    static constexpr uint32_t kDataShardsMax = 12;
    static constexpr uint32_t kParitiesMax = 4;
    static constexpr Nanos kUsualCold = kHour;

    // Also of a coded file while it is new. 0: as many as the cluster has by default.
    uint32_t replicas = 0;
    uint32_t k = 0, m = 0;  // data shards and parities; 0: it is not coded
    Nanos cold = 0;         // a chunk is coded when it has not been written to for so long

    bool is_coded() const { return k != 0; }
    uint64_t stored_in(uint64_t raw_bytes) const;  // so much data fits. Requires: replicas > 0
    std::string text() const;
    bool operator==(const Policy&) const = default;
};

// Errc::inval says what is expected.
Result<Policy> parse_policy(std::string_view text);

// "7d", "90m", "0": parse_span() reads it again, to the second.
std::string span_text(Nanos time);
Result<Nanos> parse_span(std::string_view text);  // ten years at most

}  // namespace lumeofs
