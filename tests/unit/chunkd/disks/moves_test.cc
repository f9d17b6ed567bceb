// SPDX-License-Identifier: Apache-2.0
// Moves between the disks of one store: contents, facts and sharing survive writes, power cuts and
// failing disks, and no call blocks the loop.
#include <doctest/doctest.h>

#include <cstdlib>

#include "chunkd/store/disk_set.h"
#include "chunkd/store/files/geometry.h"
#include "chunkd/store/moves/mover.h"
#include "chunkd/store/remains.h"
#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kMebibyte = 1 << 20;

// All chunks begin on /one, and /two is added while the store runs.
struct TwoDisks : StoreFixture {
    TwoDisks() {
        options.dirs = {"/one"};
        REQUIRE(open().is_ok());
        manage();
    }
    void manage() {
        mover.emplace(*store, [this] { ++restarts; });
        set.emplace(*store, [this] { ++restarts; });
    }
    Status add(const std::string& dir) {
        std::optional<Status> result;
        set->open(dir, ++options.seed, ok_status, [&](const Status& status) { result = status; });
        REQUIRE(loop.run_until([&] { return result.has_value(); }));
        options.dirs = {"/one", "/two"};
        LFS_TRY(result.value_or(Status(Errc::timeout)));
        return set->attach(dir);
    }
    void close(size_t number) {
        bool closed = false;
        set->close(number, [&] { closed = true; });
        REQUIRE(loop.run_until([&] { return closed; }));
    }
    void cut_power(uint64_t seed) {
        mover.reset();
        set.reset();
        REQUIRE(power_cycle(seed).is_ok());
        manage();
    }
    void drain() {
        mover->set_draining(0, true);
        REQUIRE(loop.run_until([this] { return mover->is_empty(0); }));
    }
    void seek_slowly() { disk.model("/one").seek = disk.model("/two").seek = 8 * kMillisecond; }
    void fill(ChunkId chunk, const Bytes& bytes, const Lineage& lineage = {}, ChunkId origin = {}) {
        WriteRecord creation = named(chunk, RecordKind::create);
        creation.lineage = lineage;
        REQUIRE(apply(creation).is_ok());
        for (uint64_t at = 0; at < bytes.size(); at += kMebibyte) {
            WriteRecord record = named(chunk, RecordKind::data);
            record.origin = origin;
            record.offset = at;
            record.length = std::min(kMebibyte, bytes.size() - at);
            REQUIRE(apply(record, View(bytes).subspan(at, record.length)).is_ok());
            store->note_commit(chunk, record.name);
        }
    }
    DiskInfo info(size_t number) const { return store->disks()[number]; }

    Quiet quiet;
    std::optional<Mover> mover;
    std::optional<DiskSet> set;
    int restarts = 0;
};

// Overwrites random blocks of kA as a server would, and remembers what was acknowledged.
struct Writer {
    Writer(TwoDisks& fixture, Bytes first) : f(fixture), acknowledged(std::move(first)) {}

    void write() {
        const uint64_t offset = next_block++ * 37 % (acknowledged.size() / kBlock) * kBlock;
        pending[offset] = pattern(kBlock, next_block);
        submit(offset);
    }
    void submit(uint64_t offset) {
        if (!f.store->prepare({kA, offset, kBlock, Access::Use::write},
                              [this, offset] { submit(offset); }))
            return;
        WriteRecord record = f.named(kA, RecordKind::data);
        record.offset = offset;
        record.length = kBlock;
        const auto done = [this, record](const Status& status) {
            if (!status.is_ok()) return;
            CHECK(std::exchange(last, record.name) < record.name);
            std::ranges::copy(pending.extract(record.offset).mapped(),
                              &acknowledged[record.offset]);
            f.store->note_commit(kA, record.name);
            if (goes_on) write();
        };
        ignore(f.store->write(record, {Buffer::copy_of(pending.at(offset)), {}}, done),
               "it stays pending");
    }
    // A block that is still being written may be old or new.
    void check() {
        Result<Bytes> found = f.get(kA, 0, acknowledged.size());
        REQUIRE(found.is_ok());
        for (const auto& [offset, block] : pending) {
            if (std::equal(block.begin(), block.end(), &(*found)[offset]))
                std::ranges::copy(block, &acknowledged[offset]);
        }
        CHECK(*found == acknowledged);
        CHECK(f.store->meta(kA)->applied >= last);
    }

    TwoDisks& f;
    Bytes acknowledged;
    std::map<uint64_t, Bytes> pending;
    WriteName last;
    uint64_t next_block = 0;
    bool goes_on = true;
};

// Everything that the store tells about a chunk, besides its bytes.
std::string facts_of(ChunkStore& store, ChunkId chunk) {
    const Result<ChunkMeta> meta = store.meta(chunk);
    REQUIRE(meta.is_ok());
    std::string text =
        std::string(as_text(meta->blob)) + std::string(as_text(meta->version_vector));
    const auto add = [&text](std::initializer_list<uint64_t> numbers) {
        for (const uint64_t number : numbers) text += " " + std::to_string(number);
        text += "\n";
    };
    add({meta->epoch.value, meta->applied.sequence, meta->commit_point.sequence, meta->length});
    add({meta->shrink_epoch.value, meta->lineage.family.value, *store.used_blocks(chunk)});
    const auto undecided = store.in_doubt(chunk);
    for (const InDoubt& one : *undecided)
        add({one.name.sequence, uint8_t(one.kind), one.session.value, one.offset, one.length});
    const auto sessions = store.session_writes(chunk);
    for (const SessionWrites& one : *sessions) {
        add({one.session.value, one.lowest_outstanding});
        for (const uint64_t number : one.done) add({number});
    }
    return text;
}

TEST_CASE("moves: a chunk keeps its holes, reservations, sessions and undecided writes") {
    TwoDisks f;
    const Bytes committed = pattern(300'001, 1);
    f.fill(kA, committed, {kB, 5});
    WriteRecord record = f.named(kA, RecordKind::set_epoch);
    record.name = {f.epoch = Epoch{4}, {}, 0};
    record.shrink_epoch = Epoch{3};
    record.blob = Bytes{'b'};
    record.version_vector = Bytes{'v'};
    REQUIRE(f.apply(record).is_ok());
    record = f.named(kA, RecordKind::zero);
    record.offset = 40 * kMebibyte;
    record.length = 100'000;
    record.reserves = true;
    REQUIRE(f.apply(record).is_ok());
    for (const uint64_t number : {7u, 9u, 12u}) {
        record = f.named(kA, RecordKind::data);
        record.session = SessionId{number % 2 + 1};
        record.write_no = number;
        record.lowest_outstanding = 6;
        record.offset = number * 9'000;
        record.length = 5'000;
        REQUIRE(f.apply(record, pattern(5'000, number)).is_ok());
    }
    REQUIRE(f.zero(kA, 200'000, 50'000).is_ok());
    const std::string facts = facts_of(*f.store, kA);
    const Bytes newest = *f.get(kA, 0, kEnd);
    const auto extents = *f.store->extents(kA, 0, kChunkSize, true);

    REQUIRE(f.add("/two").is_ok());
    f.drain();
    CHECK(*f.get(kA, 0, committed.size(), ReadView::committed) == committed);
    for (const bool checkpoints : {false, true, false}) {
        CHECK(f.info(1).chunks == 1);
        CHECK(facts_of(*f.store, kA) == facts);
        CHECK(*f.get(kA, 0, kEnd) == newest);
        CHECK(*f.store->extents(kA, 0, kChunkSize, true) == extents);
        if (checkpoints) REQUIRE(f.store->checkpoint_now().is_ok());
        f.cut_power(1);
    }
}

TEST_CASE("moves: a chunk under constant writes leaves a seeking disk without a blocking call") {
    TwoDisks f;
    Writer writer(f, pattern(8 * kMebibyte, 1));
    f.fill(kA, writer.acknowledged);
    f.fill(kB, writer.acknowledged, {kA, 1}, kA);
    const Bytes frozen = writer.acknowledged;
    REQUIRE(f.store->checkpoint_now().is_ok());
    f.seek_slowly();
    const uint64_t blocking = f.store->stats().blocking_calls;
    for (int i = 0; i < 8; ++i) writer.write();
    REQUIRE(f.add("/two").is_ok());
    f.drain();
    CHECK(writer.next_block > 100);
    writer.goes_on = false;
    REQUIRE(f.loop.run_until([&] { return writer.pending.empty(); }));
    CHECK(f.store->stats().blocking_calls == blocking);
    f.close(0);
    CHECK(f.restarts == 0);
    writer.check();
    CHECK(*f.get(kB, 0, frozen.size()) == frozen);
}

TEST_CASE("moves: a chunk that changes faster than its target can write still moves") {
    TwoDisks f;
    Writer writer(f, pattern(8 * kMebibyte, 1));
    f.fill(kA, writer.acknowledged);
    REQUIRE(f.add("/two").is_ok());
    f.loop.run_for(kSecond);
    f.disk.model("/one").seek = 2 * kMillisecond;
    f.disk.model("/two").bytes_per_second = 40 * kMebibyte;
    for (int i = 0; i < 8; ++i) writer.write();
    f.mover->set_draining(0, true);
    for (int i = 0; i < 50 && f.info(0).chunks > 0; ++i) f.loop.run_for(100 * kMillisecond);
    CHECK(f.info(0).chunks == 0);
    writer.goes_on = false;
    REQUIRE(f.loop.run_until([&] { return writer.pending.empty(); }));
    writer.check();
}

TEST_CASE(
    "moves: a power cut at any moment leaves one copy, and none lacks an acknowledged write") {
    bool has_moved = false;
    for (uint64_t cut = 1; !has_moved; cut += 2) {
        CAPTURE(cut);
        TwoDisks f;
        Writer writer(f, pattern(100 * kBlock, 1));
        f.fill(kA, writer.acknowledged);
        REQUIRE(f.add("/two").is_ok());
        f.loop.run_for(kSecond);
        f.seek_slowly();
        writer.write();
        f.mover->set_draining(0, true);
        const uint64_t last = f.disk.changes() + cut;
        REQUIRE(f.loop.run_until([&] { return f.disk.changes() >= last; }));
        has_moved = f.mover->is_empty(0);
        // Either disk may be the only one that comes back.
        f.options.dirs = {cut % 4 == 1 ? "/one" : "/two"};
        f.cut_power(cut);
        if (f.store->has(kA)) writer.check();
        f.options.dirs = {"/one", "/two"};
        f.cut_power(cut);
        CHECK(f.store->chunk_count() == 1);
        writer.check();
    }
}

TEST_CASE("moves: no write is acknowledged while a slow source still has the chunk") {
    TwoDisks f;
    Writer writer(f, pattern(100 * kBlock, 1));
    f.fill(kA, writer.acknowledged);
    REQUIRE(f.add("/two").is_ok());
    f.loop.run_for(kSecond);
    f.seek_slowly();
    f.mover->set_draining(0, true);
    REQUIRE(f.loop.run_until([&] { return f.store->list({}, 1).front().disk == 1; }));
    f.disk.model("/one").hung = true;
    writer.write();
    f.loop.run_for(kSecond);
    CHECK(writer.next_block == 1);
    SUBCASE("the source catches up") {
        f.disk.model("/one").hung = false;
        f.loop.run_for(kSecond);
        CHECK(writer.next_block > 1);
        writer.goes_on = false;
        REQUIRE(f.loop.run_until([&] { return writer.pending.empty(); }));
    }
    SUBCASE("only the source survives a power cut") {
        f.options.dirs = {"/one"};
        f.disk.model("/one").hung = false;
        f.cut_power(1);
    }
    writer.check();
}

TEST_CASE("moves: a power cut costs no chunk while a slow target syncs the handover") {
    for (uint64_t seed = 1; seed <= 4; ++seed) {
        CAPTURE(seed);
        TwoDisks f;
        const Bytes bytes = pattern(100'000, 1);
        f.fill(kA, bytes);
        REQUIRE(f.add("/two").is_ok());
        f.loop.run_for(kSecond);
        f.seek_slowly();
        f.mover->set_draining(0, true);
        REQUIRE(f.loop.run_until([&] { return f.store->list({}, 1).front().disk == 1; }));
        f.disk.model("/two").hung = true;
        f.loop.run_for(kSecond);
        f.disk.model("/two").hung = false;
        f.cut_power(seed);
        REQUIRE(f.store->has(kA));
        CHECK(*f.get(kA, 0, bytes.size()) == bytes);
    }
}

TEST_CASE("moves: a target that fails before the handover is durable costs no chunk") {
    int rollbacks = 0;
    for (uint64_t good_syncs = 0;; ++good_syncs) {
        CAPTURE(good_syncs);
        TwoDisks f;
        const Bytes bytes = pattern(100'000, 1);
        f.fill(kA, bytes);
        REQUIRE(f.add("/two").is_ok());
        f.loop.run_for(kSecond);
        f.disk.inject({sim::DiskOp::sync, "/two/wal", Errc::io, good_syncs});
        f.mover->set_draining(0, true);
        f.loop.run_for(5 * kSecond);
        CHECK(*f.get(kA, 0, bytes.size()) == bytes);
        if (f.info(1).state == DiskState::ok) break;
        CHECK(f.mover->progress().obstacle.code() == Errc::nospc);
        CHECK(Remains::locate(*f.store, kA).size() == 1);
        rollbacks += f.restarts;
    }
    CHECK(rollbacks > 0);  // each sync that is pending at the handover causes one
}

TEST_CASE("moves: versions and clones stay shared, with or without a family, across a restart") {
    for (const bool has_family : {false, true}) {
        CAPTURE(has_family);
        TwoDisks f;
        // Each descends from the one at half its number, which is not its nearest relative.
        std::map<uint64_t, Bytes> contents{{1, pattern(2 * kMebibyte, 1)}};
        f.fill(kA, contents[1]);
        for (uint64_t id = 2; id <= 14; ++id) {
            contents[id] = contents[id / 2];
            std::ranges::copy(pattern(4 * kUnitBytes, id), &contents[id][id * 8 * kUnitBytes]);
            f.fill(ChunkId{id}, contents[id], {has_family ? kA : ChunkId{}, 0}, ChunkId{id / 2});
        }
        const uint64_t used = f.info(0).space.used_bytes;
        REQUIRE(used == 2 * kMebibyte + 13 * 4 * kUnitBytes);
        REQUIRE(f.add("/two").is_ok());
        REQUIRE(f.add("/three").is_ok());
        f.options.dirs.emplace_back("/three");
        f.mover->set_draining(0, true);
        REQUIRE(f.loop.run_until([&] { return f.mover->progress().moved == 9; }));
        f.cut_power(1);
        f.drain();
        CHECK(f.store->space().used_bytes == used);
        for (const auto& [id, bytes] : contents)
            CHECK(*f.get(ChunkId{id}, 0, bytes.size()) == bytes);
    }
}

// /one is a hard disk, and /two is flash.
struct MixedDisks : TwoDisks {
    void add_flash() {
        disk.model("/two").is_flash = true;
        REQUIRE(add("/two").is_ok());
    }
    Result<uint32_t> place(ChunkId chunk, StorageClass wanted) {
        Result<uint32_t> result = Errc::timeout;
        store->place(chunk, wanted, [&](const Result<uint32_t>& blocks) { result = blocks; });
        REQUIRE(loop.run_until([&] { return result.code() != Errc::timeout; }));
        return result;
    }
    StorageClass create_on(ChunkId chunk, StorageClass wanted) {
        WriteRecord creation = named(chunk, RecordKind::create);
        creation.storage_class = wanted;
        REQUIRE(apply(creation).is_ok());
        return store->class_of(chunk);
    }
};

TEST_CASE("classes: new chunks take their class, and a balance stays within it") {
    MixedDisks f;
    for (uint64_t id = 1; id <= 4; ++id) f.fill(ChunkId{id}, pattern(kMebibyte, id));
    f.add_flash();
    f.mover->set_balancing(true);
    REQUIRE(f.loop.run_until([&] { return !f.mover->is_balancing(); }));
    CHECK(f.info(1).chunks == 0);
    for (uint64_t id = 10; id < 30; ++id) {
        const StorageClass wanted = id < 25 ? kSsd : kHdd;
        CHECK(f.create_on(ChunkId{id}, wanted) == wanted);
    }
    f.mover->set_class(1, StorageClass::of("nvme"));
    CHECK(f.store->class_of(ChunkId{10}).text() == "nvme");
    CHECK(f.place(kA, kSsd).code() == Errc::nospc);
    CHECK(f.place(ChunkId{99}, kHdd).code() == Errc::not_found);
}

TEST_CASE("classes: a chunk moves under writes, also while its disk is being drained") {
    MixedDisks f;
    Writer writer(f, pattern(4 * kMebibyte, 1));
    f.fill(kA, writer.acknowledged);
    f.add_flash();
    f.seek_slowly();
    writer.write();
    CHECK(*f.place(kA, kHdd) == 0);
    CHECK(*f.place(kA, kSsd) == 4 * kMebibyte / kBlock);
    f.mover->set_draining(1, true);
    f.loop.run_for(20 * kMillisecond);
    CHECK(f.place(kA, kHdd).code() == Errc::busy);
    REQUIRE(f.loop.run_until([&] { return f.mover->is_empty(1); }));
    f.cut_power(1);
    writer.check();
    CHECK(f.store->class_of(kA) == kHdd);
}

TEST_CASE("classes: large chunks leave a disk in use slowly, and an idle one at full speed") {
    MixedDisks f;
    Writer writer(f, pattern(kMebibyte, 1));
    f.fill(kA, writer.acknowledged);
    for (uint64_t id = 10; id < 18; ++id) f.fill(ChunkId{id}, pattern(4 * kMebibyte, id));
    f.add_flash();
    f.loop.run_for(kMinute);
    f.disk.model("/one").seek = kMillisecond / 10;
    f.disk.model("/one").bytes_per_second = 500 * kMebibyte;
    const auto time_to_move = [&](uint64_t first) {
        const Nanos began = f.loop.now();
        size_t arrived = 0;
        for (uint64_t id = first; id < first + 4; ++id)
            f.store->place(ChunkId{id}, kSsd, [&](const auto& to) { arrived += to.is_ok(); });
        REQUIRE(f.loop.run_until([&] { return arrived == 4; }));
        return f.loop.now() - began;
    };
    constexpr Nanos kReadTime = 32 * kMillisecond;
    CHECK(time_to_move(10) < 3 * kReadTime);
    writer.write();
    const Nanos in_use = time_to_move(14);
    CHECK(in_use > 20 * kReadTime);
    CHECK(in_use < 60 * kReadTime);
}

TEST_CASE("classes: relatives that are ordered one by one stay shared") {
    for (const bool has_family : {false, true}) {
        CAPTURE(has_family);
        MixedDisks f;
        std::map<uint64_t, Bytes> contents{{1, pattern(2 * kMebibyte, 1)}};
        f.fill(kA, contents[1]);
        for (uint64_t id = 2; id <= 14; ++id) {
            contents[id] = contents[id / 2];
            std::ranges::copy(pattern(4 * kUnitBytes, id), &contents[id][id * 8 * kUnitBytes]);
            f.fill(ChunkId{id}, contents[id], {has_family ? kA : ChunkId{}, 0}, ChunkId{id / 2});
        }
        const uint64_t used = f.info(0).space.used_bytes;
        f.add_flash();
        size_t arrived = 0;
        for (uint64_t i = 1; i <= 14; ++i)
            f.store->place(ChunkId{i * 5 % 14 + 1}, kSsd, [&](const auto&) { ++arrived; });
        REQUIRE(f.loop.run_until([&] { return arrived == 14; }));
        CHECK(f.info(1).chunks == 14);
        CHECK(f.info(1).space.used_bytes == used);
        for (const auto& [id, bytes] : contents)
            CHECK(*f.get(ChunkId{id}, 0, bytes.size()) == bytes);
    }
}

TEST_CASE("classes: a chunk that outgrows full flash continues on the hard disk") {
    MixedDisks f;
    f.add_flash();
    REQUIRE(f.create_on(kA, kSsd) == kSsd);
    SUBCASE("of another class") {}
    SUBCASE("of the same class") { f.mover->set_class(1, kHdd); }
    f.disk.model("/two").capacity = 1;
    f.loop.run_for(2 * kSecond);
    const Bytes piece = pattern(kMebibyte, 1);
    for (uint64_t at = 0; at < 12 * kMebibyte; at += kMebibyte) {
        bool is_ready = false;
        const Task prepare = [&] {
            is_ready = f.store->prepare({kA, at, kMebibyte, Access::Use::write}, prepare);
        };
        prepare();
        REQUIRE(f.loop.run_until([&] { return is_ready; }));
        WriteRecord record = f.named(kA, RecordKind::data);
        record.offset = at;
        record.length = kMebibyte;
        REQUIRE(f.apply(record, piece).is_ok());
    }
    CHECK(*f.get(kA, 0, kMebibyte) == piece);
    CHECK(f.store->take_displaced(0, 9) == std::vector{kA});
    CHECK(f.create_on(ChunkId{2}, kSsd) == kHdd);
    CHECK(f.place(kA, kSsd).code() == Errc::nospc);
}

TEST_CASE("moves: an unreadable block waits for repair, and then moves as unreadable") {
    TwoDisks f;
    const Bytes bytes = pattern(64 * kBlock, 1);
    f.fill(kA, bytes);
    REQUIRE(f.disk.flip_bit(f.disk.files("/one/home/").front(), 9 * kBlock, 1));
    REQUIRE(f.add("/two").is_ok());
    f.mover->set_draining(0, true);
    f.loop.run_for(3 * kSecond);
    CHECK(f.info(0).chunks == 1);
    CHECK(f.mover->progress().obstacle.code() == Errc::corrupt);
    f.drain();
    CHECK(f.store->quarantine() == std::vector<BadBlock>{{kA, 9, 1}});
    CHECK(f.get(kA, 9 * kBlock, 1).code() == Errc::corrupt);
    CHECK(*f.get(kA, 0, 9 * kBlock) == Bytes(bytes.begin(), bytes.begin() + 9 * kBlock));
    CHECK(*f.get(kA, 10 * kBlock, 54 * kBlock) == Bytes(bytes.begin() + 10 * kBlock, bytes.end()));
}

TEST_CASE("moves: a chunk that is deleted while it moves is gone from both disks") {
    TwoDisks f;
    f.fill(kA, pattern(4 * kMebibyte, 1));
    REQUIRE(f.add("/two").is_ok());
    f.seek_slowly();
    f.mover->set_draining(0, true);
    REQUIRE(f.loop.run_until([&] { return f.info(1).space.used_bytes > 0; }));
    CHECK(f.store->list({}, 10).size() == 1);
    REQUIRE(f.store->remove(kA, {}).is_ok());
    f.drain();
    CHECK(f.store->space().used_bytes == 0);
    CHECK(Remains::locate(*f.store, kA).size() == 1);  // the whole one, for a restore
}

TEST_CASE("moves: balancing evens the disks out and ends; new chunks avoid a draining disk") {
    TwoDisks f;
    for (uint64_t id = 1; id <= 20; ++id) f.fill(ChunkId{id}, pattern(8 * kUnitBytes, id));
    REQUIRE(f.add("/two").is_ok());
    f.mover->set_balancing(true);
    REQUIRE(f.loop.run_until([&] { return !f.mover->progress().is_active; }));
    CHECK(f.info(0).chunks == 10);
    CHECK(f.info(1).chunks == 10);
    // The disks take turns, so a few chunks would go to one of them in any case.
    for (uint64_t id = 21; id <= 100; ++id) {
        const size_t draining = id <= 60 ? 1 : 0;
        f.mover->set_draining(1 - draining, false);
        f.mover->set_draining(draining, true);
        f.fill(ChunkId{id}, pattern(kBlock, id));
        CHECK(f.store->list(ChunkId{id - 1}, 1).front().disk == 1 - draining);
    }
}

TEST_CASE("disk set: a disk that returns brings its chunks, and the newer of two copies stays") {
    TwoDisks f;
    f.fill(kA, pattern(5'000, 1));
    f.fill(kB, pattern(5'000, 2));
    const ChunkId newer_on_returning{77};
    f.epoch = Epoch{3};
    f.fill(newer_on_returning, pattern(5'000, 4));
    REQUIRE(f.add("/two").is_ok());
    CHECK(f.add("/one").code() == Errc::busy);
    f.close(0);
    CHECK(f.restarts == 1);
    CHECK(f.store->chunk_count() == 0);
    f.epoch = Epoch{2};
    f.fill(kB, pattern(5'000, 3));
    f.fill(newer_on_returning, pattern(5'000, 5));
    REQUIRE(f.add("/one").is_ok());
    CHECK(f.restarts == 2);
    CHECK(f.store->chunk_count() == 3);
    CHECK(*f.get(newer_on_returning, 0, 5'000) == pattern(5'000, 4));
    CHECK(*f.get(kA, 0, 5'000) == pattern(5'000, 1));
    CHECK(*f.get(kB, 0, 5'000) == pattern(5'000, 3));
    f.loop.run_for(kSecond);
    CHECK(f.info(0).trash == 1);
    CHECK(f.info(1).trash == 1);
}

TEST_CASE("disk set: a disk that hangs while it is opened delays no other, and may come later") {
    TwoDisks f;
    f.fill(kA, pattern(5'000, 1));
    f.disk.model("/slow").seek = 8 * kMillisecond;
    std::optional<Status> slow;
    f.set->open("/slow", 99, ok_status, [&](const Status& status) { slow = status; });
    REQUIRE(f.loop.run_until([&] { return *f.disk.exists("/slow/identity"); }));
    f.disk.model("/slow").hung = true;
    REQUIRE(f.add("/two").is_ok());
    f.drain();
    CHECK_FALSE(slow.has_value());
    f.disk.model("/slow").hung = false;
    REQUIRE(f.loop.run_until([&] { return slow.has_value(); }));
    REQUIRE(slow.value_or(Status(Errc::timeout)).is_ok());
    REQUIRE(f.set->attach("/slow").is_ok());
    f.mover->set_draining(1, true);
    REQUIRE(f.loop.run_until([&] { return f.mover->is_empty(1); }));
    CHECK(f.store->list({}, 1).front().disk == 2);
    CHECK(*f.get(kA, 0, 5'000) == pattern(5'000, 1));
}

}  // namespace
}  // namespace lumeofs::store
