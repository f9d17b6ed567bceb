// SPDX-License-Identifier: Apache-2.0
// ClusterHistory: this metad's copy of the cluster's charts and events, in DATA_DIR/history.
//
// Each metad pulls from each other one the lines that have arrived there since it last asked. This
// needs neither a leader nor the Raft log, so the history works when the cluster does not.
// Invariant: metads that reach each other, and whose clocks agree, end up with the same lines.
//
// A cursor has an arrival number for each journal, and is valid for one start of the metad that
// gave it. With any other cursor, that metad sends everything again.
// single-thread: the metad loop.
#pragma once

#include "common/admin/asker.h"
#include "metad/admin/history/event_log.h"
#include "metad/admin/history/series.h"
#include "metad/consensus/consensus.h"

namespace lumeofs::metad {

class ClusterHistory {
public:
    // The tasks of `loop` and the answers of `asker` must end with this object.
    ClusterHistory(Loop& loop, Asker& asker, Consensus& consensus, NodeId self);

    // `start` differs between the starts of this metad.
    void open(FileSystem& fs, const std::string& dir, uint64_t start);
    void record(const Event& event);
    void flush();  // logs a failure once

    // `then` runs when each other metad has sent one page, or a second has passed.
    void pull(const Task& then);
    Json page_after(const Json& cursor) const;  // the answer to a pull

    Series& series() { return series_; }
    const EventLog& events() const { return events_; }

private:
    void pull_from(const ConsensusStatus::Member& peer, const Task& then);
    void pull_again(const ConsensusStatus::Member& peer, Nanos last_took);

    Loop& loop_;
    Asker& asker_;
    Consensus& consensus_;
    const NodeId self_;
    Series series_;
    EventLog events_;
    std::vector<Journal*> journals_;
    uint64_t start_ = 0;
    std::map<NodeId, Json> cursors_;
    bool is_failing_ = false;
};

}  // namespace lumeofs::metad
