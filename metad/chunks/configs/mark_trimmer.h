// SPDX-License-Identifier: Apache-2.0
// MarkTrimmer: shrink marks that every copy has obeyed go, so that a chunk can be
// cut again and again [6].
//
// A mark may go when every node that may hold a copy (members, the joiner, absent ones) has the
// mark's epoch, or a later one, on its disk. That is learnt by ordering the nodes to adopt the
// current configuration: the order is done when it is durable. The newest mark always stays: it
// alone tells whether a chunk was cut after a given epoch. Only chunks with several marks are
// looked at (kMarksToTrim), so an ordinary truncate costs nothing.
//
// A copy whose node is away would hold the marks up for ever: when they press (kMarksPressing), a
// member that is away is taken out, after a repair if min_write_replicas requires one. An absent
// copy is written off once the primary has checked the chunk: it goes when its node comes back, and
// a new one is filled. Chunks that have to wait for a node are left alone and looked at in turn, so
// that they hold up no others.
//
// Transitions of what is known of (chunk, node): nothing -> ordered (order given) -> epoch known
// (the node reported it done); forgotten when the chunk has few marks again, must wait for a node,
// or leadership ends. single-thread: the metad loop.
#pragma once

#include <map>
#include <vector>

#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/configs/copy_checks.h"
#include "metad/chunks/state/chunk_scan.h"
#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

inline constexpr size_t kMarksPressing = 8;

class MarkTrimmer {
public:
    MarkTrimmer(Chunkds& chunkds, ConfigService& configs, CopyChecks& checks)
        : chunkds_(chunkds), configs_(configs), checks_(checks) {}

    void tick();       // every beat
    void tick_soon();  // whenever a chunk may have been cut
    // The node has `epoch` of the chunk on its disk.
    void adopted(NodeId node, ChunkId chunk, Epoch epoch);
    void checked(ChunkId chunk);  // by its primary

private:
    struct Copy {
        Epoch epoch;         // that it is known to have
        uint64_t order = 0;  // number of the order that it was given last
    };
    using Copies = std::map<NodeId, Copy>;

    std::vector<ChunkRow> next_chunks();
    bool can_be_trimmed(const ChunkRow& row) const;
    static Copy copy_of(const Copies& copies, NodeId node);
    static Epoch least_known(const ChunkRow& row, const Copies& copies);
    void order(const ChunkRow& row, Copies* copies);
    std::optional<wire::ConfigChangeT> without_lost(const ChunkRow& row);
    void trim(wire::ApplyTrimMarksT command);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    CopyChecks& checks_;
    std::map<ChunkId, Copies> known_;    // those that are being trimmed
    std::map<size_t, ChunkScan> scans_;  // by the number of marks
    bool trimming_ = false;
    bool changing_ = false;
    bool due_ = false;
};

}  // namespace lumeofs::metad
