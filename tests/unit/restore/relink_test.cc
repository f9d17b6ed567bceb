// SPDX-License-Identifier: Apache-2.0
// After a restore, every file whose data still exists is readable.
#include "tests/unit/restore/restored_cluster.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kFileBytes = 40'000;

Bytes version(uint64_t number) { return pattern(number, kFileBytes); }

void encode(RestoredCluster& site, InodeId ino) {
    const std::string policy = "ec:2+1,cold=0";
    REQUIRE(
        site.user.set_xattr(ino, "lumeofs.policy", Bytes(policy.begin(), policy.end())).is_ok());
    REQUIRE(
        site.cluster.eventually([&] { return site.state().chunk_at(ino, 0).value().is_coded(); }));
}

// The backup has the file's chunk, but none of its writes. Afterwards only its shards are left.
std::function<void()> back_up_before_commit(RestoredCluster& site, InodeId ino, const Bytes& data) {
    const HandleId handle = site.user.open(ino)->handle;
    REQUIRE(site.user.truncate(ino, 2 * data.size(), handle).is_ok());
    REQUIRE(site.user.fsync(handle).is_ok());
    REQUIRE(site.user.write(handle, 0, data).is_ok());
    for (int i = 0; i < 10'000 && !site.state().chunk_at(ino, 0); ++i)
        site.cluster.run_for(kMillisecond / 10);
    REQUIRE(site.state().chunk_at(ino, 0).value().reached.sequence == 0);
    auto backup = site.cluster.metads_of_now();
    REQUIRE(site.user.fsync(handle).is_ok());
    REQUIRE(site.user.close(handle).is_ok());
    encode(site, ino);
    site.empty_trash();
    return backup;
}

void restart_chunkds(RestoredCluster& site) {
    sim::Cluster& servers = site.cluster.servers();
    for (size_t i = 0; i < servers.chunkds(); ++i) {
        servers.crash(servers.chunkd(i), true);
        servers.start(servers.chunkd(i));
    }
}

void restore_after_rotation() {
    RestoredCluster site;
    for (const char* name : {"database", "mailbox", "idle"}) site.put(name, version(0));
    const auto backup = site.backup();
    for (uint64_t round = 1; round <= 3; ++round) {
        site.snapshot("POST", "hourly");
        site.put("database", version(round));
        site.put("mailbox", version(round), round * kFileBytes);
        site.snapshot("DELETE", "hourly");
    }
    site.empty_trash();
    restart_chunkds(site);
    site.cluster.run_for(3 * kSecond);
    site.begin_restore(backup);
    site.cluster.run_for(3 * kSecond);
    REQUIRE(site.has("database", version(3)));  // a reader waits for the search
    CHECK(site.has("mailbox", version(0)));
    CHECK(site.has("idle", version(0)));
    site.await_restore();
    CHECK(site.order({"GET", "/gc/unknown"})["copies"].number() == 0);
    CHECK(site.order({"GET", "/backup/newer"})["items"].items().size() == 2);
    CHECK(site.state().chunk_at(site.user.lookup("database")->ino, 0).value().family == ChunkId{1});
    site.put("mailbox", {1}, kFileBytes + 100);
    CHECK(*site.get("mailbox", kFileBytes, 100) == Bytes(100));
    CHECK(site.cluster.eventually([&] { return !site.reports("CHUNKS_LOST"); }, 10 * kSecond));
}

void restore_deleted_files() {
    RestoredCluster site;
    site.put("deleted", version(1));
    encode(site, site.put("encoded", version(2)));
    const InodeId rewritten = site.put("rewritten", version(3));
    const auto backup = site.backup();
    for (const char* name : {"deleted", "encoded"})
        REQUIRE(site.user.unlink(kRootInode, name).is_ok());
    REQUIRE(site.user.truncate(rewritten, 0).is_ok());
    site.put("rewritten", version(4));
    site.await_deletions();
    site.restore(backup);
    restart_chunkds(site);
    site.empty_trash();
    site.put("filler", pattern(9, 8 * kFileBytes));
    CHECK(site.has("deleted", version(1)));
    CHECK(site.has("encoded", version(2)));
    CHECK(site.has("rewritten", version(3)));
    site.put("deleted", version(5));
    restart_chunkds(site);
    CHECK(site.has("deleted", version(5)));
    CHECK(!site.reports("CHUNKS_LOST"));
}

// Each file has two chunks, which are written in turn. It must return as it was at some moment.
void restore_random_history(uint64_t seed) {
    Prng random(seed);
    RestoredCluster site(seed, 4);
    using Moment = std::array<uint64_t, 2>;
    std::map<std::string, std::vector<Moment>> history;
    for (const char* name : {"a", "b", "c"}) {
        site.put(name, version(0));
        site.put(name, version(0), kChunkSize);
        history[name] = {Moment{}};
    }
    std::deque<std::string> snapshots;
    std::function<void()> backup;
    for (uint64_t step = 1; step <= 30; ++step) {
        auto& [name, moments] = *std::next(history.begin(), static_cast<int>(random.below(3)));
        if (const uint64_t choice = random.below(10); choice < 6) {
            site.put(name, version(step), choice % 2 * kChunkSize);
            moments.push_back(moments.back());
            moments.back()[choice % 2] = step;
        } else if (choice < 9) {
            site.snapshot("POST", snapshots.emplace_back(std::to_string(step)));
            for (const uint64_t kept = random.below(3); snapshots.size() > kept;
                 snapshots.pop_front())
                site.snapshot("DELETE", snapshots.front());
        } else {
            site.empty_trash();
        }
        if (step != 5) continue;
        backup = site.backup();
        for (auto& one : history) one.second = {one.second.back()};
    }
    site.await_deletions();
    if (random.below(2) == 0) site.cluster.kill_chunkd(random.below(4));
    site.begin_restore(backup);
    site.cluster.run_for(static_cast<Nanos>(random.below(12'000)) * kMillisecond);
    site.restart_metad();
    site.await_restore();
    for (const auto& file : history) {
        const auto first = site.get(file.first, 0, kFileBytes),
                   second = site.get(file.first, kChunkSize);
        REQUIRE((first && second));
        CHECK_MESSAGE(std::ranges::any_of(file.second,
                                          [&](const Moment& moment) {
                                              return *first == version(moment[0]) &&
                                                     *second == version(moment[1]);
                                          }),
                      file.first);
    }
}

}  // namespace

TEST_CASE("restore: files follow their chunks through a snapshot rotation") {
    restore_after_rotation();
}

TEST_CASE("restore: deleted chunks return from the trash, durably") { restore_deleted_files(); }

TEST_CASE("restore: random histories return each file as of one moment") {
    const char* const seeds = std::getenv("LUMEO_MODEL_SEEDS");
    for (uint64_t seed = 1; seed <= (seeds ? std::stoull(seeds) : short_or_long(2, 6)); ++seed) {
        CAPTURE(seed);
        restore_random_history(seed);
    }
}

TEST_CASE("restore: an encoded file that was written and encoded again survives a lost node") {
    RestoredCluster site(1, 4);
    const InodeId ino = site.put("file", version(1));
    encode(site, ino);
    const auto backup = site.backup();
    site.put("file", version(2));
    encode(site, ino);
    site.empty_trash();
    const NodeId holder = site.state().chunk_at(ino, 0).value().holders()[0];
    site.cluster.kill_chunkd(holder.value - Cluster::chunkd_id(0));
    site.restore(backup);
    CHECK(site.has("file", version(2)));
    CHECK(site.state().chunk_at(ino, 0).value().family == ChunkId{1});
    site.put("file", {1}, kFileBytes);
    CHECK(*site.get("file", 0, kFileBytes) == version(2));
}

TEST_CASE("restore: a chunk whose first write was not committed yet is found in its shards") {
    RestoredCluster site;
    const InodeId ino = site.put("file", {});
    const Bytes data = pattern(1, 1 << 20);
    site.restore(back_up_before_commit(site, ino, data));
    const metad::ChunkRow row = site.state().chunk_at(ino, 0).value();
    CHECK(row.is_coded());
    CHECK(*site.get("file", 0, data.size()) == data);
    const Json repair = site.order({"POST", "/chunks/" + row.id.to_string() + "/repair"});
    CHECK(repair["copies"].items().size() == 3);
}

TEST_CASE("restore: a chunk without a committed write is not relinked while clients may write it") {
    RestoredCluster site;
    site.put("other", version(1));  // its missing chunk keeps the search open
    const InodeId ino = site.put("file", {});
    const auto backup = back_up_before_commit(site, ino, pattern(1, 1 << 20));
    site.begin_restore(backup);
    site.cluster.kill_chunkds();
    site.cluster.run_for(6 * kMinute);
    for (size_t i = 0; i < 3; ++i) site.cluster.start_chunkd(i);
    site.cluster.run_for(10 * kSecond);
    site.await_restore();
    CHECK_FALSE(site.state().chunk_at(ino, 0).value().is_coded());
}

TEST_CASE("restore: a chunk whose replicas have all moved is found when its chunkds return") {
    RestoredCluster site(1, 6);
    const InodeId ino = site.put("file", version(1));
    const auto members = [&] { return site.state().chunk_at(ino, 0).value().members; };
    const auto backup = site.backup();
    const std::vector<NodeId> drained = members();
    for (const NodeId node : drained) site.drain(node);
    site.empty_trash();
    for (const size_t i : {0U, 1U})
        site.cluster.kill_chunkd(drained[i].value - Cluster::chunkd_id(0));
    const std::vector<NodeId> holders = members();
    for (const NodeId node : holders) site.cluster.kill_chunkd(node.value - Cluster::chunkd_id(0));
    site.restore(backup);
    for (const NodeId node : holders) site.cluster.start_chunkd(node.value - Cluster::chunkd_id(0));
    REQUIRE(
        site.cluster.eventually([&] { return std::ranges::is_permutation(members(), holders); }));
    CHECK(site.has("file", version(1)));
}

TEST_CASE("restore: repairs do not make an intact file take newer contents") {
    RestoredCluster site(1, 5);
    site.put("lost", version(0));
    site.put("file", version(1));
    const InodeId ino = site.put("file", version(1), kChunkSize);
    const auto repair = [&] { site.drain(site.state().chunk_at(ino, 0).value().members[0]); };
    repair();
    const auto backup = site.backup();
    REQUIRE(site.user.unlink(kRootInode, "lost").is_ok());
    site.await_deletions();
    site.snapshot("POST", "kept");
    site.put("file", version(2), kChunkSize);
    site.empty_trash();
    site.restore(backup);
    CHECK(*site.get("file", kChunkSize) == version(1));
    REQUIRE(site.user.unlink(kRootInode, "lost").is_ok());
    repair();
    site.restart_metad();
    site.await_restore();
    CHECK(*site.get("file", kChunkSize) == version(1));
}

TEST_CASE("restore: a mistaken one is undone by restoring the newer state") {
    RestoredCluster site;
    site.put("log", version(1));
    const HandleId journal = site.user.create("journal")->handle;
    const auto append = [&](uint64_t number) {
        REQUIRE(site.user.write(journal, number * kFileBytes, version(number)).is_ok());
        REQUIRE(site.user.fsync(journal).is_ok());
    };
    append(0);
    const auto older = site.backup();
    append(1);
    REQUIRE(site.user.close(journal).is_ok());
    site.put("log", version(2), kFileBytes);
    site.put("later", version(3));
    const auto newer = site.backup();
    site.restore(older);
    CHECK(site.has("log", version(1)));
    CHECK(site.has("journal", version(0)));
    site.restore(newer);
    CHECK(*site.get("journal", kFileBytes) == version(1));
    CHECK(*site.get("log", kFileBytes) == version(2));
    CHECK(site.has("later", version(3)));
}

TEST_CASE("restore: undoing one returns the files whose chunks it knew as unwritten") {
    RestoredCluster site;
    site.cluster.run_for(3 * kSecond);
    for (const char* name : {"first", "second", "third"}) site.put(name, version(1));
    REQUIRE(site.state().orphans({}, 10).size() == 1);  // the holder of spare chunks
    const auto older = site.cluster.metads_of_now();
    const InodeId later = site.put("later", version(2));
    const auto newer = site.backup();
    const ChunkId chunk = site.state().chunk_at(later, 0)->id;
    site.begin_restore(older);
    REQUIRE(site.state().any_chunk(chunk));
    site.await_restore();
    site.empty_trash();
    site.restore(newer);
    CHECK(site.has("later", version(2)));
}

}  // namespace lumeofs::client_test
