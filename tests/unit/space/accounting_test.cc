// SPDX-License-Identifier: Apache-2.0
// Free space in a whole cluster: statfs, truncation, the trash, and ENOSPC.
//
// It sees these planted bugs: metad.nospc_before_trash, metad.trash_follows_clock.
#include <cstdlib>

#include "metad/chunks/state/cluster_space.h"
#include "metad/namespace/records/nodes.h"
#include "metad/namespace/records/upkeep.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kMiB = 1 << 20;

struct SmallCluster {
    // Other programs leave this much to each chunkd.
    void leave(const std::vector<uint64_t>& mebibytes) {
        cluster.run_for(3 * kSecond);
        for (size_t i = 0; i < mebibytes.size(); ++i) {
            const metad::LiveNode& node = leader().chunkds.nodes.at(NodeId{Cluster::chunkd_id(i)});
            cluster.servers().chunkd(i).disk->set_capacity(node.total_bytes - node.free_bytes +
                                                           mebibytes[i] * kMiB);
        }
        cluster.run_for(3 * kSecond);
    }
    metad::Leader& leader() { return *cluster.leading().service().leader(); }
    uint64_t free_mebibytes() {
        cluster.run_for(3 * kSecond);
        return client.wait<StatFs>([&](auto done) { client.vfs->statfs({}, kRootInode, done); })
                   ->free_bytes /
               kMiB;
    }
    Status allocate(const std::string& name, uint64_t mebibytes) {
        LFS_ASSIGN(const Opened file, client.create(name));
        const Status status = client.punch(file.handle, 0, 0, mebibytes * kMiB);
        const Status closed = client.close(file.handle);
        return status.is_ok() ? closed : status;
    }
    void fill_trash(int files, uint64_t bytes) {
        REQUIRE(client.set_xattr(kRootInode, "lumeofs.trash", {'5', 'm'}).is_ok());
        for (int i = 0; i < files; ++i) {
            const std::string name = std::to_string(i);
            REQUIRE((bytes < kMiB ? client.file(kRootInode, name, bytes).status()
                                  : allocate(name, bytes / kMiB))
                        .is_ok());
        }
        cluster.run_for(kMinute + kSecond);
        for (int i = 0; i < files; ++i)
            REQUIRE(client.unlink(kRootInode, std::to_string(i)).is_ok());
    }
    size_t in_trash() { return leader().state.trash_after(0, 10'000).size(); }
    bool warns() {
        return cluster.admin({"GET", "/status"}).json.indented().find("TRASH_PURGED") !=
               std::string::npos;
    }

    Cluster cluster;
    Namer client{cluster, 7, false};
};

TEST_CASE_FIXTURE(SmallCluster, "statfs shows what fits on unequal chunkds") {
    leave({300, 300, 3'000});
    CHECK(free_mebibytes() == 300);
    REQUIRE(allocate("f", 256).is_ok());
    CHECK(free_mebibytes() == 0);
    CHECK(allocate("g", 64).code() == Errc::nospc);
    REQUIRE(client.unlink(kRootInode, "f").is_ok());
    CHECK(allocate("g", 64).is_ok());
}

TEST_CASE_FIXTURE(SmallCluster, "statfs shows deleted and truncated space within seconds") {
    const uint64_t empty = free_mebibytes();
    REQUIRE(allocate("deleted", 128).is_ok());
    REQUIRE(allocate("cut", 60).is_ok());
    CHECK(free_mebibytes() <= empty - 188);
    REQUIRE(client.unlink(kRootInode, "deleted").is_ok());
    REQUIRE(client.truncate(client.lookup("cut")->ino, kMiB).is_ok());
    CHECK(free_mebibytes() >= empty - 4);
}

TEST_CASE_FIXTURE(SmallCluster, "scratch files neither fill the cluster nor purge the trash") {
    leave({300, 300, 300});
    fill_trash(5, 10'000);
    for (int i = 0; i < 20; ++i) {
        const std::string name = "scratch" + std::to_string(i);
        REQUIRE(allocate(name, 60).is_ok());
        REQUIRE((i < 10 ? client.unlink(kRootInode, name)
                        : client.truncate(client.lookup(name)->ino, kMiB).status())
                    .is_ok());
    }
    cluster.run_for(10 * kSecond);
    CHECK(in_trash() - leader().state.young_trash(INT64_MAX, 100).size() == 5);
    CHECK(!warns());
}

TEST_CASE_FIXTURE(SmallCluster, "a cluster can be filled and emptied repeatedly") {
    leave({300, 300, 300});
    for (int round = 0; round < 10; ++round) {
        CAPTURE(round);
        for (const char* name : {"a", "b", "c", "d"}) REQUIRE(allocate(name, 62).is_ok());
        cluster.run_for(3 * kSecond);
        for (const char* name : {"a", "b", "c", "d"})
            REQUIRE(client.unlink(kRootInode, name).is_ok());
    }
}

TEST_CASE_FIXTURE(SmallCluster, "a large reservation waits for the space of a deleted file") {
    leave({500, 500, 500});
    for (const Nanos pause : {3 * kSecond, Nanos{0}, kSecond / 2, 3 * kSecond}) {
        REQUIRE(allocate("f", 320).is_ok());
        cluster.run_for(pause);
        REQUIRE(client.unlink(kRootInode, "f").is_ok());
    }
    REQUIRE(allocate("f", 320).is_ok());
    cluster.run_for(10 * kSecond);
    const Nanos start = cluster.now();
    CHECK(allocate("g", 320).code() == Errc::nospc);
    CHECK(cluster.now() - start < kSecond / 5);
    CHECK(client.lookup("g")->size == 0);
}

TEST_CASE_FIXTURE(SmallCluster, "small deletions do not hold up a reservation that cannot fit") {
    leave({500, 500, 500});
    REQUIRE(allocate("f", 320).is_ok());
    cluster.run_for(3 * kSecond);
    const HandleId file = client.create("g")->handle;
    Namer other{cluster, 8, false};
    std::optional<Status> reserved;
    for (int i = 0; i < 100 && !reserved; ++i) {
        REQUIRE(other.open(other.written("small", pattern(1, 100'000))).is_ok());
        REQUIRE(other.unlink(kRootInode, "small").is_ok());
        if (i == 5)
            client.vfs->fallocate(client.caller, file, 0, 0, 320 * kMiB, [&](const Status& status) {
                reserved = status;
            });
        cluster.run_for(kSecond / 4);
    }
    REQUIRE(reserved.has_value());
    CHECK(reserved->code() == Errc::nospc);
}

TEST_CASE_FIXTURE(SmallCluster, "a trickle into the trash does not hold up ENOSPC") {
    fill_trash(0, 0);
    const HandleId file = client.create("g")->handle;
    Namer other{cluster, 8, false};
    constexpr int kFiles = 400;
    for (int i = 0; i < kFiles; ++i)
        REQUIRE(other.file(kRootInode, std::to_string(i), 10'000).is_ok());
    leave({10, 10, 10});
    std::optional<Status> synced;
    for (int i = 0; i < kFiles && !synced; ++i) {
        REQUIRE(other.unlink(kRootInode, std::to_string(i)).is_ok());
        if (i == 5) {
            const auto written = [&](const Result<uint64_t>& count) {
                if (!count) synced = count.status();
                if (count) client.vfs->fsync({}, file, false, [&](const Status& s) { synced = s; });
            };
            client.vfs->write({}, file, 0, Buffer::copy_of(View(pattern(1, kMiB))), written);
        }
        cluster.run_for(kSecond / 8);
    }
    REQUIRE(synced.has_value());
    CHECK(synced->code() == Errc::nospc);
}

TEST_CASE_FIXTURE(SmallCluster, "a refused write waits again for a large file in the trash") {
    fill_trash(0, 0);
    REQUIRE(allocate("large", 192).is_ok());
    leave({10, 10, 10});
    metad::Chunkds& chunkds = leader().chunkds;
    REQUIRE(client.unlink(kRootInode, "large").is_ok());
    REQUIRE(request_space(chunkds));
    chunkds.pressure.writes.at(ChunkId{}).progress_at -= kMinute;
    while (cluster_space(chunkds, leader().state.policy_of({}), false).free == 0) {
        REQUIRE(request_space(chunkds));
        cluster.run_for(10 * kMillisecond);
    }
    CHECK(allocate("retry", 64).is_ok());
}

TEST_CASE_FIXTURE(SmallCluster, "the trash is purged as far as needed before ENOSPC") {
    leave({500, 500, 500});
    fill_trash(12, 32 * kMiB);
    REQUIRE(allocate("large", 256).is_ok());
    cluster.run_for(20 * kSecond);
    CHECK(in_trash() >= 3);
    CHECK(warns());
    Status status;
    for (int i = 0; i < 10 && status.is_ok(); ++i)
        status = allocate("more" + std::to_string(i), 64);
    CHECK(status.code() == Errc::nospc);
    CHECK(in_trash() == 0);
}

TEST_CASE_FIXTURE(SmallCluster, "a full metad purges the trash only if that helps") {
    fill_trash(200, 4'000);
    cluster.fill_metads();
    cluster.run_for(10 * kSecond);
    REQUIRE(client.create("f").code() == Errc::nospc);
    CHECK(in_trash() == 200);
    const metad::DiskRoom room = leader().disk;
    sim::SimDisk& disk = *cluster.servers().metad(0).disk;
    disk.set_capacity(disk.used_bytes() + room.kept_bytes - room.usable() - 100'000);
    cluster.run_for(10 * kSecond);
    CHECK(in_trash() < 200);
    CHECK(client.create("f").is_ok());
}

TEST_CASE_FIXTURE(SmallCluster, "a clock that jumps ahead does not shorten the retention") {
    fill_trash(3, 100);
    cluster.servers().metad(0).skew.wall_offset += 400 * kDay;
    SUBCASE("the leader fails later") { cluster.run_for(10 * kSecond); }
    SUBCASE("the leader fails after its next command") {}
    REQUIRE(client.mkdir(kRootInode, "stamped").is_ok());
    cluster.kill_metad(0);
    cluster.start_metad(0);
    cluster.run_for(5 * kMinute - 15 * kSecond);
    CHECK(in_trash() == 3);
    cluster.run_for(20 * kSecond);  // the restart does not count
    CHECK(in_trash() == 0);
}

TEST_CASE_FIXTURE(SmallCluster,
                  "a write fails if no chunkd has space to replace a removed member") {
    leave({0, 500, 500});
    const InodeId ino = client.written("f", pattern(1, 100'000));
    const std::vector<uint64_t> members = cluster.chunks(ino).at(0).members;
    REQUIRE(members.size() == 2);
    size_t dead = 0;
    SUBCASE("the primary") { dead = members[0] - Cluster::chunkd_id(0); }
    SUBCASE("the secondary") { dead = members[1] - Cluster::chunkd_id(0); }
    cluster.kill_chunkd(dead);
    const HandleId file = client.open(ino)->handle;
    REQUIRE(client.write(file, 100'000, pattern(2, 10'000)).is_ok());
    std::optional<Status> synced;
    client.vfs->fsync(client.caller, file, false, [&](const Status& status) { synced = status; });
    cluster.run_for(kMinute);
    CHECK(!synced);  // it may come back
    leader().propose(metad::record::RemovedChunkd{NodeId{Cluster::chunkd_id(dead)}}.save());
    REQUIRE(cluster.run_until([&] { return synced.has_value(); }, kMinute));
    CHECK(synced->code() == Errc::nospc);
    cluster.empty_disks();
    cluster.run_for(3 * kSecond);
    REQUIRE(client.write(file, 100'000, pattern(3, 10'000)).is_ok());
    CHECK(client.fsync(file).is_ok());
    CHECK(*client.read(file, 0, 100'000) == pattern(1, 100'000));
    CHECK(*client.read(file, 100'000, 10'000) == pattern(3, 10'000));
}

TEST_CASE_FIXTURE(SmallCluster, "a copy follows its own policy after its original is removed") {
    const InodeId original = client.written("original", pattern(1, 4 * kMiB));
    const HandleId from = client.open(original, 0)->handle;
    const Opened copy = *client.create("copy");
    REQUIRE(client
                .wait<uint64_t>([&](auto done) {
                    client.vfs->copy_file_range({}, from, 0, copy.handle, 0, 4 * kMiB, done);
                })
                .is_ok());
    for (const HandleId handle : {from, copy.handle}) REQUIRE(client.close(handle).is_ok());
    REQUIRE(leader().state.chunk_at(original, 0)->references == 2);
    REQUIRE(client.unlink(kRootInode, "original").is_ok());
    const auto chunk_under = [&](std::string_view policy) {
        REQUIRE(client.set_xattr(copy.attr.ino, "lumeofs.policy", {policy.begin(), policy.end()})
                    .is_ok());
        cluster.run_for(20 * kSecond);
        return *leader().state.chunk_at(copy.attr.ino, 0);
    };
    CHECK(chunk_under("replica:2").members.size() == 2);
    CHECK(chunk_under("ec:2+1,cold=0s").is_coded());
    CHECK(cluster.admin({"GET", "/chunks"}).json.indented().find("/copy") != std::string::npos);
}

TEST_CASE("reservations on nearly equal, nearly full chunkds end with ENOSPC") {
    const char* seeds = std::getenv("LUMEO_SEEDS");
    // With the first seed, the primary of a new chunk has no room to create it.
    for (uint64_t seed = 10; seed < 10 + (seeds ? std::strtoull(seeds, nullptr, 10) : 4); ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        SmallCluster small;
        const auto space = [&] { return random.between(126, 132) + 64 * random.below(2); };
        small.leave({space(), space(), space()});
        for (int i = 0, refused = 0; refused < 3; ++i) {
            const Nanos began = small.cluster.now();
            const Status status = small.allocate(std::to_string(i), 64);
            REQUIRE((status.is_ok() || status.code() == Errc::nospc));
            REQUIRE(small.cluster.now() - began < 30 * kSecond);
            if (status.is_ok()) continue;
            ++refused;
            // The refused range is a hole.
            const InodeId ino = small.client.lookup(std::to_string(i))->ino;
            REQUIRE(small.client.truncate(ino, 64 * kMiB).is_ok());
            Namer reader(small.cluster, 8 + static_cast<uint64_t>(i), false);
            CHECK(*reader.read(reader.open(ino, 0)->handle, 0, 4'096) == Bytes(4'096));
        }
    }
}

TEST_CASE_FIXTURE(SmallCluster, "a reset connection alone frees no unlinked file of a mount") {
    uint64_t seed = 20;
    const auto mount_at = [&](const char* path) {
        ClientOptions options;
        options.host = "web1";
        options.mount_path = path;
        return std::make_unique<Namer>(cluster, ++seed, options);
    };
    auto holder = mount_at("/mnt");
    const auto namesake = mount_at("/mnt");
    const Opened file = *holder->create("f");
    REQUIRE(holder->write(file.handle, 0, pattern(1, 100'000)).is_ok());
    REQUIRE(holder->fsync(file.handle).is_ok());
    REQUIRE(holder->unlink(kRootInode, "f").is_ok());
    REQUIRE(holder->write(file.handle, 100'000, pattern(2, 10'000)).is_ok());
    const SessionId session = leader().state.holders_of(file.attr.ino).at(0);
    holder->cut_off();
    cluster.run_for(kSecond);
    REQUIRE(leader().clients.sessions.at(session).outage.hung_up);
    const auto neighbour = mount_at("/other");
    cluster.run_for(45 * kSecond);
    REQUIRE(leader().state.inode(file.attr.ino));
    CHECK(!metad::awaits_freed_space(leader().chunkds));
    const auto late_namesake = mount_at("/mnt");
    leave({10, 10, 10});
    cluster.run_for(10 * kSecond);
    cluster.empty_disks();
    cluster.run_for(3 * kSecond);
    holder->join_again();
    REQUIRE(holder->fsync(file.handle).is_ok());
    CHECK(*holder->read(file.handle, 0, 100'000) == pattern(1, 100'000));
    CHECK(*holder->read(file.handle, 100'000, 10'000) == pattern(2, 10'000));
    CHECK(holder->close(file.handle).is_ok());
    cluster.run_for(10 * kSecond);
    CHECK(!leader().state.inode(file.attr.ino));
}

// `holder` has cached two files, and has then reopened one.
struct MissingClient : SmallCluster {
    MissingClient() {
        cluster.run_for(kSecond);
        for (const InodeId ino : {open, cached})
            REQUIRE(holder->close(holder->open(ino, 0)->handle).is_ok());
        cluster.run_for(3 * kSecond);
        const uint64_t requests = holder->vfs->status().meta_requests;
        handle = holder->open(open, 0)->handle;
        REQUIRE(holder->vfs->status().meta_requests == requests);
        cluster.run_for(2 * kSecond);
    }
    std::unique_ptr<Namer> start(const char* path, const ProcessIdentity& process) {
        ClientOptions options;
        options.mount_path = path;
        options.identify = [process] { return process; };
        return std::make_unique<Namer>(cluster, cluster.last_client, options);
    }
    void restart_leader() {
        cluster.kill_metad(0);
        cluster.start_metad(0);
        cluster.run_for(8 * kSecond);
    }
    void await_dormancy() { cluster.run_for(kSessionTimeout + 5 * kSecond); }
    void unlink_all() {
        for (const char* name : {"open", "cached", "unused"})
            REQUIRE(client.unlink(kRootInode, name).is_ok());
        cluster.run_for(5 * kSecond);
    }
    bool exists(InodeId ino) { return leader().state.inode(ino).has_value(); }
    bool is_reported() {
        return cluster.admin({"GET", "/status"}).json.compact().find("CLIENT_DORMANT") !=
               std::string::npos;
    }

    const Bytes data = pattern(1, 100'000);
    const InodeId open = client.written("open", data), cached = client.written("cached", data),
                  unused = client.written("unused", data);
    const ProcessIdentity identity{
        .machine = ~uint64_t{1}, .boot = 2, .pid_namespace = 3, .pid = 4};
    std::unique_ptr<Namer> holder = start("/mnt", identity);
    HandleId handle = 0;
};

TEST_CASE_FIXTURE(MissingClient, "a missing client keeps its open files, not its cached ones") {
    holder->cut_off();
    SUBCASE("unlinked at once") {
        unlink_all();
        CHECK(exists(cached));
        CHECK(leader().state.holders_of(cached).empty());
        await_dormancy();
    }
    SUBCASE("unlinked later") {
        await_dormancy();
        unlink_all();
    }
    SUBCASE("the leader fails with it") {
        restart_leader();
        await_dormancy();
        unlink_all();
    }
    SUBCASE("the leader fails later") {
        await_dormancy();
        restart_leader();
        unlink_all();
    }
    CHECK(!exists(cached));
    REQUIRE(exists(open));
    CHECK(!metad::awaits_freed_space(leader().chunkds));
    holder->join_again();
    CHECK(*holder->read(handle, 0, 100'000) == data);
    CHECK(holder->close(handle).is_ok());
    cluster.run_for(5 * kSecond);
    CHECK(!exists(open));
    CHECK(leader().state.open_files().empty());
}

TEST_CASE_FIXTURE(MissingClient, "a missing client's last opens are kept or fail with EIO") {
    const HandleId requested = holder->open(unused, 0)->handle;
    const HandleId unreported = holder->open(cached, 0)->handle;
    holder->cut_off();
    await_dormancy();
    SUBCASE("under the same leader") {}
    SUBCASE("under the next leader") { restart_leader(); }
    unlink_all();
    holder->join_again();
    CHECK(*holder->read(requested, 0, 100'000) == data);
    CHECK(holder->read(unreported, 0, 100'000).code() == Errc::io);
}

TEST_CASE_FIXTURE(MissingClient, "a missing client's last write outlasts its file and leader") {
    REQUIRE(holder->write(holder->open(unused)->handle, 0, pattern(2, 10'000)).is_ok());
    holder->cut_off();
    restart_leader();
    await_dormancy();
    unlink_all();
    REQUIRE(!exists(unused));
    holder->join_again();
    cluster.run_for(10 * kSecond);
    const auto saved = client.lookup("lost+found-0");
    REQUIRE(saved.is_ok());
    const auto copy = client.find(saved->ino, "inode-" + unused.to_string());
    REQUIRE(copy.is_ok());
    CHECK(*client.read(client.open(copy->ino, 0)->handle, 0, 10'000) == pattern(2, 10'000));
}

TEST_CASE_FIXTURE(MissingClient, "a missing client loses its files only if its process exited") {
    holder->cut_off();
    restart_leader();
    await_dormancy();
    unlink_all();
    const auto after = [&](const std::function<void(ProcessIdentity&)>& change) {
        ProcessIdentity process = identity;
        process.pid = 5;
        process.has_exited = [](uint32_t pid) { return pid == 4; };
        change(process);
        auto witness = start("/other", process);
        cluster.run_for(5 * kSecond);
        return witness;
    };
    const auto neighbour =
        after([](auto& one) { one.has_exited = [](uint32_t) { return false; }; });
    const auto container = after([](auto& one) { ++one.pid_namespace; });
    const auto other_host = after([](auto& one) { one.machine = ++one.boot; });
    cluster.network.origins[cluster.last_client + 1] = "clone:1";
    const auto clone = after([](auto& one) { ++one.boot; });
    REQUIRE(exists(open));
    REQUIRE(is_reported());
    std::unique_ptr<Namer> witness;
    SUBCASE("it was killed") {
        witness = after([](auto&) {});
    }
    SUBCASE("its host rebooted") {
        witness = after([](auto& one) { ++one.boot; });
    }
    CHECK(!exists(open));
    CHECK(!is_reported());
    CHECK(leader().state.open_files().empty());
    witness.reset();
    restart_leader();
    CHECK(!is_reported());
}

TEST_CASE_FIXTURE(MissingClient, "a missing client's running clone is no sign of a reboot") {
    const auto clone = start("/mnt", {.machine = identity.machine, .boot = 9});
    holder->cut_off();
    await_dormancy();
    unlink_all();
    CHECK(exists(open));
    const auto rebooted = start("/mnt", {.machine = identity.machine, .boot = 10});
    cluster.run_for(5 * kSecond);
    CHECK(!exists(open));
}

TEST_CASE_FIXTURE(MissingClient, "a missing client's many files are recorded until it is evicted") {
    holder = start("liblumeofs:job[7]", identity);
    for (int i = 0; i < 1'100; ++i) REQUIRE(holder->create(std::to_string(i)).is_ok());
    const uint64_t session = holder->vfs->status().session;
    holder->cut_off();
    await_dormancy();
    CHECK(leader().state.open_files().size() == 1'101);
    REQUIRE(cluster.admin({"DELETE", "/sessions/" + std::to_string(session)}).is_ok());
    cluster.run_for(5 * kSecond);
    CHECK(leader().state.open_files().size() == 1);
    CHECK(leader().state.client_processes().size() == 1);
}

TEST_CASE_FIXTURE(SmallCluster, "a restore does not follow temporary files to earlier deletions") {
    fill_trash(1, 100);
    for (const char* name : {"a", "b", "c"}) {
        cluster.run_for(40 * kSecond);
        REQUIRE(client.file(kRootInode, name, 10'000).is_ok());
        REQUIRE(client.unlink(kRootInode, name).is_ok());
    }
    REQUIRE(cluster.admin({"POST", "/trash/restore", {{"path", "/"}}}).is_ok());
    CHECK(client.lookup("c")->size == 10'000);
    CHECK(!client.lookup("0"));
}

TEST_CASE("runaway nesting of directories ends with an error, and loses nothing") {
    Cluster cluster;
    Namer client(cluster, 7);
    Result<Attr> dir = client.getattr(kRootInode);
    int depth = -1;
    for (; dir && depth < 4'200; ++depth) dir = client.mkdir(dir->ino, "d");
    CHECK(dir.code() == Errc::nametoolong);
    CHECK(depth >= 4'096);
    CHECK(client.sync_all().is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
