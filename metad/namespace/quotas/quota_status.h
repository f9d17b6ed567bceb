// SPDX-License-Identifier: Apache-2.0
// The state of a quota as administrators see it. Plain values; thread-compatible.
#pragma once

#include "metad/namespace/tables/owner.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

struct QuotaStatus {
    // A quota can refuse a request while it has room for smaller ones. It is reported for this
    // long, unless it gains room.
    static constexpr Nanos kRefusalShown = 10 * kMinute;

    enum class Level : uint8_t { has_room, refused, full };

    RuleRow rule;  // `ino` is a directory, or the account of an owner
    Sums used = {};
    Level level = Level::has_room;
    bool of_bytes = false;     // which limit is reached, or has refused
    bool has_default = false;  // a limit of this owner is the default one
};

}  // namespace lumeofs::metad
