// SPDX-License-Identifier: Apache-2.0
// SnapshotTrouble: a failing schedule or rollback, for the health report.
// Plain values; thread-compatible.
#pragma once

#include <string>

namespace lumeofs::metad {

struct SnapshotTrouble {
    bool is_rollback = false;  // else a schedule
    std::string about, title, command;
};

}  // namespace lumeofs::metad
