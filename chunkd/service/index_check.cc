// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/index_check.h"

namespace lumeofs::chunkd {
namespace {

constexpr Nanos kFirstTurn = 100 * kMillisecond;  // before the first heartbeat
constexpr Nanos kTurn = 2 * kMillisecond;
constexpr Nanos kReported = 2 * kSecond;

}  // namespace

IndexCheck::IndexCheck(Loop& loop, store::ChunkStore& store, Repair repair, Task copies_gone)
    : loop_(loop), store_(store), repair_(std::move(repair)), copies_gone_(std::move(copies_gone)) {
    go_on(kFirstTurn);
}

void IndexCheck::go_on(Nanos time) {
    const Nanos began = loop_.now();
    while (loop_.now() - began < time) {
        const auto next = store_.list(checked_to_, 1);
        if (next.empty()) {
            if (gone_ == 0) return;
            copies_gone_();
            return loop_.at(loop_.now() + kReported, [this] { gone_ = 0; });
        }
        // The first turn is part of the start, and may block.
        const auto tables = replication::in_background(
            next.front().chunk, 0, kBlocksPerChunk, replication::Use::tables);
        const auto retry = lifetime_.guard([this] { go_on(kTurn); });
        if (time != kFirstTurn && !store_.prepare(tables, retry)) return;
        check(checked_to_ = next.front().chunk);
    }
    loop_.after(9 * (loop_.now() - began), [this] { go_on(kTurn); });
}

void IndexCheck::check(ChunkId chunk) {
    const auto lost = store_.check_tables(chunk);
    if (lost.code() == Errc::not_found) ++gone_;
    if (!lost || lost->empty()) return;
    damaged_.insert(chunk);
    if (!std::exchange(mending_, true)) loop_.post([this] { mend_next(); });
}

// One at a time, in a circle. A chunk that no member can mend is left to whoever reads it.
void IndexCheck::mend_next() {
    mending_ = !damaged_.empty();
    if (!mending_) return;
    const auto next = damaged_.upper_bound(mended_to_);
    mended_to_ = next == damaged_.end() ? *damaged_.begin() : *next;
    auto tried = lifetime_.guard([this](const Status& status) {
        const bool again = status.code() == Errc::busy || status.code() == Errc::unavailable;
        if (!again) damaged_.erase(mended_to_);
        loop_.after(again ? kBeat : 0, [this] { mend_next(); });
    });
    const auto lost = store_.check_tables(mended_to_);
    if (!lost || lost->empty()) return tried(Status());
    repair_(mended_to_, *lost, tried);
}

}  // namespace lumeofs::chunkd
