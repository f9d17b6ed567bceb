// SPDX-License-Identifier: Apache-2.0
// Records can be done again on a newer state, which the argument in recovery.h rests on.
#include <doctest/doctest.h>

#include <algorithm>

#include "chunkd/store/chunks/chunk.h"
#include "common/base/prng.h"

namespace lumeofs::store {
namespace {

constexpr uint32_t kBlocks = 64;  // of the chunk that the records change

LogRecord random_record(Prng& random, uint64_t sequence) {
    LogRecord record;
    Run run;
    run.first = static_cast<uint32_t>(random.below(kBlocks));
    run.count = static_cast<uint32_t>(random.between(1, kBlocks - run.first));
    run.kind = static_cast<RunKind>(random.between(1, 3));
    record.change.kind = RecordKind::data;
    record.change.offset = uint64_t{run.first} * kBlock;
    record.change.length = uint64_t{run.count} * kBlock;
    if (run.kind == RunKind::hole && random.chance(1, 2)) {
        record.change.kind = RecordKind::truncate;
        record.change.length = record.change.offset;
        run.count = kChunkBlocks - run.first;
    } else if (run.kind == RunKind::hole) {
        record.change.kind = RecordKind::zero;
    } else {
        for (uint32_t i = 0; i < run.count; ++i) run.sums.push_back(random.next() | 1);
        for (uint32_t at = run.first / kUnitBlocks; at * kUnitBlocks < run.first + run.count;
             ++at) {
            record.units.push_back({at, static_cast<uint32_t>(random.below(1000))});
        }
    }
    record.runs.push_back(std::move(run));
    record.change.name = {Epoch{1}, Incarnation{1}, sequence};
    record.change.session = SessionId{random.between(1, 3)};
    record.change.write_no = sequence;
    record.change.lowest_outstanding = sequence - random.below(std::min<uint64_t>(sequence, 5));
    if (random.chance(1, 3)) record.change.commit_point = {Epoch{1}, Incarnation{1}, sequence / 2};
    return record;
}

void redo(Chunk& chunk, const std::vector<LogRecord>& records, size_t from) {
    for (size_t i = from; i < records.size(); ++i) {
        std::vector<Version> images(records[i].images());
        for (Version& image : images) {
            image.kind = Version::Kind::image;
            image.batch = i + 1;
        }
        CHECK(chunk.apply(records[i], std::move(images), true).empty());
    }
}

Bytes state(const Chunk& chunk) {
    ByteWriter out;
    out.bytes(encode_meta(chunk));
    for (uint32_t block = 0; block < kBlocks; ++block) {
        const Version version = chunk.newest(block);
        out.put<uint64_t>(version.sum);
        out.put<uint64_t>(version.batch);
        out.put<uint32_t>(chunk.unit_of(block / kUnitBlocks));
    }
    return out.take();
}

TEST_CASE("what a session has done on a chunk is never forgotten backwards [10]") {
    Chunk chunk(ChunkId{1});
    const SessionId session{1};
    for (uint64_t no = 1; no <= kMaxWritesPerSession; ++no) chunk.note_session(session, no, 1);
    const uint64_t next = kMaxWritesPerSession + 1;
    chunk.note_session(session, next, next);
    CHECK(chunk.sessions.front().lowest_outstanding == next);
    CHECK(chunk.sessions.front().done == std::vector<uint64_t>{next});
}

TEST_CASE("the committed view is the state at the commit point, except for rewritten blocks") {
    for (uint64_t seed = 1; seed <= 300; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        Chunk chunk(ChunkId{1});
        std::vector<std::vector<uint64_t>> states = {std::vector<uint64_t>(kBlocks, kHole)};
        for (uint64_t sequence = 1; sequence <= 12; ++sequence) {
            LogRecord record = random_record(random, sequence);
            const Run& run = record.runs.front();
            if (run.kind == RunKind::image && random.chance(1, 2)) {
                record.change.kind = RecordKind::rewrite;
                for (auto& earlier : states) std::ranges::copy(run.sums, &earlier[run.first]);
            }
            chunk.apply(record, std::vector<Version>(record.images()), false);
            states.push_back(chunk.newest_sums(0, kBlocks));
            const std::vector<uint64_t>& expected = states[chunk.meta.commit_point.sequence];
            for (uint32_t block = 0; block < kBlocks; ++block)
                REQUIRE(chunk.committed(block).sum == expected[block]);
        }
        chunk.advance_commit({Epoch{1}, Incarnation{1}, 12});
        CHECK_FALSE(chunk.has_undo_in(0, kChunkBlocks));
    }
}

TEST_CASE("records done again from any of them on end in the same state") {
    for (uint64_t seed = 1; seed <= 200; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        std::vector<LogRecord> records;
        while (records.size() < 30) records.push_back(random_record(random, records.size() + 1));
        Chunk chunk(ChunkId{1});
        redo(chunk, records, 0);
        const Bytes once = state(chunk);
        redo(chunk, records, random.below(records.size()));
        CHECK(state(chunk) == once);
    }
}

}  // namespace
}  // namespace lumeofs::store
