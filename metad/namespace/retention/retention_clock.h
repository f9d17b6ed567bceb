// SPDX-License-Identifier: Apache-2.0
// The retention clock: the cluster's time without its steps (Feature::clock_corrections).
//
// Nobody can tell a wrong clock from its correction, or from downtime, so no step counts as time
// that has passed, in either direction. The leader finds steps with its monotonic clock, and
// precedes its next command with a record::TrashTime. Apply keeps only the resulting offset.
//
//   Snapshot locks and trash entries      store their ends in retention time.
//   Maintenance, mutes, dormant sessions
//   and grace periods                     store cluster time, and move with each step.
//   Change records                        store cluster time. A mark keeps the earlier offset.
//
// Rows of the kind `trash_clock`:
//
//   row     node                word       since           until       amount
//   offset  1                                                          cluster - retention time
//   mark    last change number  "changes"  retention time  its offset
//
// Before the feature, node 0 has the lagging time instead (metad/chunks/repair/trash_clock.h).
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/apply/command_time.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

// The cluster's time minus the retention time. 0 without the feature.
Nanos clock_offset(Tables& t);
// Applies a record::TrashTime.
void set_retention_time(Tables& t, Nanos time);
// With the command that brings the feature. A deadline that began in the future begins now.
void start_retention_clock(Tables& t);

// The `time` up to which records of the block with this `number` have expired.
Nanos change_expiry(Tables& t, uint64_t number, Nanos expired_retention_time);
// The time of a record by today's clock, or later. It rises with the number.
Nanos corrected_change_time(Tables& t, const ChangeRow& row);

}  // namespace lumeofs::metad
