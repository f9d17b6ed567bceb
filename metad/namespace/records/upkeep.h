// SPDX-License-Identifier: Apache-2.0
// The records that steer background work and health reports.
//
//   record       kind         node  word  until        amount
//   Mute         mute         or 0  code  its end
//   Rebalance    rebalance                finished_at  chunks_moved
//   ReplicaPass  rebalance    1     goal               position
//   RepairSpeed  speed                                 speed
//   TrashTime    trash_clock                           time
//   ClockOffset  trash_clock  1                        offset
// Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct Mute {
    NodeId node = {};       // 0: all nodes
    std::string code = {};  // of the problem
    Nanos until = 0;        // wall clock

    // Of exactly this node. Nothing if it has ended.
    static std::optional<Mute> load(const Records& records,
                                    NodeId node,
                                    std::string_view code,
                                    Nanos wall_now);
    static std::vector<Mute> load_all(const Records& records);  // also those that have ended
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

struct Rebalance {
    Nanos finished_at = 0;      // wall clock
    uint64_t chunks_moved = 0;  // once it has finished
    Nanos since = 0;

    bool is_running() const { return finished_at == 0; }
    static std::optional<Rebalance> load(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// How far the older chunks have been given a new number of replicas. Erase it before saving one
// with another goal.
struct ReplicaPass {
    static constexpr ChunkId kComplete{INT64_MAX};
    std::string goal = {};
    ChunkId position = {};

    static std::string goal_of(uint32_t usual, uint32_t floor);
    static std::optional<ReplicaPass> load(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

struct RepairSpeed {
    uint8_t speed = 0;  // Speed of metad/placement/pace.h

    static RepairSpeed load(const Records& records);  // normal if none is stored
    RecordChange save() const;
};

// The time by which the trash expires. With Feature::clock_corrections, apply turns it into a
// ClockOffset. Without, it is stored while it lags behind the cluster's.
struct TrashTime {
    Nanos time = 0;

    static std::optional<TrashTime> load(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// The cluster's time minus the retention time (retention_clock.h). Only apply saves it.
struct ClockOffset {
    static constexpr NodeId kNode{1};
    Nanos offset = 0;

    static ClockOffset load(const Records& records);
};

// Erases the first Maintenance, Mute or Rebalance that ended before this wall time.
std::optional<RecordChange> erase_one_ended_before(const Records& records, Nanos wall);

}  // namespace lumeofs::metad::record
