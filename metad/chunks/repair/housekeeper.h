// SPDX-License-Identifier: Apache-2.0
// Housekeeper: what the leader does on its own, a bounded bit every beat:
// cuts tails, works through clean-ups, and repairs: promotes where the primary is
// gone, fills new or returning replicas (first for programs that wait, then fewest copies), gives
// up on joiners that died, moves replicas away from nodes that stay offline. Garbage is handed out
// with heartbeats (node_service). The rate that repair leaves goes to the moves that
// administrators have asked for (mover.h).
//
// A node that is expected back is waited for, except by a chunk that a program waits for: if fewer
// than min_write_replicas of its members can take a write, it gets another one at once.
//
// Repair works in rounds of one command each. A round starts at every beat, when copies have ended,
// and after a round that has left both work and room for it.
//
// A node whose disk is gone (`lumeofs node readmit`) is first taken out of every configuration that
// has another member, then the next data directory that registers is its: until then nobody may
// believe that it has what it had. Its chunks are filled again as those of any node that comes
// back. single-thread: the metad loop.
#pragma once

#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/repair/cut_announcer.h"
#include "metad/chunks/repair/mover.h"
#include "metad/chunks/repair/trash_keeper.h"
#include "metad/chunks/state/chunk_scan.h"
#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class Housekeeper {
public:
    // `is_recovering`: this leader does not yet know the leases of all sessions.
    Housekeeper(Chunkds& chunkds, ConfigService& configs, std::function<bool()> is_recovering)
        : chunkds_(chunkds),
          configs_(configs),
          is_recovering_(std::move(is_recovering)),
          mover_(chunkds, configs) {}

    void tick();  // every beat, when recovered
    // A joiner was filled, or given up: the next one can be.
    void joined();
    void move();  // often: moves go on page by page
    const Mover& mover() const { return mover_; }
    ChunkWeights& weights() { return mover_.weights(); }
    ShardKeeper& shards() { return mover_.shards(); }
    ClassMover& classes() { return mover_.classes(); }

private:
    struct Search {   // for a node that has all of a chunk
        NodeId node;  // that is asked, since then
        Nanos since = 0;
        std::map<NodeId, Nanos> asked;
    };
    struct OfflineScan {
        ChunkScan scan;
        bool is_first_pass = true;
        bool is_dense = false;      // the last page had more members than a round takes
        bool found_member = false;  // in this pass
        bool is_replaced = false;   // the last pass found none, so only beats continue the scan
    };
    struct Round {
        bool is_beat = false;
        size_t begun = 0, refused = 0;     // copies, by the pace
        bool has_more = false;             // the next round need not wait for a copy to end
        size_t rows = 0;                   // that the scans have read
        size_t fewest_members = SIZE_MAX;  // of the chunks that have competed for a place
        std::vector<Candidate> candidates = {};
        bool is_held_back() const { return refused > begun; }
    };
    void clean_up();
    void follow_directives();
    void repair(bool beat);
    void start_due_round();
    void repair_short(std::vector<wire::ConfigChangeT>* changes);
    void take_out();
    void take_out_step(NodeId id);
    void repair_page(const std::vector<ChunkRow>& rows, std::vector<wire::ConfigChangeT>* changes);
    bool blocks_program(const ChunkRow& row) const;
    std::optional<NodeId> choose_target(const ChunkRow& row);
    std::optional<wire::ConfigChangeT> next_step(const ChunkRow& row);
    std::optional<wire::ConfigChangeT> elsewhere(const ChunkRow& row);
    std::optional<wire::ConfigChangeT> seek_holder(const ChunkRow& row);
    void seek_holders(std::vector<wire::ConfigChangeT>* changes);
    void repair_awaited(std::vector<wire::ConfigChangeT>* changes);
    void replace_offline(std::vector<wire::ConfigChangeT>* changes);
    std::optional<wire::ConfigChangeT> without(NodeId offline,
                                               const ChunkRow& row,
                                               const std::vector<Candidate>& candidates);
    void add_replacement(ChunkRow row, wire::ConfigChangeT* removal);
    void forget_ended_copies();
    void forget_if_ended(ChunkId chunk);
    void carry_out(Changes changes);
    void drop_garbage(NodeId id);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    std::function<bool()> is_recovering_;
    Mover mover_;
    bool cleanup_running_ = false;
    TrashKeeper trash_{chunkds_};
    CutAnnouncer cuts_{chunkds_, configs_};
    bool repair_running_ = false;
    bool beat_due_ = false, round_due_ = false;
    Round round_;
    Timer pause_{leader_.loop};           // before the next round
    std::map<ChunkId, Search> searches_;  // of lost ones
    ChunkId lost_cursor_, copies_cursor_;
    std::map<uint32_t, ChunkScan> repair_scans_;  // by the number of members
    std::map<uint32_t, ChunkScan> first_pages_;   // likewise, but they never advance
    std::map<NodeId, OfflineScan> offline_scans_;
    std::map<NodeId, ChunkScan> taking_out_;  // a step is under way
};

}  // namespace lumeofs::metad
