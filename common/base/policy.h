// SPDX-License-Identifier: Apache-2.0
// Policy: how the chunks of a file are stored. Pure. It has three forms:
//
//   replica:3@ssd                       one stage
//   replica:3@ssd,cold=7d,ec:4+2@hdd    new data, then cold data, which may also be `replica:N`
//   ec:4+2@hdd,cold=2h                  the same with the default replicas, all on one class
//
// Each `@CLASS` is optional, and so is the time of the last form.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/base/storage_class.h"

namespace lumeofs {

struct Policy {
    static constexpr uint32_t kDataShardsMax = 12;
    static constexpr uint32_t kParitiesMax = 4;
    static constexpr Nanos kUsualCold = kHour;

    // Also of a coded file while it is new. 0: as many as the cluster has by default.
    uint32_t replicas = 0;
    uint32_t k = 0, m = 0;  // data shards and parities; 0: it is not coded
    Nanos cold = 0;         // a chunk is cold when it has not been written to for so long
    // The following need Feature::storage_classes.
    uint32_t cold_replicas = 0;  // not 0: cold data stays replicated
    StorageClass hot_class = {}, cold_class = {};
    bool has_two_stages = false;  // it was written in the second form

    bool is_coded() const { return k != 0; }
    bool has_cold_stage() const { return is_coded() || cold_replicas != 0; }
    bool names_class() const { return hot_class || cold_class; }
    StorageClass final_class() const { return has_cold_stage() ? cold_class : hot_class; }
    uint32_t final_replicas() const { return cold_replicas != 0 ? cold_replicas : replicas; }
    bool needs_classes() const { return names_class() || has_two_stages; }
    uint64_t stored_in(uint64_t raw_bytes) const;  // so much data fits. Requires: replicas > 0
    std::string text() const;
    bool operator==(const Policy&) const = default;
};

// Errc::inval says what is expected.
Result<Policy> parse_policy(std::string_view text);
// As release 0.2.0 parses, to the letter of its errors: the replicated state keeps replies.
Result<Policy> parse_format_2_policy(std::string_view text);

// "7d", "90m", "0": parse_span() reads it again, to the second.
std::string span_text(Nanos time);
Result<Nanos> parse_span(std::string_view text);  // ten years at most

}  // namespace lumeofs
