// SPDX-License-Identifier: Apache-2.0
// Rollback: the state of a volume's latest snapshot rollback.
//
// The kind is `snapshot_schedule`, with node 0. The amount is the serial number. The word is a JSON
// object with "state", "id", "dir" and "target", and then "saved", "changes", "skipped" and "why"
// where they apply. Each save therefore adds a row: the highest serial number counts, and the
// others are erased afterwards.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct Rollback {
    enum class State : uint8_t { none, running, done, incomplete, failed, cancelled };
    struct Counts {
        uint64_t changes = 0, skipped = 0;
        bool operator==(const Counts&) const = default;
    };

    uint64_t serial = 0;  // must rise with each save
    State state = State::none;
    uint64_t id = 0;  // the serial number of its first save
    InodeId dir = {};
    uint64_t target_snapshot = 0;
    uint64_t saved_snapshot = 0;        // undoes the whole rollback; 0: not taken yet
    std::optional<Counts> counts = {};  // once an attempt has ended
    std::string why = {};               // stored only in the state `failed`

    bool operator==(const Rollback&) const = default;
    std::string_view state_name() const;
    bool fits() const;  // false: `why` is too long to be saved

    static Rollback load(const Records& records);  // State::none if there has been none
    RecordChange save() const;
    static std::vector<RecordChange> erase_superseded(const Records& records);  // the oldest first
};

}  // namespace lumeofs::metad::record
