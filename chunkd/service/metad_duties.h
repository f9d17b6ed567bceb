// SPDX-License-Identifier: Apache-2.0
// MetadDuties: what this chunkd owes one group of metads beside data: heartbeats that say how it
// is, reports of what it holds, and what it owes the leader (GroupDuties).
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "chunkd/replication/driver.h"
#include "chunkd/service/group_duties.h"
#include "chunkd/service/holdings_report.h"
#include "common/env/loop.h"
#include "common/wire/messages.h"

namespace lumeofs::chunkd {

class MetadDuties {
public:
    struct Needs {
        std::function<void()> beat_soon;
        std::function<void(
            wire::NodeOpUnion, Nanos, std::function<void(Result<wire::ConfigReplyT>)>)>
            call;
        std::function<void(const std::vector<std::unique_ptr<wire::NodeAddressT>>&)> learn_nodes;
    };
    MetadDuties(Loop& loop,
                store::ChunkStore& store,
                replication::Driver& driver,
                NodeId self,
                Needs needs);
    ~MetadDuties();

    // A new incarnation. The fences come with the heartbeats, all before the first lease.
    void start(const wire::RegisterReplyT& reply);
    void stop();
    void fill_heartbeat(wire::HeartbeatT* beat);
    std::vector<std::unique_ptr<wire::DiskInfoT>> disks() const;
    void on_beat(const wire::HeartbeatReplyT& reply);
    void on_beat_lost();
    // At each start, to each new leader, every hour, and when a disk fails.
    void report_holdings();

private:
    Loop& loop_;
    store::ChunkStore& store_;
    replication::Driver& driver_;
    const NodeId self_;
    Needs needs_;
    uint64_t incarnation_ = 0;
    uint64_t nodes_version_ = 0;
    std::vector<ChunkId> displaced_;  // until a heartbeat that names them is answered
    bool names_displaced_ = false;    // the last heartbeat
    Nanos displaced_due_ = 0;
    uint64_t lost_sent_ = 0, lost_answered_ = 0;  // where those pages of lost chunks end
    HoldingsReport report_;
    std::unique_ptr<GroupDuties> group_;
};

}  // namespace lumeofs::chunkd
