// SPDX-License-Identifier: Apache-2.0
// ChunkScan: a job's position in the chunk table or one of its indexes. A job reads one page per
// task, so that a table of any size does not delay heartbeats.
//
// Reading does not move the position. The job advances over the rows that it has handled, and so
// can stop within a page or read it again. The table may change between pages: a pass returns, in
// ascending order of ID, every row that exists throughout it.
// single-thread: the metad loop.
#pragma once

#include <utility>
#include <vector>

#include "metad/namespace/state_reads.h"

namespace lumeofs::metad {

template <typename Row>
struct ScanPage {
    std::vector<Row> rows;
    ChunkId last_id;  // of the last row; 0 if there is none
    // The page is not full, or reaches the end of the scan's range. It may have rows beyond it.
    bool ends_pass = false;
};

class ChunkScan {
public:
    ChunkScan() = default;
    // Over the IDs in (after, end].
    ChunkScan(ChunkId after, ChunkId end) : start_(after), end_(end), position_(after) {}

    // The next `limit` rows. ChunkReads describes the selections.
    ScanPage<ChunkRow> all(ChunkReads& state, uint32_t limit) const {
        return page_of(state.chunks(position_, limit), limit);
    }
    ScanPage<ChunkRow> of_node(ChunkReads& state, NodeId node, uint32_t limit) const {
        return page_of(state.chunks_of_node(node, position_, limit), limit);
    }
    ScanPage<ChunkRow> under_replicated(ChunkReads& state, uint32_t members, uint32_t limit) const {
        return page_of(state.under_replicated(members, position_, limit), limit);
    }
    ScanPage<ChunkRow> overfull(ChunkReads& state, uint32_t limit) const {
        return page_of(state.overfull(position_, limit), limit);
    }
    ScanPage<ChunkRow> with_marks(ChunkReads& state, size_t marks, uint32_t limit) const {
        return page_of(state.chunks_with_marks(marks, position_, limit), limit);
    }
    ScanPage<ChunkId> stripes_of_node(ChunkReads& state, NodeId node, uint32_t limit) const {
        return page_of(state.stripes_of_node(node, position_, limit), limit);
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

    bool is_mid_pass() const { return position_ != start_; }
    bool has_passed(ChunkId id) const { return id <= position_; }
    bool is_beyond_end(ChunkId id) const { return id > end_; }

private:
    static ChunkId id_of(const ChunkRow& row) { return row.id; }
    static ChunkId id_of(ChunkId id) { return id; }

    template <typename Row>
    ScanPage<Row> page_of(std::vector<Row> rows, uint32_t limit) const {
        const ChunkId last_id = rows.empty() ? ChunkId{} : id_of(rows.back());
        const bool ends_pass = rows.size() < limit || last_id >= end_;
        return {std::move(rows), last_id, ends_pass};
    }

    ChunkId start_;
    ChunkId end_{UINT64_MAX};
    ChunkId position_;
};

}  // namespace lumeofs::metad
