// SPDX-License-Identifier: Apache-2.0
// The one row that every batch writes: applied index, counters, cluster settings, totals.
//
// It is kept in memory as `State` and saved once per batch, in the batch's transaction. After a
// failed commit memory and disk differ; nothing is answered any more then (see db.h).
// Reigns that have ended are kept beside it for ever: a row for each election.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

struct State {
    uint64_t applied = 0;
    Nanos now_ns = 0;
    uint64_t history = 0;
    Reign reign;                 // of the last command
    uint64_t inode_counter = 0;  // last ones given
    uint64_t chunk_counter = 0;
    uint64_t session_counter = 0;
    uint64_t cleanup_counter = 0;
    uint64_t incarnation = 0;
    uint64_t last_fence = 0;
    uint64_t nodes_version = 0;
    bool bootstrapped = false;
    ClusterRow cluster;
    Totals totals;

    uint32_t group = 0;  // a directive keeps it

    uint64_t id_of(uint64_t counter) const { return make_id(0, cluster.generation, counter); }
    ChunkId chunk_of(uint64_t counter) const {
        return ChunkId{make_id(group, cluster.generation, counter)};
    }
    InodeId next_inode() { return InodeId{id_of(++inode_counter)}; }
    ChunkId next_chunk() { return chunk_of(++chunk_counter); }
    ChunkId last_chunk() const { return chunk_counter == 0 ? ChunkId{} : chunk_of(chunk_counter); }
    // The id was given by this very history: a chunk without a row was deleted, and is not one that
    // a restored older database has never heard of [18].
    bool gave(ChunkId chunk) const {
        const uint64_t counter = chunk.value & kCounterMask;
        return chunk == chunk_of(counter) && counter != 0 && counter <= chunk_counter;
    }
    SessionId next_session() { return SessionId{id_of(++session_counter)}; }
    // The epoch after `epoch`, in the current generation [18].
    Epoch epoch_after(Epoch epoch) const {
        return make_epoch(cluster.generation, (epoch.value & kCounterMask) + 1);
    }
};

class StateTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE state(id INTEGER PRIMARY KEY, applied INTEGER, now_ns INTEGER,"
        " history INTEGER, inode_counter INTEGER,"
        " chunk_counter INTEGER, session_counter INTEGER, cleanup_counter INTEGER,"
        " incarnation INTEGER, last_fence INTEGER, nodes_version INTEGER,"
        " bootstrapped INTEGER, cluster_high INTEGER, cluster_low INTEGER, generation INTEGER,"
        " default_replicas INTEGER,"
        " min_write_replicas INTEGER, inodes INTEGER, chunks INTEGER, bytes INTEGER,"
        " inline_bytes INTEGER, garbage INTEGER, under_replicated INTEGER,"
        " sessions INTEGER, reign INTEGER, last_command INTEGER)";
    static constexpr const char* kCreateReigns =
        "CREATE TABLE reign(id INTEGER PRIMARY KEY, last_command INTEGER)";
    explicit StateTable(Db& db);
    // False if there is no row.
    bool load(State* state);
    void save(const State& state);
    void save_ended(const Reign& reign);
    uint64_t last_command_of(uint64_t ended_reign);  // 0: there was no such reign

private:
    Statement select_;
    Statement replace_;
    Statement select_reign_;
    Statement insert_reign_;
};

}  // namespace lumeofs::metad
