// SPDX-License-Identifier: Apache-2.0
// Pace: the copies that are being made, when the next may begin, and how far each task is.
//
// Each node has a clock of debt. A copy puts the clocks of its two nodes forward by its size at the
// allowed rate; the next one begins when both have run out. Bytes that a copy did not have to send
// (holes, blocks that were there) are given back at its end. A node whose disks have become twice
// as slow for its clients as they were at rest goes at half the rate.
//
// A target also has a few places, which bound the bytes in flight. A large chunk takes a whole
// place; up to 32 small ones share one. A move between the disks of one node pauses for users and
// can last many seconds, so these have places of their own, and no repair waits for them.
//
// All volumes led by one metad share a CopyBudget. Each chunkd reports which metads are using it,
// and these divide its rate and concurrency equally. A volume that others keep waiting may overdraw
// the budget slightly, at their expense. PURE.
#pragma once

#include <map>
#include <memory>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/rate.h"

namespace lumeofs::metad {

// The numbers are stored in a directive. slow: a quarter of the rate. fast: no limit.
enum class Speed : uint8_t { normal = 0, slow = 1, fast = 2 };

struct Purpose {
    enum Kind : uint8_t { repair, drain, rebalance, conversion, spread } kind = repair;
    NodeId node = {};  // that is drained
    auto operator<=>(const Purpose&) const = default;
};

struct CopyBudget {
    struct Node {
        Nanos free_at = 0;
        Nanos p99_at_rest = 0;
        bool strained = false;
        uint64_t in_flight_bytes = 0;  // of the copies on their way to it
        uint64_t local_bytes = 0;      // likewise, of moves between its own disks
        size_t metads = 1;             // that share it, including this one
    };

    std::map<NodeId, Node> nodes;
    Nanos repairs_until = 0;
    uint64_t begun = 0;  // copies
};

class Pace {
public:
    struct Copy {
        NodeId from, to;
        uint64_t bytes = 0;
        Purpose purpose = {};
        bool is_coded = false;  // shards are made, and no joiner is filled
        Nanos from_debt = 0, to_debt = 0;
        uint64_t in_flight_bytes = 0;  // set by begin(), like the debts
        uint64_t length = kChunkSize;  // of the chunk; 0 = not known
    };
    struct Tally {
        uint64_t done = 0;
        Nanos began = 0;
        Nanos moved = 0;  // when it began, or a copy was done
        Rate copies, bytes;
    };

    // For each node. A rate of 0 is no limit.
    Pace(uint64_t bytes_per_second,
         size_t at_once,
         std::shared_ptr<CopyBudget> budget = std::make_shared<CopyBudget>())
        : rate_(bytes_per_second), at_once_(at_once), budget_(std::move(budget)) {}
    ~Pace();
    Pace(const Pace&) = delete;
    Pace& operator=(const Pace&) = delete;

    void set_speed(Speed speed);
    void set_rate(uint64_t bytes_per_second);
    void note_disks(NodeId node, Nanos p99, Nanos now);
    void share_with(NodeId node, size_t other_metads) { nodes_[node].metads = other_metads + 1; }
    bool uses(NodeId node, Nanos now) const;  // any volume led by this metad

    bool has_place(NodeId to) const;
    bool allows(const Copy& copy, Nanos now);
    void begin(ChunkId chunk, Copy copy, Nanos now);
    void finish(ChunkId chunk, uint64_t copied, Nanos now);
    void give_up(ChunkId chunk);
    const std::map<ChunkId, Copy>& under_way() const { return copies_; }
    bool is_under_way(Purpose purpose) const;

    // Repair has a copy to make: moves give way to it for a moment, unless it keeps failing.
    void note_repair(Nanos now, ChunkId chunk = {});
    bool repairs(Nanos now) const { return now < budget_->repairs_until; }

    Tally tally(Purpose purpose) const;
    void forget(Purpose purpose) { tallies_.erase(purpose); }

private:
    using Node = CopyBudget::Node;

    bool has_place(const Copy& copy, size_t extra) const;
    uint64_t in_flight_bytes(const Copy& copy);
    Nanos charge(NodeId node, uint64_t bytes, Nanos now);
    void end(std::map<ChunkId, Copy>::iterator copy, double unsent_share);

    uint64_t rate_;
    const size_t at_once_;
    Speed speed_ = Speed::normal;
    const std::shared_ptr<CopyBudget> budget_;
    std::map<NodeId, Node>& nodes_ = budget_->nodes;
    Nanos asked_at_ = 0, waits_since_ = 0;
    uint64_t last_begun_ = 0;                     // CopyBudget::begun after this volume's last copy
    std::map<ChunkId, uint32_t> failed_repairs_;  // consecutive
    std::map<ChunkId, Copy> copies_;
    std::map<Purpose, Tally> tallies_;
};

}  // namespace lumeofs::metad
