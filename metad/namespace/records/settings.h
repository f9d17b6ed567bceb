// SPDX-License-Identifier: Apache-2.0
// The records of `lumeofs config set`, and of the lease length that leaders pass on.
//
//   record            kind     word                     amount
//   Setting           setting  key                      value; bit 62: is_from_file
//   LongestNodeLease  setting  "longest_node_lease_ns"  length
// Pure.
#pragma once

#include <optional>
#include <string_view>

#include "common/base/settings.h"
#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct Setting {
    std::string_view key = {};  // of a SettingSpec
    uint64_t value = 0;
    // The numbers of replicas are state, so erasing their record would change nothing.
    // `config unset` therefore stores the value of the leader's file with this mark.
    bool is_from_file = false;

    // The value is clamped to the range of `spec`.
    static std::optional<Setting> load(const Records& records, const SettingSpec& spec);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// Each group has its own (metad/leader/lease_lengths.h).
struct LongestNodeLease {
    static constexpr std::string_view kKey = "longest_node_lease_ns";

    Nanos length = 0;

    static std::optional<LongestNodeLease> load(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

}  // namespace lumeofs::metad::record
