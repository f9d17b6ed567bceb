// SPDX-License-Identifier: Apache-2.0
// Buffered writes under faults: their errors, their conflicts, and how long they delay others.
#include "common/base/inode_flags.h"
#include "common/wire/footprint.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE_FIXTURE(Outage, "an error that close has reported also stops the file's rename") {
    REQUIRE(away.file(kRootInode, "data", 100).is_ok());
    const Opened file = *away.create("new");
    REQUIRE(away.write(file.handle, 0, data_of_size(900'000)).is_ok());
    cluster.fill_chunkds();
    cluster.run_for(3 * kSecond);
    REQUIRE(away.close(file.handle).code() == Errc::nospc);
    const auto publish = [&](auto done) {
        away.vfs->rename({}, kRootInode, "new", kRootInode, "final", wire::kRenameNoReplace, done);
    };
    // The mark names the cause only until it has moved into the cluster.
    for (const Errc error : {Errc::nospc, Errc::io}) {
        CHECK(away.rename(kRootInode, "new", kRootInode, "data").code() == error);
        CHECK(away.status(publish).code() == error);
        cluster.run_for(kSecond);
    }
    CHECK(holds("data", data_of_size(100)));
}

TEST_CASE_FIXTURE(Outage, "on a full cluster, the write itself fails") {
    cluster.fill_chunkds();
    cluster.run_for(5 * kSecond);
    CHECK(away.write(away.create("new")->handle, 0, data_of_size(900'000)).code() == Errc::nospc);
}

TEST_CASE_FIXTURE(Outage,
                  "a failed write-back after an early close keeps the mark, and is saved once") {
    const Opened file = *away.create_in(dir, "f");
    cluster.traffic.rewrite = [&](wire::MutationT& mutation) {
        const auto spoil = [&](wire::MutationOpUnion& op) {
            auto* allocate = op.AsAllocate();
            if (allocate != nullptr && allocate->ino == file.attr.ino.value && allocate->first > 0)
                allocate->count = 0;
        };
        spoil(mutation.op);
        if (!mutation.batch) return;
        for (const auto& logged : mutation.batch->ops) spoil(logged->op);
    };
    for (const uint64_t chunk : {0U, 2U, 4U})
        REQUIRE(away.write(file.handle, chunk * kChunkSize, data_of_size(9'000)).is_ok());
    REQUIRE(away.close(file.handle).is_ok());
    SetAttrs times;
    times.mtime = FileTime::of(kDay);
    CHECK(away.set(file.attr.ino, times).is_ok());  // it joins the data (A8)
    reconnect();
    CHECK_FALSE(away.set(file.attr.ino, times).is_ok());
    CHECK(stat("d/f")->mtime != times.mtime);
    CHECK(other.open(file.attr.ino, 0).code() == Errc::io);
    CHECK(other.list(stat("lost+found-1000/d")->ino).size() == 1);
}

TEST_CASE_FIXTURE(Outage, "the data of a refused commit is saved") {
    const Opened file = unsynced("f", 9'000);
    cluster.traffic.rewrite = [&](wire::MutationT& mutation) {
        auto* commit = mutation.op.AsCommitWrite();
        if (commit != nullptr && commit->ino == file.attr.ino.value) commit->size = UINT64_MAX;
    };
    CHECK(away.close(file.handle).code() == Errc::fbig);
    reconnect();
    CHECK(holds("lost+found-1000/d/f", data_of_size(9'000)));
}

TEST_CASE_FIXTURE(Outage, "a barrier waits for a recovery copy whose first attempt has failed") {
    const Opened file = unsynced("f", 9'000);
    bool has_failed = false;
    cluster.traffic.rewrite = [&](wire::MutationT& mutation) {
        auto* commit = mutation.op.AsCommitWrite();
        if (commit == nullptr) return;
        if (commit->ino == file.attr.ino.value || !std::exchange(has_failed, true))
            commit->size = UINT64_MAX;
    };
    CHECK(away.close(file.handle).code() == Errc::fbig);
    CHECK_FALSE(away.sync_all().is_ok());
    CHECK(has_failed);
    CHECK(away.vfs->status().recovery_pending == 0);
    CHECK(holds("lost+found-1000/d/f", data_of_size(9'000)));
}

TEST_CASE_FIXTURE(Outage, "an overwrite by a client that crashes advances version and times (A5)") {
    const InodeId file = *other.file(kRootInode, "f", kLarge);
    const HandleId reader = other.open(file, 0)->handle, writer = away.open(file, 1)->handle;
    SUBCASE("the first under its lease") {}
    SUBCASE("after another mount has read") {
        REQUIRE(away.write(writer, 0, {1}).is_ok());
        REQUIRE(other.read(reader, 0, 1).is_ok());
    }
    const Attr before = *other.getattr(file);
    const Bytes piece(1 << 20, 'N');
    REQUIRE(away.write(writer, 0, piece).is_ok());
    cluster.run_for(kSecond / 20);
    crash();
    REQUIRE((*other.read(reader, 0, piece.size()) == piece));
    const Attr after = *other.getattr(file);
    CHECK(after.version > before.version);
    CHECK(after.ctime_ns > before.ctime_ns);
    CHECK((after.mtime > before.mtime));
}

TEST_CASE_FIXTURE(Outage,
                  "an overwrite that is lost with client and primary reads the same everywhere") {
    const InodeId file = *away.file(kRootInode, "f", kLarge);
    const std::vector<uint64_t> members = cluster.chunks(file).at(0).members;
    const auto server = [&](size_t i) { return cluster.servers().of(members[i])->id; };
    size_t behind = 1;
    SUBCASE("the second replica lacks it") {}
    SUBCASE("the third replica lacks it") { behind = 2; }
    cluster.run_for(3 * kSecond);
    cluster.network.block(server(0), server(behind));
    REQUIRE(away.write(away.open(file, 1)->handle, 0, Bytes(1 << 20, 'N')).is_ok());
    cluster.run_for(kSecond / 20);
    crash();
    cluster.kill_chunkd(members[0] - Cluster::chunkd_id(0));
    const Bytes first = *other.read(other.open(file, 0)->handle, 0, 8);

    Namer later(cluster, 3);
    const HandleId handle = later.open(file)->handle;
    REQUIRE(later.write(handle, kLarge - 1, {1}).is_ok());  // makes the replicas agree
    REQUIRE(later.fsync(handle).is_ok());
    CHECK(*later.read(handle, 0, 8) == first);
    REQUIRE(later.close(handle).is_ok());
    cluster.run_for(kSecond);
    CHECK((cluster.committed(file).flags & InodeFlags::kOverwriting) == 0);
}

TEST_CASE_FIXTURE(Outage, "a late write conflicts with any foreign change of data or permissions") {
    Bytes expected = data_of_size(9'000);
    const InodeId file = *away.file(kRootInode, "f", expected.size());
    REQUIRE(other.mkdir(stat(".snap")->ino, "good").is_ok());
    const HandleId handle = away.open(file, 1)->handle;
    SetAttrs change;
    change.mtime = away.getattr(file)->mtime;
    Task foreign = [&] { REQUIRE(other.set(file, change).is_ok()); };
    SUBCASE("chattr") { change.flags = InodeFlags::kImmutable; }
    SUBCASE("chown") { change.uid = 0; }
    SUBCASE("chmod") { change.mode = 04755; }
    SUBCASE("a write that keeps size and mtime") {
        foreign = [&] {
            REQUIRE(other.write(other.open(file, 1)->handle, 0, {++expected[0]}).is_ok());
            REQUIRE(other.set(file, change).is_ok());
        };
    }
    SUBCASE("a rollback that keeps size and mtime") {
        REQUIRE(away.write(handle, 5'000, Bytes(10, 1)).is_ok());
        REQUIRE(away.set(file, change).is_ok());
        foreign = [&] {
            wait_out();
            REQUIRE(
                cluster.admin({"POST", "/snapshots/rollback", {{"path", "/"}, {"name", "good"}}})
                    .status == 202);
            cluster.run_for(5 * kSecond);
        };
    }
    away.cut_off();
    hide_chunkds();
    REQUIRE(away.write(handle, 0, data_of_size(4)).is_ok());
    foreign();
    hide_chunkds(false);
    reconnect();
    CHECK(away.fsync(handle).code() == Errc::io);
    CHECK(holds("f", expected));
    CHECK(holds("lost+found-1000/f", data_of_size(4)));
}

TEST_CASE_FIXTURE(Outage, "a rename by another mount, or the writer's own chmod, is no conflict") {
    const Opened file = unsynced("log", 9'000);
    REQUIRE(other.list(dir).size() == 1);
    REQUIRE(away.fsync(file.handle).is_ok());
    REQUIRE(away.write(file.handle, 0, data_of_size(10'000)).is_ok());
    away.cut_off();
    SetAttrs mode;
    mode.mode = 0600;
    away.vfs->setattr({}, file.attr.ino, 0, mode, [](const Result<Attr>&) {});
    REQUIRE(other.rename(dir, "log", dir, "log.1").is_ok());
    reconnect();
    CHECK(away.fsync(file.handle).is_ok());
    CHECK(holds("d/log.1", data_of_size(10'000)));
}

TEST_CASE_FIXTURE(Outage, "a recovery copy belongs to the writer, and its holes are not charged") {
    constexpr uint64_t kSize = 60 << 20;
    other.caller.uid = 2000;
    const InodeId file = *other.file(kRootInode, "shared");
    REQUIRE(other.truncate(file, kSize).is_ok());
    REQUIRE(
        cluster.admin({"PUT", "/owner-quotas", {{"uid", 1000}, {"limit_bytes", "100M"}}}).is_ok());
    const auto charged = [&] {
        const Json quotas = cluster.admin({"GET", "/owner-quotas", {{"uid", 1000}}}).json;
        return quotas["items"].items().at(0)["used_bytes"].number();
    };
    const HandleId handle = away.open(file, 1)->handle;
    away.cut_off();
    REQUIRE(away.write(handle, kSize - 4, data_of_size(4)).is_ok());
    overwrite("shared", 5);
    reconnect();
    const Result<Attr> copy = stat("lost+found-1000/shared");
    REQUIRE(copy.is_ok());
    CHECK(copy->uid == 1000);
    CHECK(charged() == kBlockSize);
    const HandleId edited = away.open(copy->ino, 1)->handle;
    REQUIRE(away.write(edited, 0, {1}).is_ok());
    REQUIRE(away.close(edited).is_ok());
    CHECK(charged() == 2 * kBlockSize);
}

TEST_CASE_FIXTURE(Outage, "a recovery copy belongs to the file's owner if its writer is unknown") {
    other.caller.uid = 2000;
    const InodeId file = *other.file(kRootInode, "shared");
    away.caller.has_exact_ids = false;
    const HandleId handle = away.open(file, 1 | OpenMode::kTruncate)->handle;
    away.cut_off();
    REQUIRE(away.write(handle, 0, data_of_size(100'000)).is_ok());
    overwrite("shared", 5);
    reconnect();
    const Result<Attr> copy = stat("lost+found-2000/shared");
    REQUIRE(copy.is_ok());
    CHECK(copy->uid == 2000);
}

TEST_CASE_FIXTURE(Outage, "a recovery copy shows a writer no contents that it could not read") {
    const InodeId file = *other.file(kRootInode, "dropbox", 100);
    const HandleId handle = away.open(file, 1)->handle;
    REQUIRE(away.write(handle, 100, {1}).is_ok());
    away.cut_off();
    overwrite("dropbox", 5);
    away.join_again();
    CHECK(away.fsync(handle).code() == Errc::io);
    reconnect();
    CHECK(stat("lost+found-1000").code() == Errc::noent);
    CHECK(stat("lost+found-0/dropbox").is_ok());
}

TEST_CASE_FIXTURE(Outage, "a client that reaches no chunkd delays a snapshot for a bounded time") {
    hide_chunkds();
    const Opened file = unsynced("f", 9'000);
    const InodeId snapshots = stat(".snap")->ino;
    bool taken = false;
    other.vfs->mkdir(
        {}, snapshots, "s", 0755, [&](const Result<Attr>& made) { taken = made.is_ok(); });
    const Nanos deadline = cluster.now() + 2 * kSessionTimeout;
    while (!taken && cluster.now() < deadline) {
        REQUIRE(other.getattr(file.attr.ino).is_ok());  // an answer to this is no progress
        cluster.run_for(kSecond);
    }
    REQUIRE(taken);
    hide_chunkds(false);
    CHECK(away.fsync(file.handle).is_ok());
    CHECK(holds("d/f", data_of_size(9'000)));
}

TEST_CASE_FIXTURE(Outage, "an idle, synced file of a suspended host delays nobody") {
    const Opened file = unsynced("swap", 9'000);
    REQUIRE(away.fsync(file.handle).is_ok());
    cluster.run_for(15 * kSecond);
    partition();
    const Nanos began = cluster.now();
    CHECK(stat("d/swap")->size == 9'000);
    CHECK(cluster.now() - began < kSecond);
}

}  // namespace
}  // namespace lumeofs::client_test
