// SPDX-License-Identifier: Apache-2.0
// ChunkMove: moves one replica or shard to another disk of the store, while it is in use.
// Replication and the metad do not notice: the chunk keeps its epoch, and the node its role.
//
// Invariant: exactly one copy is visible, and every copy that a restart could choose has every
// acknowledged record.
//
//   copy       The target gets a hidden chunk of epoch 0, which a restart discards. Blocks whose
//              checksums differ are copied, in passes. From the third pass on, changes of the chunk
//              are held back for most of the time, so that the passes end.
//   hand over  In a task that finds no difference, one log batch gives the copy its epoch and all
//              other facts. The copy becomes visible, and the source hidden.
//   discard    Once that batch is durable, the source goes to the trash. Until that is durable too,
//              a restart could choose either copy, so no later record is acknowledged.
//
// Only ordinary log records are written. single-thread: the chunkd loop.
#pragma once

#include <optional>
#include <unordered_map>

#include "chunkd/store/disk/disk.h"
#include "chunkd/store/moves/move_gate.h"
#include "common/base/lifetime.h"

namespace lumeofs::store {

// For the shared units of a source disk: a chunk that has already taken each to the target.
struct MovedUnits {
    void note(Disk& source, const ChunkKey& key);  // its tables must be in memory
    ChunkId owner(uint32_t unit) const;            // or 0

    std::unordered_map<uint32_t, ChunkId> owners;
    std::map<ChunkId, WriteName> applied;  // of the owners, when they moved
    bool is_hint = false;  // units may have been reused since, so the target compares the bytes
};

class ChunkMove {
public:
    struct Parts {
        Loop& loop;
        MoveGate& gate;
        std::shared_ptr<Disk> from, to;
        MovedUnits& moved;
        Rate& rate;
    };
    // Unreadable blocks end the move with Errc::corrupt, or with `accepts_damage` stay unreadable.
    // `done` may destroy the move. Unless it is ok, the chunk is still at the source. With
    // Errc::nodata the target has failed after the handover, and the source is hidden.
    ChunkMove(Parts parts, ChunkId chunk, bool accepts_damage, Done done);
    ~ChunkMove() {
        if (owns_chunk_) parts_.gate.end_move(id_);
    }

    void hurry() { is_urgent_ = true; }  // a write waits for it
    // The first pass then pauses between pieces while can_wait_for_users() holds for the source.
    void yield_to_users() { yields_ = true; }
    static bool can_wait_for_users(Disk& source);

private:
    struct Span {
        uint32_t first = 0, end = 0;
    };

    Task retry();
    IoPriority priority() const;
    void step();
    Status check_disks() const;
    Status advance();
    Status create(const Chunk& source);
    std::optional<Span> next_difference(const Chunk& source, const Chunk& copy) const;
    void begin_pass();
    void hold_changes();
    bool plan_sharing(const Chunk& source, const Span& span);
    Status read_piece(const Chunk& source, Span span);
    Status write_piece();
    void schedule_next_piece();
    bool load_undo(Chunk& source);
    Status hand_over(Chunk& source);
    void handed_over(const Status& status);
    void abort(const Status& why);
    void finish(const Status& status);

    const Parts parts_;
    const ChunkId id_;
    const bool accepts_damage_;
    const Done done_;
    const bool owns_chunk_ = parts_.gate.begin_move(id_);
    bool created_ = false, is_urgent_ = false, yields_ = false;
    Nanos read_began_ = 0, read_time_ = 0;  // of the last piece
    uint32_t pass_ = 0, holds_ = 0;
    uint32_t cursor_ = 0;          // the next block to compare
    uint32_t unshared_until_ = 0;  // the target has refused to share blocks below this one
    std::optional<BlockData> piece_;
    uint64_t length_ = 0;        // of the source, when piece_ was read
    std::vector<uint32_t> bad_;  // blocks that were copied as unreadable
    Timer hold_timer_;
    Lifetime running_;
};

}  // namespace lumeofs::store
