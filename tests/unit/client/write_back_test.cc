// SPDX-License-Identifier: Apache-2.0
// The write-back's state machine as a table: events and facts, and the step that follows.
#include <doctest/doctest.h>

#include <functional>
#include <vector>

#include "client/inode/unwritten.h"

namespace lumeofs::client::write_back_test {
namespace {

using Event = std::function<void(Unwritten&)>;
using Events = std::vector<Event>;
using State = WriteBackFacts::Lease;

const Event kWrite = [](Unwritten& file) {
    file.write(file.last_change() * 100, Buffer::copy_of(Bytes(10, 'x')));
};
const Event kTouch = &Unwritten::touch;
const Event kInPlace = &Unwritten::was_in_place;
const Event kFlush = [](Unwritten& file) { file.flush_requested(false, {}); };
const Event kDataSync = [](Unwritten& file) { file.flush_requested(true, {}); };
const Event kAllocate = [](Unwritten& file) { file.allocation.requested(); };
const Event kCommit = [](Unwritten& file) { file.commit_sent(false); };
const Event kCut = [](Unwritten& file) { file.commit_sent(true); };
const Event kCharge = [](Unwritten& file) { file.recharge(0, kSecond); };
const Event kSend = [](Unwritten& file) {
    while (const auto piece = file.take_piece(file.last_change()))
        file.piece_ended(*piece, true, 1);
};
const Event kConfirm = [](Unwritten& file) {
    file.commit_answered();
    file.commit_covered(file.last_change());
    file.commit_ended(0, 1);
};
const Event kNewChunk = [](Unwritten& file) {
    ChunkRef chunk;
    file.chunks.reached(chunk, {});
};

Unwritten after(const Events& events) {
    Unwritten file;
    for (const Event& event : events) event(file);
    return file;
}

TEST_CASE("the write-back has one next step in each state") {
    using enum WriteBackStep;
    struct Row {
        Events events;
        WriteBackFacts facts;
        WriteBackStep step;
    };
    const std::vector<Row> table = {
        {{kWrite}, {}, send_pieces},
        {{kWrite, kFlush}, {.is_halted = true}, wait},
        {{kWrite, kFlush}, {.leases_count = false}, wait},
        {{kWrite, kFlush}, {.lease = State::none}, wait},
        {{kTouch, kFlush, kCommit, kConfirm}, {.lease = State::none}, finish_jobs},
        {{kWrite, kFlush, &Unwritten::discard}, {.leases_count = false}, finish_jobs},

        {{kTouch}, {.is_small = true}, wait},
        {{kTouch, kFlush}, {.is_small = true}, send_inline},
        {{kTouch}, {.lease = State::returning, .is_small = true}, send_inline},
        {{}, {.lease = State::returning, .is_small = true}, wait},
        {{kTouch, kFlush, kCommit}, {.is_small = true}, wait},

        {{kWrite, kCommit}, {}, send_pieces},
        {{kWrite, kCut}, {}, wait},
        {{kWrite, kInPlace}, {}, announce},
        {{kWrite, kInPlace, kCommit}, {}, wait},
        {{kWrite, kInPlace}, {.may_overwrite = true}, send_pieces},
        {{kWrite, kInPlace, kSend, kCommit, kConfirm, kWrite}, {}, send_pieces},

        {{kWrite, kCommit}, {.move_out_change = 1}, wait},
        {{kWrite, kCommit}, {.has_chunks = true, .move_out_change = 1}, send_pieces},
        {{kWrite}, {.move_out_change = 1, .move_refused = true}, send_pieces},
        {{kTouch, kAllocate}, {.move_out_change = 1, .move_refused = true}, send_pieces},
        {{kTouch}, {.lease = State::none, .move_refused = true}, stay_inline},
        {{kTouch, kFlush}, {.is_small = true, .has_unused_chunks = true}, return_chunks},
        {{kTouch, &Unwritten::chunks_return}, {.has_unused_chunks = true}, wait},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).next_step(table[row].facts) == table[row].step);
    }
}

TEST_CASE("a commit covers only what the chunkds have, and is sent only if it is needed") {
    using enum CommitStep::Kind;
    struct Row {
        Events events;
        WriteBackFacts facts;
        CommitStep step;
    };
    const WriteBackFacts known{.mtime_committed = true};
    const std::vector<Row> table = {
        {{kWrite, kSend}, {}, {}},
        {{kWrite, kFlush}, {}, {}},
        {{kWrite, kFlush, kSend}, {}, {commit, 1}},
        {{kWrite, kFlush, kSend, kWrite, kFlush}, {}, {commit, 1}},
        {{kWrite, kFlush, kWrite, kSend}, {}, {commit, 2}},
        {{kWrite, kFlush, kSend, kCommit}, {}, {}},
        {{kWrite, kSend}, {.lease = State::returning}, {commit, 1}},

        {{}, {.lease = State::returning}, {}},
        {{}, {.lease = State::returning, .ends_with_commit = true}, {commit, 0}},
        {{}, {.lease = State::returning, .is_exclusive = true, .ends_with_commit = true}, {}},

        {{kWrite, kFlush, kSend, kWrite}, {.move_out_change = 2}, {}},
        {{kWrite, kFlush, kSend}, {.move_out_change = 1}, {commit, 1}},
        {{kWrite, kFlush, kSend}, {.move_out_change = 1, .move_refused = true}, {}},

        {{kWrite, kDataSync, kSend}, known, {finish_jobs, 1}},
        {{kWrite, kDataSync, kSend}, {}, {commit, 1}},
        {{kWrite, kDataSync, kFlush, kSend}, known, {commit, 1}},
        {{kWrite, kDataSync, kSend, kNewChunk}, known, {commit, 1}},
        {{kWrite, kDataSync, kSend},
         {.mtime_committed = true, .size_committed = false},
         {commit, 1}},
        {{kWrite, kCharge, kDataSync, kSend},
         {.mtime_committed = true, .now = kMinute},
         {commit, 1}},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).next_commit(table[row].facts) == table[row].step);
    }
}

TEST_CASE("the pending mark ends with a flush, unless data was lost after an early close") {
    const Event create = &Unwritten::mark_pending, close = &Unwritten::closed_early;
    CHECK(after({create}).has_only_mark());
    CHECK_FALSE(after({create, &Unwritten::cancel_mark}).dirty());
    CHECK(after({create, kWrite, close}).mark() == PendingMark::in_force);
    CHECK(after({create, kWrite, kFlush, &Unwritten::failed}).mark() == PendingMark::ending);
    CHECK(after({create, kWrite, close, &Unwritten::failed, kFlush, kCommit}).mark() ==
          PendingMark::kept);
}

}  // namespace
}  // namespace lumeofs::client::write_back_test
