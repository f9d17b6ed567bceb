// SPDX-License-Identifier: Apache-2.0
// Chunks that share home units: each reads as its own model says, under power cuts at every disk
// operation, and no unit is lost or counted twice.
//
// It sees these planted bugs: store.shared_is_written, store.carried_is_shared,
// store.origin_unchecked.
#include <doctest/doctest.h>

#include <cstdlib>

#include "chunkd/store/files/geometry.h"
#include "tests/unit/chunkd/store/oracle.h"
#include "tests/unit/tier.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kShared = 64 * kBlockSize;

// As a member gets it: sums, and no bytes.
Status clone_from(StoreFixture& f, ChunkId origin, ChunkId chunk, uint64_t offset, View bytes) {
    WriteRecord record = f.named(chunk, RecordKind::data);
    record.origin = origin;
    record.offset = offset;
    record.length = bytes.size();
    Payload payload;
    for (size_t at = 0; at < bytes.size(); at += kBlockSize)
        payload.plain.push_back(checksum(bytes.subspan(at, kBlockSize)));
    const auto answer = std::make_shared<Status>(Errc::unavailable);
    LFS_TRY(f.store->write(record, payload, [answer](const Status& status) { *answer = status; }));
    f.loop.run_ready();
    return *answer;
}

// Every chunk but kA descends from kA.
Status create_in_family(StoreFixture& f, ChunkId chunk) {
    WriteRecord record = f.named(chunk, RecordKind::create);
    if (chunk != kA) record.lineage = {kA, 1};
    return f.apply(record);
}

// As a joiner gets it.
Status fill_with(StoreFixture& f, ChunkId chunk, uint64_t offset, View bytes) {
    const BlockData blocks = copied_blocks(offset, bytes);
    LFS_ASSIGN(const ChunkMeta meta, f.store->meta(chunk));
    LFS_TRY(f.store->rewrite_blocks(chunk, blocks, meta.applied, offset + bytes.size(), {}));
    f.loop.run_ready();
    return ok_status();
}

Status remove_and_purge(StoreFixture& f, ChunkId chunk) {
    LFS_TRY(f.store->remove(chunk, {}));
    LFS_TRY(f.store->purge_trash(INT64_MAX, 100, {}));
    f.loop.run_ready();
    return f.store->flush();
}

struct Pair : StoreFixture {
    Pair() {
        REQUIRE(open().is_ok());
        REQUIRE(create(kA).is_ok());
        REQUIRE(create(kB).is_ok());
        REQUIRE(put(kA, 0, bytes).is_ok());
        REQUIRE(clone_from(*this, kA, kB, 0, bytes).is_ok());
        store->note_commit(kB, store->meta(kB)->applied);
    }
    uint64_t used() { return store->space().used_bytes; }
    const Bytes bytes = pattern(kShared, 1);
};

TEST_CASE("sharing: a clone takes no space, and a write to it one unit") {
    Pair f;
    CHECK(f.used() == kShared);
    REQUIRE(f.put(kB, 5'000, pattern(10, 2)).is_ok());
    CHECK(f.used() == kShared + kUnitBytes);
    REQUIRE(f.store->checkpoint_now().is_ok());
    REQUIRE(f.power_cycle(1).is_ok());
    CHECK(*f.get(kA, 0, kShared) == f.bytes);
    REQUIRE(remove_and_purge(f, kA).is_ok());
    CHECK(f.used() == kShared);
    CHECK(*f.get(kB, 5'000, 10) == pattern(10, 2));
}

TEST_CASE("sharing: an origin with other bytes, or none, is refused") {
    Pair f;
    Bytes other = f.bytes;
    other[20'000] ^= 1;
    CHECK(clone_from(f, kA, kB, 0, other).code() == Errc::nodata);
    CHECK(clone_from(f, ChunkId{77}, kB, 0, f.bytes).code() == Errc::nodata);
    CHECK(f.used() == kShared);
}

TEST_CASE("sharing: an origin in doubt is shared if its data verifies") {
    Pair f;
    const ChunkId clone{3};
    REQUIRE(f.store->checkpoint_now().is_ok());
    bool is_intact = true;
    SUBCASE("intact") {}
    SUBCASE("its data is gone") {
        is_intact = false;
        for (const std::string& path : f.disk.files("/home/")) f.disk.blank(path, 0);
    }
    REQUIRE(f.power_cycle(1).is_ok());
    const DiskInfo disk = f.store->disks().front();
    REQUIRE(f.store->expect_log(disk.uuid, disk.log + 100).is_ok());
    REQUIRE(f.store->doubt(kA) == Doubt::all);
    REQUIRE(f.create(clone).is_ok());
    CHECK(clone_from(f, kA, clone, 0, f.bytes).code() == (is_intact ? Errc::ok : Errc::nodata));
    CHECK(f.used() == kShared);
    if (is_intact) CHECK(*f.get(clone, 0, kShared) == f.bytes);
}

TEST_CASE("sharing: a repair that was fetched before a copy does not replace it") {
    Pair f;
    BlockData older = *f.store->read(kB, 0, kUnitBytes), newer = *f.store->read(kB, kUnitBytes, 1);
    older.replaces_bad = older.deduplicate = true;
    newer.first_block = 1;
    WriteName as_of = f.store->meta(kB)->applied;
    const WriteName fetched = as_of;
    ++as_of.sequence;
    f.store->track_writes(kB, true);
    REQUIRE(f.store->rewrite_blocks(kB, newer, as_of, 0, {}).is_ok());
    REQUIRE(f.store->rewrite_blocks(kB, older, fetched, 0, {}).is_ok());
    Bytes expected = f.bytes;
    std::ranges::copy(newer.data.view(), &expected[kBlockSize]);
    REQUIRE(expected != f.bytes);
    CHECK(*f.get(kB, 0, kShared) == expected);
    CHECK(*f.get(kA, 0, kShared) == f.bytes);
}

TEST_CASE("sharing: undecided writes hide no committed bytes, whatever the other owner does") {
    Pair f;
    REQUIRE(f.zero(kB, 0, kBlockSize).is_ok());
    REQUIRE(f.put(kB, 5'000, pattern(kShared - 5'000, 2)).is_ok());
    REQUIRE(remove_and_purge(f, kA).is_ok());
    REQUIRE(f.store->checkpoint_now().is_ok());
    REQUIRE(f.create(kA).is_ok());
    for (uint64_t at = 0; at < 8 * kShared; at += kShared)
        REQUIRE(f.put(kA, at, pattern(kShared, 3)).is_ok());
    REQUIRE(f.store->checkpoint_now().is_ok());
    CHECK(*f.get(kB, 0, kShared, ReadView::committed) == f.bytes);
}

TEST_CASE("sharing: not of blocks that a checkpoint has carried home and not yet finished with") {
    StoreFixture f;
    f.options.direct_min = kChunkSize;
    f.options.checkpoint_bytes = f.options.wal_max_size;
    REQUIRE(f.open().is_ok());
    const Bytes bytes = pattern(kShared, 1);
    for (ChunkId chunk : {kA, kB, ChunkId{3}}) REQUIRE(f.create(chunk).is_ok());
    REQUIRE(f.put(kA, 0, bytes).is_ok());
    for (uint64_t at = 0; at < 10 << 20; at += 1 << 20)  // more than one slice
        REQUIRE(f.put(ChunkId{3}, at, pattern(1 << 20, 2)).is_ok());
    f.store->begin_checkpoint();
    f.loop.step();
    REQUIRE(f.store->is_checkpointing());
    REQUIRE(clone_from(f, kA, kB, 0, bytes).is_ok());
    REQUIRE(f.power_cycle(1).is_ok());
    CHECK(*f.get(kB, 0, kShared) == bytes);
}

TEST_CASE("sharing: a bad block stays bad when its chunk moves out, and can be mended") {
    Quiet quiet;
    Pair f;
    REQUIRE(f.store->checkpoint_now().is_ok());
    f.disk.flip_bit("/disk/home/000000", 0, 0);
    REQUIRE(f.put(kB, kBlockSize, pattern(kBlockSize, 2)).is_ok());
    REQUIRE(f.power_cycle(1).is_ok());
    CHECK(f.get(kB, 0, 1).code() == Errc::corrupt);
    BlockData good;
    good.data = Buffer::copy_of(View(f.bytes).first(kBlockSize));
    good.plain = {checksum(good.data.view())};
    good.hole = {false};
    for (ChunkId chunk : {kA, kB}) {
        REQUIRE(f.store->rewrite_blocks(chunk, good, f.store->meta(chunk)->applied, 0, {}).is_ok());
        CHECK(f.get(chunk, 0, kShared).is_ok());
    }
}

TEST_CASE("sharing: repair shares with a relative only if the bytes are equal") {
    StoreFixture f;
    REQUIRE(f.open().is_ok());
    const Bytes bytes = pattern(kShared, 1);
    for (ChunkId chunk : {kA, kB}) REQUIRE(create_in_family(f, chunk).is_ok());
    REQUIRE(f.put(kB, 0, bytes).is_ok());
    REQUIRE(f.store->checkpoint_now().is_ok());
    f.disk.flip_bit("/disk/home/000000", 0, 0);
    REQUIRE(fill_with(f, kA, 0, bytes).is_ok());
    CHECK(f.store->space().used_bytes == kShared + kUnitBytes);
    CHECK(*f.get(kA, 0, kShared) == bytes);
}

TEST_CASE("sharing: a unit has at most 256 owners; further clones are copies") {
    Pair f;
    for (uint64_t id = 3; id <= 258; ++id) {
        REQUIRE(f.create(ChunkId{id}).is_ok());
        REQUIRE(clone_from(f, kA, ChunkId{id}, 0, View(f.bytes).first(kUnitBytes)).is_ok());
    }
    REQUIRE(f.power_cycle(1).is_ok());
    CHECK(f.used() == kShared + 2 * kUnitBytes);
}

// One change at a time, so each chunk is as before or as after the last, block by block.
class SharingTrace {
public:
    explicit SharingTrace(uint64_t seed) : random_(seed), in_family_(seed % 2 == 1) {
        f.options.direct_min = 32 * 1024;
        f.options.home_step = 256 * 1024;
        f.options.cache_bytes = 64 * 1024;
    }

    void run(int steps) {
        for (int i = 0; i < steps; ++i) {
            const Status status = step();
            if (!f.store->usable()) return;  // the power is off
            REQUIRE_MESSAGE(status.is_ok(), status.to_string());
            before_ = after_;
        }
    }

    // The chunks that are there count from now on.
    void check() {
        std::map<ChunkId, Bytes> found;
        for (uint64_t id = 1; id <= kChunks; ++id) {
            const ChunkId chunk{id};
            if (!f.store->has(chunk)) {
                REQUIRE_FALSE((before_.contains(chunk) && after_.contains(chunk)));
                continue;
            }
            const auto bytes = f.get(chunk, 0, kEnd);
            REQUIRE_MESSAGE(bytes.is_ok(), bytes.status().to_string());
            for (uint64_t at = 0; at < kEnd; at += kBlockSize) {
                const auto fits = [&](const std::map<ChunkId, Bytes>& all) {
                    return all.contains(chunk) && std::memcmp(&all.at(chunk)[at],
                                                              &(*bytes)[at],
                                                              std::min(kBlockSize, kEnd - at)) == 0;
                };
                REQUIRE((fits(before_) || fits(after_)));
            }
            found[chunk] = *bytes;
        }
        before_ = after_ = found;
    }

    // An owner too many leaves space behind; one too few frees what another chunk still reads.
    void remove_all() {
        REQUIRE(f.store->purge_trash(INT64_MAX, 100, {}).is_ok());
        while (!after_.empty()) {
            REQUIRE(remove_and_purge(f, after_.begin()->first).is_ok());
            after_.erase(after_.begin());
        }
        CHECK(f.store->space().used_bytes == 0);
    }

    StoreFixture f;

private:
    static constexpr uint64_t kChunks = 3;

    Status step() {
        const ChunkId id{1 + random_.below(kChunks)}, other{1 + random_.below(kChunks)};
        const uint64_t what = random_.below(100);
        if (after_.try_emplace(id, kEnd).second)
            return in_family_ ? create_in_family(f, id) : f.create(id);
        if (what < 5) {
            after_.erase(id);
            return remove_and_purge(f, id);
        }
        if (what < 20) return f.store->checkpoint_now();
        if (what < 55 && other != id && after_.contains(other)) {
            const uint64_t offset = random_.below(kEnd / kBlockSize / 3) * kBlockSize;
            const View bytes =
                View(after_[other]).subspan(offset, random_.between(1, 64) * kBlockSize);
            std::ranges::copy(bytes, &after_[id][offset]);
            if (in_family_ && what < 35) return fill_with(f, id, offset, bytes);
            return clone_from(f, other, id, offset, bytes);
        }
        Change change = random_change(random_, kEnd, f, id);
        if (const auto meta = f.store->meta(id); meta && random_.chance(3, 4))
            change.record.commit_point = meta->applied;
        ChunkModel model(kEnd);
        model.bytes = after_[id];
        model.length = kEnd;
        model.apply(change.record, change.data);
        after_[id] = model.bytes;
        return f.apply(change.record, change.data);
    }

    Prng random_;
    const bool in_family_;
    std::map<ChunkId, Bytes> before_, after_;
};

// False: the trace ends before operation `op`.
bool sharing_crash_at(uint64_t seed, uint64_t op, int steps) {
    CAPTURE(seed);
    CAPTURE(op);
    SharingTrace trace(seed);
    StoreFixture& f = trace.f;
    REQUIRE(f.open().is_ok());
    const uint64_t last = f.disk.changes() + op;
    f.disk.fail_power_after(op);
    trace.run(steps);
    const bool reached = f.disk.changes() >= last;
    for (int round = 0; round < 2; ++round) {
        const Status status = f.power_cycle(seed * 1'000 + op);
        REQUIRE_MESSAGE(status.is_ok(), status.to_string());
        trace.check();
        trace.run(10);
    }
    trace.check();
    CHECK(f.store->stats().bad_blocks_seen == 0);
    trace.remove_all();
    return reached;
}

TEST_CASE("sharing: a power cut at every disk operation of a trace") {
    Quiet quiet;
    uint64_t op = 1;
    while (sharing_crash_at(1, op, 50)) ++op;
    CHECK(op > 80);
}

TEST_CASE("sharing: many random traces, cut somewhere") {
    Quiet quiet;
    const char* soak = std::getenv("LUMEO_SOAK");  // so many more traces
    const uint64_t end = short_or_long(26, 100) + (soak ? std::strtoull(soak, nullptr, 10) : 0);
    for (uint64_t seed = 2; seed < end; ++seed)
        sharing_crash_at(seed, 1 + Prng(seed).below(400), 150);
}

}  // namespace
}  // namespace lumeofs::store
