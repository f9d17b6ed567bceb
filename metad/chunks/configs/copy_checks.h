// SPDX-License-Identifier: Apache-2.0
// CopyChecks: copies that should be there and may not be. A node that lost a disk comes back
// without its chunks, and nobody would notice for those that are not in use: they would have a copy
// less than they are said to have, until the next disk is lost.
//
// The copies that a node reports are compared with those that it should hold. A missing one need
// not be lost (a chunk that was never written has no copies; one may have been made meanwhile), so
// nothing is concluded here: the chunk's primary is ordered to ask its members, and reports those
// without a copy as it always does. A check stays until a primary has done it.
//
// Transitions of (chunk, node): nothing -> missing (report) -> ordered (at the primary of the
// moment) -> nothing (order done; or the node is not a member any more). Forgotten when leadership
// ends: the nodes then report anew. Each turn looks at a bounded number of rows and of checks; what
// is left of a report waits. single-thread: the metad loop.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/state/chunk_scan.h"
#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class CopyChecks {
public:
    CopyChecks(Chunkds& chunkds, ConfigService& configs) : chunkds_(chunkds), configs_(configs) {}

    // A page of what a node holds: all of its chunks in that range.
    void reported(const wire::ChunkReportT& report);
    // Somebody has found that `node` has no copy.
    void doubt(ChunkId chunk, NodeId node) { missing_[chunk].nodes.insert(node); }
    // Orders a check of this chunk, which then replaces the members' reports for a few seconds.
    void check_now(const ChunkRow& row);
    bool was_just_checked(const ChunkRow& row) const;  // by its current primary
    // Every beat.
    void tick();
    // The primary has asked its members, by this order.
    void done(NodeId primary, ChunkId chunk, uint64_t order);
    size_t pending() const { return missing_.size(); }
    bool may_lack(ChunkId chunk) const { return !pages_.empty() || missing_.contains(chunk); }
    bool awaits_check(const ChunkRow& row) const;  // also if a member has not reported yet
    bool may_find_losses() const;                  // on usable nodes, beyond those that are named

private:
    struct Page {
        NodeId node;
        ChunkScan scan;                     // of the reported range
        std::map<ChunkId, WriteName> held;  // and where each ends
    };
    struct Check {
        std::set<NodeId> nodes;
        std::set<NodeId> asked;  // of them, those that the order is about
        NodeId primary;          // that was ordered, and
        uint64_t order = 0;      // the number of the order
        bool is_urgent = false;
    };
    struct Checked {
        NodeId primary;
        Incarnation incarnation;
        Nanos at = 0;
    };
    void look();
    void order(const ChunkRow& row, Check* check);
    void withdraw(const Check& check);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    std::deque<Page> pages_;
    std::map<ChunkId, Check> missing_;
    std::map<ChunkId, Checked> just_checked_;  // by check_now()
    ChunkId cursor_;
    bool promoting_ = false;
};

// Tells a chunkd whether its digest of a range differs from the copies that it should hold.
void compare_holdings(Chunkds& chunkds,
                      const wire::ChunkDigestT& op,
                      const std::function<void(const wire::ConfigReplyT&)>& answer);

}  // namespace lumeofs::metad
