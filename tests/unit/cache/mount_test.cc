// SPDX-License-Identifier: Apache-2.0
// A mount with a disk cache must read what a mount without one reads, whatever has happened.
#include "client/mount.h"
#include "client/cache/disk_cache.h"
#include "client/ops/warmup.h"
#include "common/base/planted_bug.h"
#include "tests/support/world/sim_disk.h"
#include "tests/unit/restore/restored_cluster.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kSample = 110 << 10;

// `user` changes the files; `reader` has the cache.
struct CachingSite : RestoredCluster {
    CachingSite(sim::SimDisk& local, uint64_t seed) : RestoredCluster(seed), disk(local) {
        remount();
    }

    void remount(bool is_clean = true) {
        if (reader && is_clean)
            REQUIRE(reader->status([&](auto done) { reader->vfs->stop(kMinute, done); }).is_ok());
        reader.reset();
        ClientOptions options;
        options.disk_cache = {&disk, "/cache", uint64_t{8} << 20, {}};
        reader.emplace(cluster, 100 + cluster.last_client, options);
    }
    DiskCacheStatus figures() { return reader->vfs->parts().reader.disk_cache()->status(); }

    static Bytes bytes_of(Namer& client, InodeId ino, DataRange range = {0, 1 << 20}) {
        const Result<Opened> file = client.open(ino, OpenMode::kDirect);
        REQUIRE_MESSAGE(file.is_ok(), file.status().to_string());
        const Result<Bytes> bytes = client.read(file->handle, range.offset, range.length);
        REQUIRE_MESSAGE(bytes.is_ok(), bytes.status().to_string());
        REQUIRE(client.close(file->handle).is_ok());
        return *bytes;
    }
    Bytes cached(InodeId ino, DataRange range = {0, 1 << 20}) {
        Bytes bytes = bytes_of(*reader, ino, range);
        cluster.run_for(kMillisecond);  // for the insertion
        return bytes;
    }
    bool agrees(InodeId ino, DataRange range = {0, 1 << 20}) {
        return cached(ino, range) == bytes_of(user, ino, range);
    }
    uint64_t fetches(InodeId ino) {
        const uint64_t before = cluster.traffic.chunk_reads;
        cached(ino);
        return cluster.traffic.chunk_reads - before;
    }
    void overwrite(Namer& client, InodeId ino, uint64_t offset, const Bytes& bytes) {
        const HandleId file = client.open(ino)->handle;
        REQUIRE(client.write(file, offset, bytes).is_ok());
        REQUIRE(client.close(file).is_ok());
        cluster.run_for(kSecond);
    }
    void roll_back() {
        order({"POST", "/snapshots/rollback", {{"path", "/"}, {"name", "s"}}});
        cluster.run_for(10 * kSecond);
    }
    InodeId in_snapshot(const std::string& name) {
        const InodeId snapshot = reader->find(reader->lookup(".snap")->ino, "s")->ino;
        return reader->find(snapshot, name)->ino;
    }
    Result<WarmupStep> warm(InodeId ino, WarmupAction action, uint64_t offset = 0) {
        const HandleId handle = reader->open(ino, OpenMode::kDirect)->handle;
        Mount& mount = reader->vfs->parts();
        Result<WarmupStep> step = reader->wait<WarmupStep>([&](const auto& done) {
            warm_up(
                mount.reader, {}, mount.handle(handle)->inode, action, {offset, UINT64_MAX}, done);
        });
        REQUIRE(reader->close(handle).is_ok());
        return step;
    }

    sim::SimDisk& disk;
    std::optional<Namer> reader;
};

TEST_CASE("cached mount: a file is fetched once, through a remount, a chmod and a new leader") {
    sim::SimDisk disk;
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample));
    CHECK(site.fetches(ino) > 0);
    CHECK(site.fetches(ino) == 0);
    site.remount();
    REQUIRE(site.user.set_mode(ino, 0600).is_ok());
    site.restart_metad();
    site.cluster.run_for(5 * kSecond);
    CHECK(site.fetches(ino) == 0);
    CHECK(site.cached(ino) == pattern(1, kSample));
}

TEST_CASE("cached mount: after an append, only the new bytes are missing") {
    sim::SimDisk disk;
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample));
    site.cached(ino);
    site.overwrite(site.user, ino, kSample, pattern(2, 1'000));
    CHECK(site.warm(ino, WarmupAction::check)->missing == 1'000);
    CHECK(site.agrees(ino));
}

TEST_CASE("cached mount: a snapshot shares the data of the live file, and keeps its own") {
    sim::SimDisk disk;
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample));
    site.snapshot("POST", "s");
    site.cached(ino);
    CHECK(site.fetches(site.in_snapshot("f")) == 0);
    site.overwrite(site.user, ino, 5, pattern(2, 1'000));
    CHECK(site.agrees(ino));
    CHECK(site.cached(site.in_snapshot("f")) == pattern(1, kSample));
    site.roll_back();
    CHECK(site.cached(ino) == pattern(1, kSample));
}

TEST_CASE("cached mount: another cluster can use the same directory") {
    sim::SimDisk disk;
    for (const uint64_t seed : {1U, 2U}) {
        CachingSite site(disk, seed);
        CHECK(site.cached(site.put("f", pattern(seed, kSample))) == pattern(seed, kSample));
        CHECK(site.figures().bytes == seed * kSample);
    }
}

TEST_CASE("cached mount: warmup fills, counts and evicts, and skips holes") {
    sim::SimDisk disk;
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample), 20 * kChunkSize);
    const WarmupStep hole = *site.warm(ino, WarmupAction::fill, 19 * kChunkSize);
    CHECK(hole.length == kChunkSize);
    CHECK(hole.cached + hole.missing == 0);
    CHECK(site.warm(ino, WarmupAction::check, 20 * kChunkSize)->missing == kSample);
    CHECK(site.warm(ino, WarmupAction::fill, 20 * kChunkSize)->cached == kSample);
    CHECK(site.cached(ino, {20 * kChunkSize, kSample}) == pattern(1, kSample));
    CHECK(site.figures().hits == 1);
    CHECK(site.warm(ino, WarmupAction::evict, 20 * kChunkSize)->missing == kSample);
    CHECK(site.warm(ino, WarmupAction::fill, UINT64_MAX)->length == 0);

    const HandleId writer = site.reader->open(ino)->handle;
    REQUIRE(site.reader->write(writer, 20 * kChunkSize, pattern(2, 10)).is_ok());
    CHECK(site.warm(ino, WarmupAction::fill, 20 * kChunkSize).code() == Errc::again);
}

TEST_CASE("cached mount: warmup fetches nothing for a closed or stalled cache") {
    sim::SimDisk disk;
    auto lock = disk.lock("/cache/lock");
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample));
    const auto is_refused = [&] {
        const uint64_t before = site.cluster.traffic.chunk_reads;
        return site.warm(ino, WarmupAction::fill).code() == Errc::nodev &&
               site.cluster.traffic.chunk_reads == before;
    };
    CHECK(is_refused());
    lock->reset();
    site.cluster.run_for(2 * kSecond);

    disk.model("/cache").hung = true;
    site.cached(site.put("g", pattern(2, kSample)));
    site.cluster.run_for(11 * kSecond);
    CHECK(is_refused());
    disk.model("/cache").hung = false;
    site.cluster.run_for(kMinute);
    CHECK(site.warm(ino, WarmupAction::fill)->cached == kSample);
}

// The metadata goes back to a version whose chunk has newer bytes by then.
bool follows_a_restore() {
    sim::SimDisk disk;
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample));
    site.cached(ino);
    const auto backup = site.backup();
    site.overwrite(site.user, ino, 0, pattern(2, 9'000));
    for (int term = 0; term < 2; ++term) {
        site.restart_metad();
        site.cluster.run_for(5 * kSecond);
    }
    site.restore(backup);
    site.cluster.run_for(10 * kSecond);
    REQUIRE(CachingSite::bytes_of(site.user, ino) != pattern(1, kSample));
    return site.agrees(ino);
}

// The uncommitted write of a crashed client is read, and then all replicas lose it.
bool follows_a_crashed_writer() {
    sim::SimDisk disk;
    CachingSite site(disk, 1);
    const InodeId ino = site.put("f", pattern(1, kSample));
    site.cluster.run_for(3 * kSecond);
    const auto lose_writes = site.cluster.disks_of_now();
    {
        Namer writer(site.cluster, 9, false);
        site.cluster.traffic.mute = {11, 12, 13};
        const HandleId file = writer.open(ino)->handle;
        REQUIRE(writer.write(file, 0, pattern(2, 8'192)).is_ok());
        writer.vfs->fsync({}, file, false, [](const Status&) {});
        site.cluster.run_for(kSecond);
    }
    site.cluster.traffic.mute.clear();
    REQUIRE(site.cached(ino) != pattern(1, kSample));
    lose_writes();
    site.cluster.run_for(kMinute);
    REQUIRE(CachingSite::bytes_of(site.user, ino) == pattern(1, kSample));
    return site.agrees(ino);
}

void change_at_random(CachingSite& site, Prng& random, InodeId ino, InodeId other) {
    Namer& client = random.chance(1, 4) ? *site.reader : site.user;
    const uint64_t size = client.getattr(ino)->size, at = random.below(size + 1);
    const uint64_t kind = random.below(6);
    if (kind < 2)
        return site.overwrite(client, ino, kind == 0 ? at : size, pattern(random.next(), 9'000));
    if (kind == 2) {
        REQUIRE(client.truncate(ino, at).is_ok());
        REQUIRE(client.truncate(ino, kSample).is_ok());
        return;
    }
    if (kind == 3) return site.roll_back();
    const HandleId to = client.open(ino)->handle, from = client.open(other, 0)->handle;
    const auto replace = [&](auto done) { client.vfs->replace_contents({}, from, to, done); };
    REQUIRE((kind == 4 ? client.punch(to, kFallocatePunchHole | kFallocateKeepSize, at, 9'000)
                       : client.status(replace))
                .is_ok());
    REQUIRE(client.close(to).is_ok());
    REQUIRE(client.close(from).is_ok());
}

// Returns the number of hits, or nothing after a wrong read.
std::optional<uint64_t> read_among_changes(uint64_t seed) {
    sim::SimDisk disk;
    disk.model("/cache").jitter = 300 * kMillisecond;
    CachingSite site(disk, seed);
    Prng random(seed);
    std::array<InodeId, 3> files;
    for (size_t i = 0; i < files.size(); ++i)
        files[i] = site.put(std::to_string(i), pattern(i, kSample));
    site.snapshot("POST", "s");
    uint64_t hits = 0;
    for (int step = 0; step < 150; ++step) {
        const size_t i = random.below(files.size());
        if (random.chance(1, 5)) change_at_random(site, random, files[i], files[(i + 1) % 3]);
        if (random.chance(1, 30)) disk.flip_bit("/cache/000.data", random.below(1 << 20), 0);
        if (random.chance(1, 50)) {
            site.reader.reset();
            disk.power_cut(random.next());
            disk.power_on();
            site.remount();
        }
        const uint64_t before = site.figures().hits;
        const DataRange part{random.below(kSample), random.between(1, kSample)};
        if (!site.agrees(files[i], random.chance(1, 2) ? part : DataRange{0, 1 << 20})) return {};
        if (random.chance(1, 10) &&
            site.cached(site.in_snapshot(std::to_string(i))) != pattern(i, kSample))
            return {};
        hits += site.figures().hits - before;
        site.cluster.run_for(kSecond / 4);
    }
    return hits;
}

TEST_CASE("cached mount: it follows a restore") { CHECK(follows_a_restore()); }

TEST_CASE("cached mount: it keeps nothing of a crashed writer's file") {
    CHECK(follows_a_crashed_writer());
}

TEST_CASE("cached mount: it follows every change, through power cuts and damage") {
    for (uint64_t seed = 1; seed <= short_or_long(2, 100); ++seed) {
        CAPTURE(seed);
        const std::optional<uint64_t> hits = read_among_changes(seed);
        REQUIRE(hits.has_value());
        CHECK(hits > 30U);
    }
}

#if LUMEO_PLANTED_BUGS
TEST_CASE("cached mount: it catches what was planted") {
    set_planted_bug("client.cache_ignores_version");
    CHECK_FALSE(read_among_changes(1).has_value());
    set_planted_bug("client.cache_ignores_generation");
    CHECK_FALSE(follows_a_restore());
    set_planted_bug("client.cache_ignores_overwriting");
    CHECK_FALSE(follows_a_crashed_writer());
    set_planted_bug(nullptr);
}
#endif

}  // namespace
}  // namespace lumeofs::client_test
