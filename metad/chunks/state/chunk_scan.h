// SPDX-License-Identifier: Apache-2.0
// ChunkScan: a job's position in the chunk table or one of its indexes. A job reads one page per
// task, so that a table of any size does not delay heartbeats.
//
// Reading does not move the position. The job advances over the rows that it has handled, and so
// can stop within a page or read it again. The table may change between pages: a pass returns, in
// ascending order of ID, every row that exists throughout it.
//
// A page that is not in memory has no rows and does not end the pass. It is loaded in the
// background, and the job reads it at its next tick or in `loaded`. If memory pressure keeps
// evicting it before then, the job waits for the disk, or it might never advance.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

template <typename Row>
struct ScanPage {
    std::vector<Row> rows;
    ChunkId last_id;  // of the last row; 0 if there is none
    // The page is not full, or reaches the end of the scan's range. It may have rows beyond it.
    bool ends_pass = false;
    bool is_loading = false;
};

class ChunkScan {
public:
    ChunkScan() = default;
    // Over the IDs in (after, end].
    ChunkScan(ChunkId after, ChunkId end) : start_(after), end_(end), position_(after) {}

    // The next `limit` rows. ChunkReads describes the selections. `loaded` needs a guard.
    using Loaded = std::function<void()>;
    ScanPage<ChunkRow> all(StateMachine& state, uint32_t limit, const Loaded& loaded = {}) {
        return read<ChunkRow>(state, limit, loaded, [=, &state](ChunkId after) {
            return state.chunks(after, limit);
        });
    }
    ScanPage<ChunkRow> of_node(StateMachine& state,
                               NodeId node,
                               uint32_t limit,
                               const Loaded& loaded = {}) {
        return read<ChunkRow>(state, limit, loaded, [=, &state](ChunkId after) {
            return state.chunks_of_node(node, after, limit);
        });
    }
    ScanPage<ChunkRow> under_replicated(StateMachine& state,
                                        uint32_t members,
                                        uint32_t limit,
                                        const Loaded& loaded = {}) {
        return read<ChunkRow>(state, limit, loaded, [=, &state](ChunkId after) {
            return state.under_replicated(members, after, limit);
        });
    }
    ScanPage<ChunkRow> overfull(StateMachine& state, uint32_t limit) {
        return read<ChunkRow>(
            state, limit, {}, [=, &state](ChunkId after) { return state.overfull(after, limit); });
    }
    ScanPage<ChunkRow> spreadable(StateMachine& state, uint32_t limit) {
        return read<ChunkRow>(state, limit, {}, [=, &state](ChunkId after) {
            std::vector<ChunkRow> rows;
            for (const ChunkId id : state.spreadable_chunks(after, limit)) {
                if (auto row = state.any_chunk(id)) rows.push_back(std::move(*row));
            }
            return rows;
        });
    }
    ScanPage<ChunkRow> with_marks(StateMachine& state, size_t marks, uint32_t limit) {
        return read<ChunkRow>(state, limit, {}, [=, &state](ChunkId after) {
            return state.chunks_with_marks(marks, after, limit);
        });
    }
    ScanPage<ChunkId> stripes_of_node(StateMachine& state, NodeId node, uint32_t limit) {
        return read<ChunkId>(state, limit, {}, [=, &state](ChunkId after) {
            return state.stripes_of_node(node, after, limit);
        });
    }

    // The next page begins after `id`.
    void advance_to(ChunkId id) { position_ = id; }
    // The whole page is handled.
    template <typename Row>
    void advance(const ScanPage<Row>& page) {
        if (!page.rows.empty()) advance_to(page.last_id);
    }
    // The same, for a job that begins its next pass after the last page.
    template <typename Row>
    void advance_or_restart(const ScanPage<Row>& page) {
        advance(page);
        if (page.ends_pass) restart();
    }
    void restart() { position_ = start_; }

    ChunkId position() const { return position_; }
    bool is_mid_pass() const { return position_ != start_; }
    bool has_passed(ChunkId id) const { return id <= position_; }
    bool is_beyond_end(ChunkId id) const { return id > end_; }

private:
    static constexpr int kMissesMax = 3;

    static ChunkId id_of(const ChunkRow& row) { return row.id; }
    static ChunkId id_of(ChunkId id) { return id; }

    // The rows that jobs go on to read.
    static void touch_related(StateMachine& state, const ChunkRow& row) {
        state.policy_of(row.owner);
    }
    static void touch_related(StateMachine& state, ChunkId stripe) { state.any_chunk(stripe); }

    template <typename Row, typename Select>
    ScanPage<Row> read(StateMachine& state,
                       uint32_t limit,
                       const Loaded& loaded,
                       const Select& select) {
        std::vector<Row> rows;
        const auto read_rows = [&] { rows = select(position_); };
        while (!is_loading() && !state.try_read(read_rows, {})) {
            if (++misses_ > kMissesMax) {
                read_rows();
                break;
            }
            load(state, select, position_);
        }
        if (is_loading()) {
            if (loaded) load_->waiter = loaded;
            return {{}, {}, false, true};
        }
        misses_ = 0;
        const ChunkId last_id = rows.empty() ? ChunkId{} : id_of(rows.back());
        const bool ends_pass = rows.size() < limit || last_id >= end_;
        // Otherwise a cold scan would use only every second tick.
        if (std::exchange(is_cold_, false) && !ends_pass) load(state, select, last_id);
        return {std::move(rows), last_id, ends_pass};
    }

    template <typename Select>
    void load(StateMachine& state, const Select& select, ChunkId after) {
        const auto touch = [&state, select, after] {
            for (const auto& row : select(after)) touch_related(state, row);
        };
        const auto running = std::make_shared<Load>();
        load_ = running;
        is_cold_ = !state.preload(touch, [running] {
            running->has_ended = true;
            if (running->waiter) running->waiter();
        });
        running->has_ended = !is_cold_;
    }
    bool is_loading() const { return load_ && !load_->has_ended; }

    struct Load {
        bool has_ended = false;
        Loaded waiter;
    };
    ChunkId start_;
    ChunkId end_{UINT64_MAX};
    ChunkId position_;
    std::shared_ptr<Load> load_;
    int misses_ = 0;        // since the last page
    bool is_cold_ = false;  // the last page came from the disk
};

}  // namespace lumeofs::metad
