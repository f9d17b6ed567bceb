// SPDX-License-Identifier: Apache-2.0
// The round trips and commits of programs that save files in existing directories, and the commits
// that say which writes follow (A5, A11). A commit or a replicated write takes two round trips.
#include <algorithm>

#include "common/base/inode_flags.h"
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct DistantHost {
    static constexpr Nanos kRoundTrip = 100 * kMillisecond;
    static constexpr uint32_t kWriteOnly = 1, kUpdate = 2;
    static constexpr uint64_t kFileBytes = 20'000;

    DistantHost() {
        host.vfs->set_kernel(
            [this](InodeId, const auto&, const Task& done) { host.loop.post(done); },
            [](InodeId, const auto&, const Task& done) { done(); });
        cluster.network.faults.latency_min = kRoundTrip / 2;
        cluster.network.faults.latency_max = kRoundTrip / 2 + kMicrosecond;
        cluster.traffic.rewrite = [this](wire::MutationT& mutation) {
            wire::CommitWriteT* commit = mutation.op.AsCommitWrite();
            if (commit == nullptr) return;
            if (InodeId{commit->ino} != uncounted) ++commits;
            if (has_old_leader) commit->next_writes = wire::NextWrites::unstated;
        };
        // These bring spare chunks.
        for (const char* name : {"first", "second"}) host.written(name, pattern(0, kFileBytes));
        cluster.run_for(kSecond);
        commits = 0;
    }

    // As a kernel does it, which may have pages of a read-write file.
    void write(HandleId handle, uint64_t offset, const Bytes& bytes) {
        const auto call = [&](const Done<uint64_t>& done) {
            const Buffer data = Buffer::copy_of(bytes);
            host.vfs->write(host.caller,
                            handle,
                            offset,
                            data,
                            done,
                            Append::no,
                            Sync::none,
                            Way::through_pages);
        };
        REQUIRE(host.wait<uint64_t>(call).is_ok());
    }
    void fdatasync(HandleId handle) {
        const auto call = [&](StatusDone done) {
            host.vfs->fsync(host.caller, handle, true, done);
        };
        REQUIRE(host.status(call).is_ok());
    }
    Opened create(const std::string& name, uint32_t flags = kUpdate) {
        Opened file = *host.create(name, flags | OpenMode::kExclusive);
        const Bytes bytes = pattern(1, kFileBytes);
        if (flags == kUpdate) write(file.handle, 0, bytes);
        if (flags == kWriteOnly) REQUIRE(host.write(file.handle, 0, bytes).is_ok());
        return file;
    }
    // Of the median run, because the first ones open connections.
    Nanos round_trips(const std::function<void(const std::string&)>& run) {
        std::vector<Nanos> times;
        for (int i = 0; i < 9; ++i) {
            const Nanos began = cluster.now();
            run(std::to_string(i));
            times.push_back(cluster.now() - began);
        }
        std::ranges::sort(times);
        return times[times.size() / 2] / kRoundTrip;
    }
    bool is_overwriting(InodeId ino) {
        return (cluster.committed(ino).flags & InodeFlags::kOverwriting) != 0;
    }
    bool is_growing(InodeId ino) { return cluster.leading().state().grower(ino).has_value(); }
    Bytes contents(InodeId ino) { return *other.read(other.open(ino, 0)->handle, 0, kMaxIoBytes); }

    Cluster cluster{3, 3};  // with this seed, idle links stay open
    Namer host{cluster, 1, default_mount()}, other{cluster, 2, default_mount()};
    uint64_t commits = 0;  // of data
    InodeId uncounted;
    bool has_old_leader = false;
};

TEST_CASE_FIXTURE(DistantHost, "round trips: a close waits for its data and its size") {
    uint32_t flags = kWriteOnly;
    SUBCASE("write-only") {}
    SUBCASE("read-write") { flags = kUpdate; }
    const Nanos trips = round_trips([&](const std::string& name) {
        REQUIRE(host.close(create(name, flags).handle).is_ok());
        cluster.run_for(30 * kRoundTrip);
    });
    CHECK(trips == 2 + 4 + 30);
    CHECK(commits == 9);
}

TEST_CASE_FIXTURE(DistantHost, "round trips: rsync waits only for its five durable calls") {
    const Nanos trips = round_trips([&](const std::string& name) {
        const Opened file = create("." + name);
        const InodeId ino = file.attr.ino;
        REQUIRE(host.close(file.handle).is_ok());
        REQUIRE(host.getattr(ino)->size == kFileBytes);
        SetAttrs times;
        times.mtime = FileTime::of(kMinute);
        REQUIRE(host.set(ino, times).is_ok());
        REQUIRE(host.getattr(ino).is_ok());
        const HandleId again = host.open(ino, 0)->handle;
        REQUIRE(host.set_mode(ino, 0644).is_ok());
        REQUIRE(host.close(again).is_ok());
        REQUIRE(host.rename(kRootInode, "." + name, kRootInode, "first").is_ok());
    });
    CHECK(trips == 12);
    cluster.run_for(kSecond);
    CHECK(commits == 9);
    CHECK(host.vfs->status().leases == 0);
    CHECK(contents(other.lookup("first")->ino) == pattern(1, kFileBytes));
}

TEST_CASE_FIXTURE(DistantHost, "round trips: a transaction of SQLite") {
    SUBCASE("in format 5") {}
    SUBCASE("with a leader that ignores CommitWrite.next_writes") { has_old_leader = true; }
    uncounted = host.lookup("first")->ino;
    const HandleId database = host.open(uncounted)->handle;
    const Nanos trips = round_trips([&](const std::string&) {
        const Opened journal = create("journal");
        fdatasync(journal.handle);
        write(journal.handle, 0, pattern(2, 12));
        fdatasync(journal.handle);
        CHECK(is_overwriting(journal.attr.ino));
        write(database, 0, pattern(3, 2 * kBlockSize));
        fdatasync(database);
        REQUIRE(host.close(journal.handle).is_ok());
        REQUIRE(host.unlink(kRootInode, "journal").is_ok());
    });
    CHECK(trips == (has_old_leader ? 16 : 14));
    cluster.run_for(kSecond);
    CHECK(commits == 9 * (has_old_leader ? 4U : 2U));
}

TEST_CASE_FIXTURE(DistantHost, "round trips: a link into a new directory is one request") {
    const InodeId dir = host.mkdir(kRootInode, "environment")->ino;
    REQUIRE(host.mkdir(dir, "package").is_ok());
    REQUIRE(host.sync_all().is_ok());
    const InodeId cached = host.lookup("first")->ino;
    const uint64_t before = cluster.traffic.to_metads();
    const Nanos trips = round_trips([&](const std::string& name) {
        REQUIRE(host.find(dir, name).code() == Errc::noent);
        REQUIRE(host.link(cached, dir, name).is_ok());
    });
    CHECK(trips == 2);
    CHECK(cluster.traffic.to_metads() - before == 9);
}

TEST_CASE_FIXTURE(DistantHost, "next writes: a closed file is left as without a lease (A11)") {
    SUBCASE("in format 5") {}
    SUBCASE("with a leader that ignores CommitWrite.next_writes") { has_old_leader = true; }
    const Opened file = create("f");
    const InodeId ino = file.attr.ino;
    fdatasync(file.handle);
    write(file.handle, 0, pattern(2, 12));
    REQUIRE(host.close(file.handle).is_ok());
    CHECK(cluster.has_lease(host.vfs->status().session, ino));
    CHECK(is_growing(ino) == has_old_leader);
    CHECK(is_overwriting(ino) == has_old_leader);
    cluster.run_for(kSecond);
    CHECK_FALSE(cluster.has_lease(host.vfs->status().session, ino));
    CHECK_FALSE(is_growing(ino));
    CHECK_FALSE(is_overwriting(ino));
}

TEST_CASE_FIXTURE(DistantHost, "next writes: a program writes on after a copy's close (A11)") {
    const Opened file = create("f");
    const InodeId ino = file.attr.ino;
    bool is_closed = false;
    host.vfs->flush(host.caller, file.handle, [&](const Status&) { is_closed = true; });
    SUBCASE("before its answer") {
        REQUIRE(cluster.run_until([&] { return commits == 1; }));
    }
    SUBCASE("after its answer") {
        REQUIRE(cluster.run_until([&] { return is_closed; }));
    }
    const Bytes piece = pattern(2, kMaxIoBytes);  // it leaves at once
    const WriteName before = cluster.traffic.last_write.at(cluster.chunks(ino).at(0).chunk);
    write(file.handle, kFileBytes, piece);
    REQUIRE(cluster.run_until(
        [&] { return cluster.traffic.last_write.at(cluster.chunks(ino).at(0).chunk) != before; }));
    CHECK(is_growing(ino));
    REQUIRE(host.flush(file.handle).is_ok());
    CHECK(is_growing(ino));  // the first close was no guide
    CHECK(*other.read(other.open(ino, 0)->handle, kFileBytes, kMaxIoBytes) == piece);
}

TEST_CASE_FIXTURE(DistantHost, "next writes: an overwrite during that commit is announced (A5)") {
    const Opened file = create("f");
    host.vfs->flush(host.caller, file.handle, [](const Status&) {});
    REQUIRE(cluster.run_until([&] { return commits == 1; }));
    write(file.handle, 0, pattern(2, 12));
    fdatasync(file.handle);
    CHECK(is_overwriting(file.attr.ino));
}

TEST_CASE_FIXTURE(DistantHost, "next writes: an early announcement ends when it is outdated (A5)") {
    const Opened file = create("f");
    const InodeId ino = file.attr.ino;
    SetAttrs times;
    times.mtime = FileTime::of(kMinute);
    bool is_outdated = true;
    SUBCASE("nothing happens") {
        fdatasync(file.handle);
        is_outdated = false;
    }
    SUBCASE("this mount has a reader") {
        REQUIRE(host.open(ino, 0).is_ok());
        fdatasync(file.handle);
    }
    SUBCASE("this mount had a reader") {
        REQUIRE(host.close(host.open(ino, 0)->handle).is_ok());
        fdatasync(file.handle);
    }
    SUBCASE("this mount gets a reader, and the file grows") {
        fdatasync(file.handle);
        REQUIRE(host.open(ino, 0).is_ok());
        write(file.handle, kFileBytes, {1});
        fdatasync(file.handle);
    }
    SUBCASE("another mount looks") {
        fdatasync(file.handle);
        REQUIRE(other.getattr(ino).is_ok());
    }
    SUBCASE("its time was set before") {
        REQUIRE(host.set(ino, times).is_ok());
        fdatasync(file.handle);
    }
    SUBCASE("its time is set afterwards") {
        fdatasync(file.handle);
        REQUIRE(host.set(ino, times).is_ok());
        REQUIRE(host.fsync(file.handle).is_ok());
    }
    const wire::AttrT before = cluster.committed(ino);
    write(file.handle, 0, pattern(2, 12));
    fdatasync(file.handle);
    CHECK(is_overwriting(ino));
    CHECK((cluster.committed(ino).version > before.version) == is_outdated);
    CHECK((cluster.committed(ino).mtime > before.mtime) == is_outdated);
}

}  // namespace
}  // namespace lumeofs::client_test
