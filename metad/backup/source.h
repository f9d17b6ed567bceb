// SPDX-License-Identifier: Apache-2.0
// Source: the bytes of one backup file as a running metad gives them, a piece in each task.
//
// A full one reads a pinned snapshot, so commands go on meanwhile, and it is the state of one
// index. A log reads entries that are applied, and so committed. single-thread: the metad loop.
#pragma once

#include "common/backup/format.h"
#include "metad/consensus/driver.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::backup {

Position position_of(const metad::StateMachine& state);

struct Metad {
    Loop& loop;
    consensus::RaftDriver& raft;
    metad::StateMachine& state;
    NodeId self;
    metad::ClusterReads& cluster = state;  // it has the schedule
    uint32_t group = 0;
};

class Source {
public:
    using Made = std::function<void(Result<std::shared_ptr<Source>>)>;

    // Of the state as it is now. busy: an older one is pinned. `made` may come from inside.
    static void full(const Metad& metad, Made made);
    // Of all that was applied behind `from`.
    static std::shared_ptr<Source> log(const Metad& metad, const Position& from);

    // The head, each piece, the tail, and then nothing.
    Result<Bytes> next();

private:
    using Pieces = std::function<Result<Bytes>()>;  // empty at the end
    Source(const Metad& metad, Kind kind, const Position& from, Pieces pieces);

    Head head_;
    Pieces pieces_;  // null behind the tail
    Encoder encoder_;
    bool begun_ = false;
};

}  // namespace lumeofs::backup
