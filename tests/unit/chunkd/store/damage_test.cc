// SPDX-License-Identifier: Apache-2.0
// Bits that change on the disk: every one is met with an error or was in no use; no reader ever
// gets other bytes than were written.
#include <doctest/doctest.h>

#include "common/base/log.h"
#include "tests/unit/chunkd/store/oracle.h"

namespace lumeofs::store {
namespace {

struct Filled : StoreFixture {
    Filled() {
        REQUIRE(open().is_ok());
        REQUIRE(create(kA).is_ok());
        REQUIRE(put(kA, 0, pattern(300'000, 1)).is_ok());
        REQUIRE(put(kA, 1000, pattern(50'000, 2)).is_ok());
        store->note_commit(kA, {Epoch{1}, Incarnation{1}, sequence});
        REQUIRE(put(kA, 390'000, pattern(10, 3)).is_ok());
        model = *get(kA, 0, kEnd);
    }
    // Every block is as it was or refused; returns how many were refused.
    int check() {
        int refused = 0;
        for (uint64_t from = 0; from + 4096 <= kEnd; from += 4096) {
            std::vector<uint32_t> bad;
            auto data = store->read(kA, from, 4096, ReadView::newest, &bad);
            if (!data.is_ok()) {
                REQUIRE(data.code() == Errc::corrupt);
                REQUIRE(bad == std::vector<uint32_t>{static_cast<uint32_t>(from / 4096)});
                ++refused;
                continue;
            }
            REQUIRE(std::equal(model.begin() + static_cast<ptrdiff_t>(from),
                               model.begin() + static_cast<ptrdiff_t>(from + 4096),
                               data->data.view().begin()));
        }
        return refused;
    }
    std::string file(const std::string& part) {
        for (const std::string& path : disk.files()) {
            if (path.find(part) != std::string::npos) return path;
        }
        return "";
    }
    Bytes model;
};

TEST_CASE_FIXTURE(Filled, "a flipped bit at home is met, repaired, and leaves the list") {
    REQUIRE(store->checkpoint_now().is_ok());
    const auto copy = store->read(kA, 0, 300'000);
    const WriteName as_of = store->meta(kA)->applied;
    for (uint64_t at = 0; at < 300'000; at += 50'021) REQUIRE(disk.flip_bit(file("/home/"), at, 3));
    CHECK(check() == 6);
    CHECK(store->quarantine().size() == 6);
    // A small write into such a block must not bury the damage.
    std::vector<uint32_t> bad;
    CHECK(put(kA, 5, pattern(1, 1)).code() == Errc::corrupt);
    WriteRecord record = named(kA, RecordKind::data);
    record.offset = 7;
    record.length = 1;
    CHECK(submit(record, pattern(1, 1), nullptr, &bad).code() == Errc::corrupt);
    CHECK(bad == std::vector<uint32_t>{0});
    REQUIRE(store->rewrite_blocks(kA, *copy, as_of, 0, {}).is_ok());
    loop.run_ready();
    CHECK(check() == 0);
    CHECK(store->quarantine().empty());
}

TEST_CASE_FIXTURE(Filled, "a sector that cannot be read is one bad block, and repair mends it") {
    set_log_hook([](LogLevel, std::string_view) {});
    REQUIRE(store->checkpoint_now().is_ok());
    const auto copy = store->read(kA, 0, 300'000);
    const WriteName as_of = store->meta(kA)->applied;
    REQUIRE(disk.spoil(file("/home/"), 123'456));
    std::vector<uint32_t> bad;
    CHECK(store->read(kA, 0, 300'000, ReadView::newest, &bad).code() == Errc::corrupt);
    CHECK(bad == std::vector<uint32_t>{123'456 / 4096});
    CHECK(store->quarantine().size() == 1);
    REQUIRE(reopen().is_ok());
    CHECK(check() == 1);
    REQUIRE(store->rewrite_blocks(kA, *copy, as_of, 0, {}).is_ok());
    loop.run_ready();
    REQUIRE(store->checkpoint_now().is_ok());
    REQUIRE(reopen().is_ok());
    CHECK(check() == 0);
    set_log_hook({});
}

TEST_CASE_FIXTURE(Filled, "a block that no copy has is an error, and costs nothing else") {
    const Quiet quiet;
    BlockData lost;
    lost.first_block = 3;
    lost.data = Buffer::copy_of(Bytes(2 * kBlockSize));
    lost.plain = {12, 34};  // as they are stored elsewhere
    lost.hole = {false, false};
    lost.lost = true;
    const WriteName as_of = store->meta(kA)->applied;
    REQUIRE(store->rewrite_blocks(kA, lost, as_of, 0, {}).is_ok());
    REQUIRE(put(kA, 200'000, pattern(5000, 4)).is_ok());
    model = *get(kA, 5 * kBlockSize, kEnd - 5 * kBlockSize);
    SUBCASE("after a power cut, when nothing vouches for the end of the log but itself") {
        REQUIRE(power_cycle(1).is_ok());
    }
    SUBCASE("at home") {
        REQUIRE(store->checkpoint_now().is_ok());
        REQUIRE(reopen().is_ok());
    }
    CHECK(store->doubt(kA) == Doubt::none);
    CHECK(*store->block_checksums(kA, 3, 2) == lost.plain);
    CHECK(get(kA, 3 * kBlockSize, 1).code() == Errc::corrupt);
    CHECK(get(kA, 4 * kBlockSize, 1).code() == Errc::corrupt);
    CHECK(*get(kA, 5 * kBlockSize, kEnd - 5 * kBlockSize) == model);
    REQUIRE(put(kA, 3 * kBlockSize, pattern(2 * kBlockSize, 5)).is_ok());
    CHECK(*get(kA, 3 * kBlockSize, 2 * kBlockSize) == pattern(2 * kBlockSize, 5));
}

// Of a log most is old. The rest was synced, and others know how far.
TEST_CASE("a sector of the log that cannot be read does not keep the disk from opening") {
    set_log_hook([](LogLevel, std::string_view) {});
    Filled f;
    for (uint64_t i = 0; i < 6; ++i) {
        REQUIRE(f.put(kA, 0, pattern(4 << 20, i)).is_ok());
        REQUIRE(f.store->checkpoint_now().is_ok());
    }
    const Bytes data = *f.get(kA, 0, 4 << 20);
    f.loop.run_for(kSecond);
    for (const std::string& path : f.disk.files()) {
        if (path.find("/wal/") == std::string::npos) continue;
        for (const uint64_t at : {uint64_t{0}, uint64_t{1} << 20, f.disk.size_of(path) - 1}) {
            CAPTURE(path);
            CAPTURE(at);
            const auto before = f.disk.image();
            REQUIRE(f.disk.spoil(path, at));
            REQUIRE(f.reopen().is_ok());
            CHECK(f.store->usable());
            CHECK(f.store->doubt(kA) == Doubt::none);
            CHECK(*f.get(kA, 0, 4 << 20) == data);
            f.store.reset();
            f.disk.kill_process();
            f.disk.restore(*before);
            REQUIRE(f.open().is_ok());
        }
    }
    set_log_hook({});
}

TEST_CASE("a sector of the newest data that cannot be read does not keep the disk from opening") {
    set_log_hook([](LogLevel, std::string_view) {});
    Filled f;
    REQUIRE(f.store->checkpoint_now().is_ok());
    const Bytes newest = pattern(1 << 20, 7);
    REQUIRE(f.put(kA, 1 << 20, newest).is_ok());  // goes straight home
    const auto before = f.disk.image();
    const std::string home = f.file("/home/");
    for (uint64_t at = 0; at < f.disk.size_of(home); at += uint64_t{64} << 10) {
        CAPTURE(at);
        REQUIRE(f.disk.spoil(home, at));
        REQUIRE(f.reopen().is_ok());
        CHECK(f.store->usable());
        const auto data = f.get(kA, 1 << 20, 1 << 20);
        CHECK(((data.is_ok() && *data == newest) || f.store->doubt(kA) == Doubt::all));
        f.store.reset();
        f.disk.kill_process();
        f.disk.restore(*before);
        REQUIRE(f.open().is_ok());
    }
    set_log_hook({});
}

TEST_CASE_FIXTURE(Filled, "scrub finds what nobody reads") {
    REQUIRE(store->checkpoint_now().is_ok());
    REQUIRE(disk.flip_bit(file("/home/"), 123'456, 0));
    std::vector<BadBlock> found;
    while (store->scrub_rounds() == 0) {
        for (const BadBlock& bad : store->scrub(16)) found.push_back(bad);
    }
    CHECK(found.size() == 1);
    CHECK(store->quarantine() == found);
}

TEST_CASE_FIXTURE(Filled, "swapped and misplaced blocks do not verify") {
    REQUIRE(store->checkpoint_now().is_ok());
    auto opened = disk.open(file("/home/"), {});
    Bytes one(4096);
    REQUIRE((*opened)->read_at(0, one).is_ok());
    REQUIRE((*opened)->write_at(8192, one).is_ok());
    CHECK(check() == 1);
}

TEST_CASE("every kind of flip in log and index is met or harmless") {
    set_log_hook([](LogLevel, std::string_view) {});
    int refused_open = 0;
    int refused_reads = 0;
    int in_doubt = 0;
    for (uint64_t round = 0; round < 300; ++round) {
        CAPTURE(round);
        Filled f;
        if (round % 2 == 0) REQUIRE(f.store->checkpoint_now().is_ok());
        REQUIRE(f.put(kA, 200'000, pattern(20'000, 9)).is_ok());
        REQUIRE(f.put(kA, 50'000, pattern(20'000, 10)).is_ok());
        const Bytes before_last = *f.get(kA, 0, kEnd);
        REQUIRE(f.put(kA, 1, pattern(1, 11)).is_ok());  // vouches for the batches before
        f.model = *f.get(kA, 0, kEnd);
        f.store.reset();
        f.loop.drop_all();
        f.disk.kill_process();
        const std::string path = f.file(round % 3 == 0 ? "/index/" : "/wal/");
        Prng random(round);
        const uint64_t size = round % 3 == 0 ? 6'000 : 500'000;
        const auto bit = static_cast<int>(random.below(8));
        if (!f.disk.flip_bit(path, random.below(size), bit)) continue;
        const Status opened = f.open();
        if (!opened.is_ok()) {
            CHECK(opened.code() == Errc::corrupt);
            ++refused_open;
            continue;
        }
        if (f.store->doubt(kA) == Doubt::all) {
            ++in_doubt;
            continue;
        }
        // The very last batch may have been taken for a torn one: nothing vouches for it yet. All
        // else is there or refused.
        if (f.store->meta(kA).is_ok() && f.store->meta(kA)->applied.sequence < f.sequence) {
            REQUIRE(f.store->meta(kA)->applied.sequence == f.sequence - 1);
            f.model = before_last;
        }
        refused_reads += f.check() > 0 ? 1 : 0;
    }
    set_log_hook({});
    CHECK(refused_open + in_doubt > 5);
    CHECK(refused_reads > 5);
}

// Its metadata lies in an older file of the index, which no start reads through.
TEST_CASE("a removed chunk whose metadata rots costs its space, not the disk") {
    set_log_hook([](LogLevel, std::string_view) {});
    Filled f;
    REQUIRE(f.create(kB).is_ok());
    REQUIRE(f.store->remove(kA, {}).is_ok());
    f.loop.run_ready();
    REQUIRE(f.store->checkpoint_now().is_ok());
    const std::string older = f.file("/index/");
    uint64_t size = 0;
    for (int more = 2; more > 0;) {
        for (const uint64_t page : {0, 2, 4, 6}) {  // MiB: each has a record of its own
            REQUIRE(f.put(kB, page << 20, pattern(1, f.sequence)).is_ok());
        }
        REQUIRE(f.store->checkpoint_now().is_ok());
        const auto files = f.disk.files();
        if (std::count_if(files.begin(), files.end(), [](const std::string& path) {
                return path.find("/index/") != std::string::npos;
            }) > 1) {
            --more;
        }
        REQUIRE(++size < 1000);
    }
    REQUIRE(f.reopen().is_ok());
    REQUIRE(f.store->trash(10).size() == 1);
    for (uint64_t at = 0; f.disk.flip_bit(older, at, 1); at += 64) continue;
    CHECK(*f.store->purge_trash(INT64_MAX, 10, {}) == 1);
    f.loop.run_ready();
    CHECK(f.store->trash(10).empty());
    REQUIRE(f.reopen().is_ok());  // the log says once more that it was purged
    CHECK(f.store->disks()[0].state == DiskState::ok);
    CHECK(f.store->trash(10).empty());
    CHECK(f.get(kB, 0, 100).is_ok());
    set_log_hook({});
}

TEST_CASE("a damaged disk is left out, the other one serves") {
    set_log_hook([](LogLevel, std::string_view) {});
    StoreOptions options = small_options();
    options.dirs = {"/one", "/two"};
    StoreFixture f(options);
    REQUIRE(f.open().is_ok());
    REQUIRE(f.create(ChunkId{1}).is_ok());
    REQUIRE(f.put(ChunkId{1}, 0, pattern(10, 1)).is_ok());
    REQUIRE(f.put(ChunkId{1}, 0, pattern(10, 2)).is_ok());
    const bool on_one = f.store->disks()[0].chunks == 1;
    const std::string dir = on_one ? "/one" : "/two";
    f.store.reset();
    f.disk.lose_tree(dir + "/index");
    REQUIRE(f.disk.make_dirs(dir + "/index").is_ok());
    REQUIRE(f.open().is_ok());
    const auto disks = f.store->disks();
    CHECK(disks[on_one ? 0 : 1].state == DiskState::damaged);
    CHECK(disks[on_one ? 0 : 1].reason.find("the index is missing") != std::string::npos);
    CHECK(disks[on_one ? 1 : 0].state == DiskState::ok);
    REQUIRE(f.create(ChunkId{2}).is_ok());
    REQUIRE(f.put(ChunkId{2}, 0, pattern(10, 2)).is_ok());
    set_log_hook({});
}

}  // namespace
}  // namespace lumeofs::store
