// SPDX-License-Identifier: Apache-2.0
// LastChange: the session that changed an inode last (Feature::last_changes). The checks in
// metad/sessions/conflicts.h use it, because timestamps can be equal or go back.
//
// It is stored in 62 bits: from the lowest, 23 for `versions`, 6 for the session's generation and
// 33 for its counter. A value that does not fit makes a session's own changes count as foreign.
// Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/base/ids.h"

namespace lumeofs::metad {

struct LastChange {
    static constexpr int kVersionBits = 23;
    static constexpr int kSessionBits = 33;
    static constexpr uint64_t kVersionsMax = (uint64_t{1} << kVersionBits) - 1;
    static constexpr uint64_t kGenerationMask = (uint64_t{1} << kGenerationBits) - 1;

    SessionId session = {};  // 0: the leader, a mirror, or a session before format 3
    uint64_t versions = 0;   // by how much the inode's version has risen since any other's change

    // After `by` has raised the version by `steps`.
    LastChange followed_by(SessionId by, uint64_t steps) const {
        if (by.value == 0 || ((by.value & kCounterMask) >> kSessionBits) != 0) return {};
        return {by, std::min((by == session ? versions : 0) + steps, kVersionsMax)};
    }
    // Whether anybody but `own` has changed the inode between the versions `seen` and `current`.
    bool has_foreign_change(SessionId own, uint64_t seen, uint64_t current) const {
        return current < seen || current - seen > (own == session ? versions : 0);
    }

    uint64_t packed() const {
        const uint64_t id = ((session.value & kCounterMask) << kGenerationBits) |
                            ((session.value >> kCounterBits) & kGenerationMask);
        return (id << kVersionBits) | versions;
    }
    static LastChange unpacked(uint64_t bits) {
        const uint64_t id = bits >> kVersionBits;
        return {SessionId{make_id(0, id & kGenerationMask, id >> kGenerationBits)},
                bits & kVersionsMax};
    }
};

}  // namespace lumeofs::metad
