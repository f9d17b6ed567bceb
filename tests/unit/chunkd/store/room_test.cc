// SPDX-License-Identifier: Apache-2.0
// A disk that others have filled to the last byte [20].
#include <doctest/doctest.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>

#include "chunkd/store/disk/trash_delay.h"
#include "chunkd/store/files/home.h"
#include "common/base/log.h"
#include "common/env/posix_file_system.h"
#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

struct Full : StoreFixture {
    Full() {
        set_log_hook([](LogLevel, std::string_view) {});
        REQUIRE(open().is_ok());
        for (uint64_t id = 1; id <= 4; ++id) {
            REQUIRE(create(ChunkId{id}).is_ok());
            REQUIRE(put(ChunkId{id}, 0, pattern(1 << 20, id)).is_ok());
        }
        fill_up();
    }
    ~Full() { set_log_hook({}); }
    // Space that is given back to the file system is taken at once.
    void fill_up() { disk.set_capacity(disk.used_bytes()); }
    Status overwrite(uint64_t seed) {
        return put(ChunkId{1 + seed % 4}, 0, pattern(1 << 20, seed));
    }
};

TEST_CASE("on a disk that others filled overwriting goes on for ever") {
    Full f;
    uint64_t seed = 0;
    for (int round = 0; round < 4; ++round) {
        for (int i = 0; i < 200; ++i) {
            const Status status = f.overwrite(++seed);
            INFO(status.to_string());
            REQUIRE(status.is_ok());
            if (i % 5 == 0) REQUIRE(f.store->checkpoint_now().is_ok());
            f.fill_up();
        }
        const Status started = f.power_cycle(seed);
        INFO(started.to_string());
        REQUIRE(started.is_ok());
    }
    for (uint64_t last = seed - 3; last <= seed; ++last) {
        CHECK(*f.get(ChunkId{1 + last % 4}, 0, 1 << 20) == pattern(1 << 20, last));
    }
    CHECK(f.store->usable());
}

TEST_CASE("on a full disk the space of purged chunks can be used at once") {
    Full f;
    f.loop.run_for(kSecond);  // the file system is asked again
    const uint64_t before = f.store->space().free_bytes;
    for (uint64_t id = 1; id <= 4; ++id) REQUIRE(f.store->remove(ChunkId{id}, {}).is_ok());
    f.loop.run_ready();
    REQUIRE(*f.store->purge_trash(INT64_MAX, 10, {}) == 4);
    f.loop.run_for(kSecond);
    CHECK(f.store->space().free_bytes >= before + (4 << 20));
}

// The index of a terabyte needs 17 MB to say which of it is in use.
struct Large : StoreFixture {
    Large() : StoreFixture(options_of()) {
        set_log_hook([](LogLevel, std::string_view) {});
        disk.set_capacity(uint64_t{4} << 40);
        REQUIRE(open().is_ok());
        REQUIRE(create(ChunkId{1}).is_ok());
        REQUIRE(put(ChunkId{1}, 0, pattern(1 << 20, 1)).is_ok());
        REQUIRE(store->checkpoint_now().is_ok());
    }
    ~Large() { set_log_hook({}); }
    static StoreOptions options_of() {
        StoreOptions options = small_options();
        options.home_file_size = options.home_step = uint64_t{1} << 40;
        return options;
    }
};

TEST_CASE_FIXTURE(Large, "on a large disk that others filled overwriting goes on too") {
    for (uint64_t i = 0; i < 150; ++i) {
        disk.set_capacity(disk.used_bytes());
        const Status status = put(ChunkId{1}, 0, pattern(1 << 20, i));
        INFO(i);
        INFO(status.to_string());
        REQUIRE(status.is_ok());
        REQUIRE(store->checkpoint_now().is_ok());
    }
}

TEST_CASE_FIXTURE(Large, "a checkpoint of a large disk does not write all of its index") {
    std::set<std::string> files;
    store.reset();
    disk.kill_process();
    REQUIRE(disk.flip_bit("/disk/index/00000001", 50, 1));  // so that another file begins
    REQUIRE(open().is_ok());
    for (uint64_t i = 0; i < 10; ++i) {
        REQUIRE(put(ChunkId{1}, 0, pattern(4096, i)).is_ok());
        REQUIRE(store->checkpoint_now().is_ok());
        for (const std::string& path : disk.files()) {
            if (path.find("/index/") != std::string::npos) files.insert(path);
        }
    }
    CHECK(files.size() == 1);
}

TEST_CASE(
    "when the reserves are gone too a write is refused, and goes on when there is room again") {
    Full f;
    f.disk.set_capacity(1 << 20);  // what is given back helps nobody
    Status status;
    uint64_t seed = 0;
    while (status.is_ok() && seed < 1000) status = f.overwrite(++seed);
    CHECK(status.code() == Errc::nospc);
    // The log is not used up by trying.
    for (int i = 0; i < 3000; ++i) REQUIRE(f.overwrite(seed).code() == Errc::nospc);
    REQUIRE(f.truncate(ChunkId{2}, 0).is_ok());
    while ((status = f.truncate(ChunkId{2}, 0)).is_ok()) continue;
    CHECK(status.code() == Errc::nospc);
    REQUIRE(f.store->usable());
    REQUIRE(f.reopen().is_ok());
    REQUIRE(f.store->usable());
    f.disk.set_capacity(uint64_t{64} << 30);
    for (int i = 0; i < 100; ++i) REQUIRE(f.overwrite(++seed).is_ok());
    CHECK(*f.get(ChunkId{1 + seed % 4}, 0, 1 << 20) == pattern(1 << 20, seed));
}

TEST_CASE("removed chunks give their space back at once where a new one has no place") {
    const auto delay = [&](uint64_t free, uint64_t total) {
        DiskSpaceInfo space;
        space.free_bytes = free << 20;
        space.total_bytes = total << 20;
        return trash_delay(space, kDay);
    };
    CHECK(delay(100, 1000) == kDay);
    CHECK(delay(60, 1000) == 0);  // more than a twentieth, less than a chunk
    CHECK(delay(5001, 100'000) == kDay);
    CHECK(delay(4999, 100'000) == 0);
}

TEST_CASE("a home file that was copied with holes has all its space again") {
    char name[] = "/tmp/lumeofs-home-XXXXXX";
    const std::string dir = mkdtemp(name);
    const std::string path = dir + "/home/000000";
    constexpr uint64_t kSize = 8 << 20;
    std::filesystem::create_directories(dir + "/home");
    std::ofstream(path).close();
    std::filesystem::resize_file(path, kSize);
    PosixFileSystem fs;
    HomeOptions options;
    options.dir = dir;
    options.file_size = 8 * kSize;
    options.step = kSize;
    Home home(fs, options);
    REQUIRE(home.open().is_ok());
    for (uint32_t unit = 0; unit < kSize / kUnitBytes; ++unit)
        REQUIRE(home.add_owner(unit).is_ok());
    REQUIRE(home.settle_holes().is_ok());
    struct stat attributes {};
    REQUIRE(stat(path.c_str(), &attributes) == 0);
    CHECK(static_cast<uint64_t>(attributes.st_blocks) * 512 >= kSize);
    std::filesystem::remove_all(dir);
}

}  // namespace
}  // namespace lumeofs::store
