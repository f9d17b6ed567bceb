// SPDX-License-Identifier: Apache-2.0
// The replicated queue of chunks that the planner has to look at (docs/design/PLACEMENT.md).
//
//   I38  A written chunk of a named file that does not match its policy, or will not when it is
//        cold, is in the queue, or a pending walk will reach it. The counts match the rows.
//
// Apply marks the chunks that a command has changed. A change that affects a whole tree or server
// starts a walk, which ApplyDue advances in bounded steps. Only the leader's verdicts remove
// entries, and a verdict is void if the chunk was marked again after the leader read the entry.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/tables/due_row.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

struct Tables;

struct CommandStart {
    ClusterRow cluster;
    bool has_queue = false;
};
// Before and after each command.
CommandStart begin_noting(Tables& t);
void queue_noted(Tables& t, const CommandStart& start);

wire::MetaReplyT update_due(Tables& t, const wire::ApplyDueT& op);

// As those of state_reads.h.
class DueReads {
public:
    struct FormerFile {
        Policy policy;
        Nanos changed = 0;
    };

    // Verdicts are final, so they wait for the index of all files that share a chunk.
    bool has_due_queue();
    std::optional<DueRow> due_chunk(ChunkId chunk);
    std::vector<DueRow> due_chunks(const DueRow& after, Nanos until, uint32_t limit);
    DueCounts due_counts();
    bool has_tree_walks();
    bool can_walk();  // ApplyDue.walk would do something
    std::map<NodeId, uint64_t> class_layouts();
    // That any chunk is to have. Nothing until the chunks of an older format are counted.
    std::optional<size_t> fewest_copies_wanted();
    size_t most_copies_wanted();  // valid if the former is
    CrowdingSummary crowding();
    std::vector<ChunkId> spreadable_chunks(ChunkId after, uint32_t limit);
    // Of a file that only the trash or a snapshot has, by its nearest remaining directory.
    std::optional<FormerFile> former_file(InodeId ino);

protected:
    ~DueReads() = default;

private:
    virtual Tables& tables() const = 0;
};

}  // namespace lumeofs::metad
