// SPDX-License-Identifier: Apache-2.0
// The time with which a leader stamps its commands, and what must precede a large step of it. Pure.
#pragma once

#include "common/base/cluster_time.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {

// A larger difference between the cluster's time and the time that has passed is a step
// (retention_clock.h).
inline constexpr Nanos kClockStepMin = kMinute;
// Without Feature::clock_corrections, the trash's time follows steps up to this size. An idle
// cluster commits every ten minutes.
inline constexpr Nanos kTimeStepFollowed = 15 * kMinute;

// Saturates.
constexpr Nanos moved_time(Nanos time, Nanos by) {
    Nanos sum = 0;
    return !__builtin_add_overflow(time, by, &sum) ? sum : by > 0 ? INT64_MAX : INT64_MIN;
}

// `given`: this leader's last result, `elapsed` ago, or 0. `applied`: that of the last command.
constexpr Nanos command_time(Nanos given, Nanos elapsed, Nanos applied, Nanos wall) {
    const Nanos running = given == 0 ? 0 : given + elapsed - elapsed / kSlewDivisor;
    return next_time(std::max(running, applied), wall);
}

// Without this record, the next leader would take the time of the last command for the trash's.
// No log may therefore have a step from `applied` to `next` before it.
inline std::optional<RecordChange> trash_time_before_step(const Records& records,
                                                          Nanos applied,
                                                          Nanos next) {
    if (applied == 0 || next - applied <= kTimeStepFollowed) return std::nullopt;
    return record::TrashTime::load(records).value_or(record::TrashTime{applied}).save();
}

}  // namespace lumeofs::metad
