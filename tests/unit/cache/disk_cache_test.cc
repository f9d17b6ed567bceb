// SPDX-License-Identifier: Apache-2.0
// The disk cache by itself, on a simulated disk that fails in every way.
#include "client/cache/disk_cache.h"

#include "tests/support/world/sim_disk.h"
#include "tests/unit/client/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kKiB = 1 << 10, kMiB = 1 << 20;

CacheKey key_number(uint64_t number) {
    return CacheKey::of({reinterpret_cast<const uint8_t*>(&number), sizeof number});
}

// Key n stands for a slice of one pattern, from byte n on.
View contents_of(uint64_t key, DataRange range) {
    static const Bytes all = pattern(1, 5 * kMiB);
    return View(all).subspan(key + range.offset, range.length);
}

struct CacheHost {
    explicit CacheHost(uint64_t size = 16 * kMiB, uint64_t seed = 1) : world(seed), random(seed) {
        start(size);
    }

    std::unique_ptr<DiskCache> another(uint64_t size) {
        return std::make_unique<DiskCache>(
            loop, Prng(random.next()), DiskCacheOptions{&disk, "/cache", size, {}});
    }
    void start(uint64_t size = 16 * kMiB) {
        cache.reset();
        cache = another(size);
        settle();
    }
    void run_for(Nanos time) { world.run_until(world.now() + time); }
    void settle() {
        bool is_settled = false;
        cache->when_settled([&] { is_settled = true; });
        while (!is_settled) run_for(kMillisecond);
    }
    void insert(uint64_t key, DataRange range) {
        cache->insert({key_number(key), range.offset, Buffer::copy_of(contents_of(key, range))});
    }
    void store(uint64_t key, DataRange range) {
        insert(key, range);
        settle();
    }
    // A hit must have the right bytes.
    bool hits(uint64_t key, DataRange range) {
        std::optional<bool> is_hit;
        cache->read(key_number(key), range, [&](const std::optional<Buffer>& data) {
            REQUIRE_FALSE(is_hit.has_value());
            is_hit = data.has_value();
            if (data) REQUIRE(std::ranges::equal(data->view(), contents_of(key, range)));
        });
        while (!is_hit) run_for(kMillisecond);
        return is_hit == true;
    }
    // Reads files of 100 KiB as a mount would, and returns the number of hits.
    uint64_t scan(uint64_t first, uint64_t count) {
        uint64_t found = 0;
        for (uint64_t key = first; key < first + count; ++key)
            hits(key, {0, 100 * kKiB}) ? void(++found) : store(key, {0, 100 * kKiB});
        return found;
    }
    std::string problem() const { return cache->status().problem; }

    sim::SimDisk disk{1024 * kMiB};  // first: tasks that the world still has may hold its files
    sim::World world;
    sim::ClockSkew skew;
    sim::SimLoop loop{world, 1, skew};
    Prng random;
    std::unique_ptr<DiskCache> cache;
};

TEST_CASE("disk cache: it serves any part of what it has, also after a restart") {
    CacheHost host;
    host.store(1, {5, 10'000});
    host.store(1, {9'000, 3 * kMiB});
    host.store(1, {4 * kMiB, 1});
    for (int start = 0; start < 2; ++start) {
        CHECK(host.hits(1, {5, 3 * kMiB}));
        CHECK(host.hits(1, {4'100, 2}));
        CHECK(host.hits(1, {4 * kMiB, 1}));
        CHECK_FALSE(host.hits(1, {4, 100}));
        CHECK_FALSE(host.hits(1, {3 * kMiB, 9'001}));
        CHECK_FALSE(host.hits(2, {5, 100}));
        CHECK(host.cache->status().bytes == 3 * kMiB + 9'000 - 5 + 1);
        host.start();
    }
}

TEST_CASE("disk cache: a range in many pieces is stored again as one") {
    CacheHost host;
    for (uint64_t at = 0; at < 100; ++at) host.store(1, {at * 100, 100});
    CHECK_FALSE(host.hits(1, {0, 10'000}));
    host.store(1, {0, 10'000});
    host.start();
    CHECK(host.hits(1, {0, 10'000}));
    CHECK(host.cache->status().extents == 1);
}

TEST_CASE("disk cache: an eviction lasts, and its space is used first") {
    CacheHost host;
    host.scan(0, 150);
    for (uint64_t key = 0; key < 80; ++key) host.cache->evict(key_number(key), {0, kChunkSize});
    host.settle();
    host.start();
    CHECK(host.cache->status().bytes == 70 * 100 * kKiB);
    host.scan(1'000, 70);
    CHECK(host.scan(80, 70) == 70);
}

TEST_CASE("disk cache: it keeps to its size, and a larger scan still hits") {
    CacheHost host;
    for (int epoch = 0; epoch < 3; ++epoch) host.scan(0, 200);
    uint64_t found = 0;
    for (int epoch = 0; epoch < 5; ++epoch) found += host.scan(0, 200);
    CHECK(found > 5 * 200 / 4);
    CHECK(host.disk.used_bytes() <= 16 * kMiB + 8 * kBlockSize);
    CHECK(host.cache->status().extents < 200 + 40);

    host.start(8 * kMiB);
    CHECK(host.disk.used_bytes() <= 8 * kMiB + 8 * kBlockSize);
    CHECK(host.cache->status().bytes > 4 * kMiB);
}

TEST_CASE("disk cache: a new data set replaces the unused one, not itself") {
    CacheHost host;
    host.scan(0, 160);
    host.run_for(kDay + kMinute);
    host.scan(1'000, 120);
    CHECK(host.scan(1'000, 120) == 120);
}

TEST_CASE("disk cache: padding does not make small records go first") {
    CacheHost host;
    for (uint64_t key = 0; key < 250; ++key) host.store(key, {0, 4 * kKiB});
    host.scan(1'000, 130);
    host.start();
    host.run_for(kDay + kMinute);
    REQUIRE(host.hits(0, {0, 4 * kKiB}));
    host.scan(2'000, 40);
    CHECK(host.cache->status().evicted_bytes > 0);
    CHECK(host.hits(0, {0, 4 * kKiB}));
}

TEST_CASE("disk cache: damage is a miss once, and is stored again") {
    CacheHost host;
    host.store(1, {0, 100 * kKiB});
    REQUIRE(host.disk.flip_bit("/cache/000.data", 50 * kKiB, 3));
    CHECK(host.hits(1, {0, 4 * kKiB}));
    CHECK(host.scan(1, 1) == 0);
    CHECK(host.cache->status().read_errors == 1);
    host.start();
    CHECK(host.scan(1, 1) == 1);
}

TEST_CASE("disk cache: an index that points to other data gives a miss") {
    CacheHost host;
    host.store(1, {0, 8 * kKiB});
    const Bytes index = host.disk.content("/cache/000.index");
    for (const auto& [key, offset] : {std::pair<uint64_t, uint64_t>{2, 0}, {1, 8 * kKiB}}) {
        host.cache.reset();
        host.disk.lose_tree("/cache");
        host.start();
        host.store(key, {offset, 8 * kKiB});
        host.disk.put("/cache/000.index", index);
        host.start();
        CHECK_FALSE(host.hits(1, {0, 8 * kKiB}));
        CHECK(host.cache->status().read_errors == 1);
    }
}

TEST_CASE("disk cache: a hung disk delays one round of reads, and bounds the queue") {
    CacheHost host;
    host.scan(0, 1);
    host.disk.model("/cache").hung = true;
    int misses = 0;
    for (int i = 0; i < 100; ++i)
        host.cache->read(key_number(0), {0, 10}, [&](const auto& data) { misses += data ? 0 : 1; });
    host.run_for(kSecond + kMillisecond);
    CHECK(misses == 100);
    const Nanos before = host.world.now();
    CHECK_FALSE(host.hits(0, {0, 10}));
    CHECK(host.world.now() == before);
    CHECK(host.problem() == "its disk does not respond in time");
    for (uint64_t key = 1; key <= 20; ++key) host.insert(key, {0, 4 * kMiB});
    CHECK(host.cache->status().dropped_bytes >= 8 * kMiB);
    host.settle();

    host.disk.model("/cache").hung = false;
    host.run_for(kMinute);
    CHECK(misses == 100);
    CHECK(host.problem().empty());
    host.scan(0, 1);
    CHECK(host.scan(0, 1) == 1);
}

TEST_CASE("disk cache: it yields a full disk to others, and returns") {
    CacheHost host;
    host.scan(0, 100);
    host.disk.set_capacity(kMiB);
    for (uint64_t key = 100; key < 120 && host.problem().empty(); ++key) {
        host.run_for(31 * kSecond);
        host.scan(key, 1);
    }
    CHECK(host.disk.used_bytes() == 0);
    CHECK(host.problem() == "its disk is nearly full");
    host.disk.set_capacity(1024 * kMiB);
    host.run_for(2 * kMinute);
    host.scan(0, 100);
    CHECK(host.scan(0, 100) == 100);
    CHECK(host.problem().empty());
}

TEST_CASE("disk cache: a disk that shows freed space late costs one slab") {
    CacheHost host;
    host.scan(0, 100);
    host.disk.set_capacity(kMiB);
    for (uint64_t key = 100; key < 110; ++key) host.insert(key, {0, 4 * kMiB});
    host.settle();
    host.run_for(20 * kSecond);
    host.scan(110, 20);
    CHECK(host.cache->status().bytes >= 80 * 100 * kKiB);
    CHECK(host.cache->status().bytes < 100 * 100 * kKiB);
    CHECK(host.cache->check_insertable().code() == Errc::nospc);

    host.disk.set_capacity(1024 * kMiB);
    host.run_for(11 * kSecond);
    host.scan(110, 20);
    CHECK(host.scan(110, 20) == 20);
}

TEST_CASE("disk cache: a read does not wait long for its turn on a slow disk") {
    CacheHost host;
    host.scan(0, 1);
    host.disk.model("/cache").jitter = 400 * kMillisecond;
    int answers = 0;
    for (int i = 0; i < 2'000; ++i)
        host.cache->read(key_number(0), {0, 10}, [&](const auto&) { ++answers; });
    host.run_for(2 * kSecond);
    CHECK(answers == 2'000);
    CHECK(host.cache->status().hits > 32);
    CHECK(host.problem().empty());
}

TEST_CASE("disk cache: a slab that fails to open is kept, unless a file is missing") {
    CacheHost host;
    host.scan(0, 10);
    host.disk.inject({sim::DiskOp::read, "000.data", Errc::mfile, 0, 1});
    host.start();
    CHECK_FALSE(host.problem().empty());
    host.run_for(2 * kMinute);
    CHECK(host.scan(0, 10) == 10);

    host.disk.lose_file("/cache/000.index");
    host.start();
    CHECK(host.problem().empty());
    CHECK(host.disk.files("000.").empty());
}

TEST_CASE("disk cache: a second process waits for the directory") {
    CacheHost host;
    host.scan(0, 10);
    std::unique_ptr<DiskCache> first = std::exchange(host.cache, host.another(16 * kMiB));
    host.settle();
    CHECK(host.scan(0, 10) == 0);
    CHECK(host.problem() == "another mount uses its directory");
    first.reset();
    host.run_for(2 * kSecond);
    CHECK(host.scan(0, 10) == 10);
}

void harm_cache_disk(CacheHost& host) {
    Prng& random = host.random;
    const std::vector<std::string> files = host.disk.files();
    if (files.empty()) return;
    const std::string& file = files[random.below(files.size())];
    const uint64_t at = random.below(host.disk.size_of(file) + 1);
    switch (random.below(8)) {
        case 0: return void(host.disk.flip_bit(file, at, static_cast<int>(random.below(8))));
        case 1: return void(host.disk.spoil(file, at));
        case 2: return host.disk.blank(file, at);
        case 3: return host.disk.lose_file(file);
        case 4: return host.disk.put(file, host.disk.content(files[random.below(files.size())]));
        case 5: return host.disk.inject({sim::DiskOp::write, "", Errc::io, random.below(4), 1});
        case 6: return host.start(random.between(1, 4) * kMiB);
        default:
            host.cache.reset();
            host.disk.power_cut(random.next());
            host.disk.power_on();
            return host.start(2 * kMiB);
    }
}

TEST_CASE("disk cache: no fault of the disk leads to a wrong byte") {
    uint64_t hits = 0, errors = 0;
    for (uint64_t seed = 1; seed <= short_or_long(5, 200); ++seed) {
        CAPTURE(seed);
        CacheHost host(2 * kMiB, seed);
        host.disk.model("/cache").jitter = kMillisecond;
        Prng& random = host.random;
        for (int step = 0; step < 2'000; ++step) {
            const uint64_t key = random.below(12);
            const DataRange range{random.below(200 * kKiB), random.between(1, 60 * kKiB)};
            const uint64_t before = host.cache->status().read_errors;
            host.hits(key, range) ? void(++hits) : host.insert(key, range);
            errors += host.cache->status().read_errors - before;
            if (random.chance(1, 50)) host.cache->evict(key_number(key), range);
            if (random.chance(1, 50)) harm_cache_disk(host);
            host.run_for(random.chance(1, 20) ? kMinute : 0);
        }
    }
    CHECK(hits > 1'000);
    CHECK(errors > 10);
}

}  // namespace
}  // namespace lumeofs::client_test
