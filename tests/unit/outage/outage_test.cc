// SPDX-License-Identifier: Apache-2.0
// Long outages of a living client, and renames of files whose writer has disappeared.
#include "metad/server.h"
#include "metad/service/metad_service.h"
#include "metad/sessions/session_service.h"
#include "tests/unit/client/wall_clocks.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

Errc try_lock(TestClient& mount, HandleId handle, LockWish wish = LockWish::once) {
    const Lock lock{1, LockType::write, 0, Lock::kEnd, false, mount.caller.pid};
    return mount.wait<Lock>([&](auto done) { mount.vfs->lock({}, handle, lock, wish, done); })
        .code();
}

TEST_CASE_FIXTURE(Outage, "everything acknowledged before a long outage ends up in place") {
    const Opened open = unsynced("open", kLarge);
    REQUIRE(away.file(dir, "saved", 10).is_ok());
    const Opened temporary = *away.create_in(dir, "tmp");
    REQUIRE(away.sync(dir).is_ok());
    REQUIRE(away.write(temporary.handle, 0, data_of_size(200)).is_ok());
    bool restarts = false, looks = false;
    SUBCASE("partition") { partition(); }
    SUBCASE("connection reset") { away.cut_off(); }
    SUBCASE("new leader") {
        partition();
        restarts = true;
    }
    SUBCASE("another client reads") {
        partition();
        looks = true;
    }
    REQUIRE(away.close(temporary.handle).is_ok());
    REQUIRE(away.rename(dir, "tmp", dir, "saved").is_ok());
    const InodeId sub = away.mkdir(dir, "sub")->ino, file = *away.file(sub, "f", 20'000);
    wait_out();
    if (restarts) restart_leader();
    if (looks) {
        CHECK(holds("d/open", {}));
        CHECK(other.open(temporary.attr.ino, 0).code() == Errc::io);
        REQUIRE(other.file(dir, "theirs").is_ok());
        REQUIRE(other.sync_all().is_ok());
    }
    const Nanos changed = cluster.committed(dir).ctime_ns;
    reconnect();
    CHECK(resumed());
    CHECK(away.fsync(open.handle).is_ok());
    CHECK(away.sync_all().is_ok());
    CHECK(holds("d/open", data_of_size(kLarge)));
    CHECK(holds("d/saved", data_of_size(200)));
    REQUIRE(holds("d/sub/f", data_of_size(20'000)));
    CHECK(stat("d/sub/f")->ino == file);
    CHECK(stat("d")->ctime_ns > changed);
    CHECK_FALSE(reported());
}

TEST_CASE_FIXTURE(Outage,
                  "a conflicting name goes to the recovery directory, which status reports") {
    partition();
    REQUIRE(away.set_mode(*away.file(dir, "same", 20'000), 0640).is_ok());
    REQUIRE(away.file(dir, "tmp", 50).is_ok());
    REQUIRE(away.rename(dir, "tmp", dir, "later").is_ok());
    REQUIRE(other.file(dir, "same", 7).is_ok());
    REQUIRE(other.file(dir, "tmp", 8).is_ok());
    reconnect();
    CHECK(away.sync_all().code() == Errc::io);
    CHECK(holds("d/same", data_of_size(7)));
    CHECK(holds("d/tmp", data_of_size(8)));
    CHECK(stat("d/later").code() == Errc::noent);
    CHECK(holds("lost+found-1000/d/later", data_of_size(50)));
    REQUIRE(holds("lost+found-1000/d/same", data_of_size(20'000)));
    CHECK(stat("lost+found-1000/d/same")->mode == (S_IFREG | 0640));
    CHECK(stat("lost+found-1000/d/same")->uid == 1000);
    CHECK(stat("lost+found-1000")->mode == (S_IFDIR | 0700));
    restart_leader();
    CHECK(reported());
    REQUIRE(other.unlink(stat("lost+found-1000/d")->ino, "same").is_ok());
    REQUIRE(other.unlink(stat("lost+found-1000/d")->ino, "later").is_ok());
    REQUIRE(other.unlink(stat("lost+found-1000")->ino, "UNAPPLIED-CHANGES").is_ok());
    CHECK_FALSE(reported());
}

TEST_CASE_FIXTURE(Outage, "the list of clients shows a silent one as dormant") {
    partition();
    wait_out();
    const Json listed = cluster.admin({"GET", "/sessions"}).json["items"];
    std::multiset<std::string> states;
    for (const Json& one : listed.items()) states.insert(one["state"].text());
    CHECK(states == std::multiset<std::string>{"dormant", "live"});
}

TEST_CASE_FIXTURE(Outage, "a replay does not remove or replace what another client has written") {
    for (const char* name : {"removed", "replaced"}) REQUIRE(away.file(dir, name, 10).is_ok());
    REQUIRE(away.sync_all().is_ok());
    away.cut_off();
    REQUIRE(away.unlink(dir, "removed").is_ok());
    REQUIRE(away.file(dir, "tmp", 30).is_ok());
    REQUIRE(away.rename(dir, "tmp", dir, "replaced").is_ok());
    overwrite("d/removed", 11);
    overwrite("d/replaced", 12);
    REQUIRE(other.mkdir(kRootInode, "lost+found-1000", 0777).is_ok());  // not private
    reconnect();
    CHECK(holds("d/removed", data_of_size(11)));
    CHECK(holds("d/replaced", data_of_size(12)));
    CHECK(holds("lost+found-1000~1/d/replaced", data_of_size(30)));
    CHECK(stat("lost+found-1000~1/UNAPPLIED-CHANGES").is_ok());
}

TEST_CASE_FIXTURE(Outage, "data that cannot be written in place is saved under its original path") {
    const Opened file = unsynced("f", kLarge);
    REQUIRE(away.set_mode(file.attr.ino, 0604).is_ok());
    away.cut_off();
    SUBCASE("overwritten") {
        overwrite("d/f", 9'000);
        reconnect();
        CHECK(holds("d/f", data_of_size(9'000)));
    }
    SUBCASE("removed with its directory") {
        wait_out();
        REQUIRE(other.unlink(dir, "f").is_ok());
        REQUIRE(other.rmdir(kRootInode, "d").is_ok());
    }
    SUBCASE("evicted") { away.lose_session(); }
    away.join_again();
    CHECK(away.fsync(file.handle).code() == Errc::io);
    reconnect();
    REQUIRE(holds("lost+found-1000/d/f", data_of_size(kLarge)));
    CHECK(stat("lost+found-1000/d/f")->mode == (S_IFREG | 0604));
    CHECK(stat("lost+found-1000/d/f")->uid == 1000);
}

TEST_CASE_FIXTURE(Outage, "a lock survives an outage unless another client asks for it") {
    const Opened lock = *away.create("lock"), file = unsynced("guarded", 100);
    REQUIRE(try_lock(away, lock.handle) == Errc::ok);
    partition();
    wait_out();
    const HandleId theirs = other.open(lock.attr.ino)->handle;
    SUBCASE("nobody asks") {
        reconnect();
        CHECK(try_lock(other, theirs) == Errc::again);
        CHECK(away.fsync(file.handle).is_ok());
    }
    SUBCASE("the data that it guarded is fenced") {
        CHECK(try_lock(other, theirs) == Errc::ok);
        SUBCASE("still held") {}
        SUBCASE("released meanwhile") { CHECK(away.close(lock.handle).is_ok()); }
        reconnect();
        CHECK(holds("d/guarded", {}));
        CHECK(holds("lost+found-1000/d/guarded", data_of_size(100)));
    }
}

TEST_CASE_FIXTURE(Outage,
                  "a dormant session keeps its unlinked files and does not delay a new leader") {
    const Opened scratch = unsynced("scratch", 100);
    REQUIRE(away.unlink(dir, "scratch").is_ok());
    REQUIRE(away.sync_all().is_ok());
    partition();
    wait_out();
    cluster.run_for(10 * kSecond);
    CHECK(cluster.committed(scratch.attr.ino).size == 100);
    restart_leader();
    CHECK_FALSE(
        cluster.leading().service().leader()->clients.sessions.contains(SessionId{session}));
    CHECK(cluster.lives(session));
}

TEST_CASE_FIXTURE(Outage, "closes and new names wait once a renewal is overdue") {
    const Opened file = unsynced("f", 100);
    partition();
    cluster.run_for(kBeat + kBeat / 2);
    REQUIRE(away.vfs->status().lease_valid);
    int answers = 0;
    away.vfs->flush({}, file.handle, [&](const Status& status) { answers += status.is_ok(); });
    away.vfs->mkdir(
        {}, dir, "new", 0755, [&](const Result<Attr>& made) { answers += made.is_ok(); });
    cluster.run_for(kSecond);
    CHECK(answers == 0);
    away.join_again();
    CHECK(away.turn([&] { return answers == 2; }));
}

TEST_CASE_FIXTURE(Outage, "an incomplete file does not replace a good one") {
    REQUIRE(away.file(dir, "good", 100).is_ok());
    const Opened file = unsynced("new", 9'000);
    bool restarts = false, waits = false, opens = false;
    SUBCASE("at once") {}
    SUBCASE("while the other client has it open for writing") { waits = opens = true; }
    SUBCASE("later") { waits = true; }
    SUBCASE("under a new leader") { restarts = true; }
    SUBCASE("partly committed") {
        away.vfs->fsync({}, file.handle, false, [](const Status&) {});
        REQUIRE(away.write(file.handle, 9'000, data_of_size(100)).is_ok());
        REQUIRE(away.turn([&] { return cluster.committed(file.attr.ino).size > 0; }));
    }
    away.cut_off();
    if (restarts) restart_leader();
    if (waits) wait_out();
    if (opens) REQUIRE(other.fsync(other.open(file.attr.ino)->handle).is_ok());
    REQUIRE(other.rename(dir, "new", dir, "good").code() == Errc::io);
    CHECK(holds("d/good", data_of_size(100)));
    SetAttrs touch;
    touch.mtime_now = true;
    REQUIRE(other.set(file.attr.ino, touch).is_ok());
    CHECK(other.rename(dir, "new", dir, "good").is_ok());
}

TEST_CASE_FIXTURE(Outage,
                  "a directory that a kernel caches is recalled if another session writes it") {
    metad::MetadService& service = cluster.leading().service();
    metad::Leader& leader = *service.leader();
    REQUIRE(cluster.has_lease(session, dir));
    metad::LiveSession& reader = leader.clients.sessions.at(SessionId{other.vfs->status().session});
    wire::OpenRecordT& record = reader.declared.emplace_back();
    record.ino = dir.value;
    record.lent = true;
    service.leadership()->sessions.directories().declare_cached(reader);
    CHECK(cluster.run_until([&] { return !leader.clients.readers.has(reader.id, dir); },
                            3 * kSecond));
}

TEST_CASE_FIXTURE(Outage, "a request without a scope gets no directory lease") {
    const wire::AttrT made = cluster.committed(away.mkdir(kRootInode, "new")->ino);
    metad::DirectoryLeases& leases =
        cluster.leading().service().leadership()->sessions.directories();
    wire::ReadDirT request;
    CHECK_FALSE(leases.grant(SessionId{session}, made, request));
    request.scope = wire::LeaseScope::any_directory;
    CHECK(leases.grant(SessionId{session}, made, request));
}

TEST_CASE_FIXTURE(Outage, "a file can be rotated while its own mount is writing it") {
    REQUIRE(away.file(dir, "log.1", 100).is_ok());
    const Opened file = unsynced("log", 9'000);
    REQUIRE(other.mkdir(dir, "revokes the lease").is_ok());
    std::optional<Errc> outcome;
    away.vfs->rename(
        {}, dir, "log", dir, "log.1", 0, [&](const Status& status) { outcome = status.code(); });
    for (uint64_t size = 9'000; !outcome; ++size) {
        REQUIRE(away.write(file.handle, size, {1}).is_ok());
        cluster.run_for(100 * kMicrosecond);
    }
    CHECK(outcome == Errc::ok);
}

TEST_CASE_FIXTURE(Outage, "the logged files of an ended session are saved") {
    away.cut_off();
    const InodeId sub = away.mkdir(dir, "sub")->ino;
    REQUIRE(away.file(sub, "empty").is_ok());
    REQUIRE(away.file(sub, "tmp", 9'000).is_ok());
    REQUIRE(away.rename(sub, "tmp", sub, "full").is_ok());
    away.lose_session();
    reconnect();
    CHECK(holds("lost+found-1000/d/sub/empty", {}));
    CHECK(holds("lost+found-1000/d/sub/full", data_of_size(9'000)));
}

TEST_CASE_FIXTURE(Outage, "a session loses only the requested lock, and what its holder changed") {
    const Opened lock = *away.create("lock"), guarded = unsynced("guarded", kLarge);
    REQUIRE(try_lock(away, lock.handle) == Errc::ok);
    away.caller.pid = kBystander;
    const Opened kept = *away.create("kept"), unrelated = unsynced("unrelated", 100);
    REQUIRE(try_lock(away, kept.handle) == Errc::ok);
    bool restarts_before = false, restarts_after = false;
    partition();
    SUBCASE("partition") {}
    SUBCASE("connection reset") {
        away.join_again();
        away.cut_off();
    }
    SUBCASE("a new leader passes it on") { restarts_before = true; }
    SUBCASE("a new leader has not seen it pass on") { restarts_after = true; }
    wait_out();
    if (restarts_before) restart_leader();
    const HandleId theirs = other.open(lock.attr.ino)->handle;
    REQUIRE(try_lock(other, theirs) == Errc::ok);
    REQUIRE(other.close(theirs).is_ok());
    if (restarts_after) restart_leader();
    reconnect();
    CHECK(resumed());
    CHECK(away.fsync(unrelated.handle).is_ok());
    CHECK(holds("d/unrelated", data_of_size(100)));
    CHECK(try_lock(other, other.open(kept.attr.ino)->handle) == Errc::again);
    CHECK(holds("lost+found-1000/d/guarded", data_of_size(kLarge)));
    // The chunkds had its first piece, which must not show in a hole.
    const HandleId again = away.open(guarded.attr.ino)->handle;
    CHECK(away.fsync(again).code() == Errc::io);  // nobody has heard of the loss yet
    REQUIRE(away.write(again, 9'999, {0}).is_ok());
    REQUIRE(away.fsync(again).is_ok());
    CHECK(holds("d/guarded", Bytes(10'000)));
    away.caller.pid = kHolder;
    CHECK(away.mkdir(dir, "late").code() == Errc::io);
}

TEST_CASE_FIXTURE(Outage, "pending directory changes are applied unless a lost lock guarded them") {
    REQUIRE(other.file(kRootInode, "doomed", 10).is_ok());
    const Opened lock = *away.create("lock");
    REQUIRE(try_lock(away, lock.handle) == Errc::ok);
    REQUIRE(away.sync_all().is_ok());
    partition();
    std::optional<Errc> removal;
    away.vfs->unlink(
        {.pid = kHolder, .check = true}, kRootInode, "doomed", [&](const Status& status) {
            removal = status.code();
        });
    SUBCASE("by the holder") {}
    SUBCASE("by another process") { away.caller.pid = kBystander; }
    REQUIRE(away.mkdir(dir, "new").is_ok());
    wait_out();
    REQUIRE(try_lock(other, other.open(lock.attr.ino)->handle) == Errc::ok);
    reconnect();
    CHECK(resumed());
    CHECK(removal == Errc::io);
    CHECK(stat("doomed").is_ok());
    const bool guarded = away.caller.pid == kHolder;
    CHECK(stat("d/new").is_ok() != guarded);
    CHECK(lists("mkdir \"/d/new\" mode=0755\n") == guarded);
}

TEST_CASE_FIXTURE(Outage, "a lock released during an outage may have guarded any change") {
    const Opened lock = *away.create("lock");
    REQUIRE(try_lock(away, lock.handle) == Errc::ok);
    away.caller.pid = kBystander;
    unsynced("f", 100);
    bool during = false;
    SUBCASE("during") {
        during = true;
        partition();
    }
    SUBCASE("just before") {}
    REQUIRE(away.close(lock.handle).is_ok());
    away.caller.check = true;  // asks the leader
    if (!during) REQUIRE(away.find(kRootInode, "nothing").code() == Errc::noent);
    partition();
    wait_out();
    restart_leader();
    REQUIRE(try_lock(other, other.open(lock.attr.ino)->handle) == Errc::ok);
    reconnect();
    CHECK(holds(during ? "lost+found-1000/d/f" : "d/f", data_of_size(100)));
}

TEST_CASE_FIXTURE(Outage, "a lock lease without locks costs a session nothing") {
    const Opened idle = *away.create("idle", 0), lock = *away.create("lock"),
                 file = unsynced("f", 100);
    REQUIRE(try_lock(away, lock.handle) == Errc::ok);
    partition();
    wait_out();
    REQUIRE(try_lock(other, other.open(idle.attr.ino)->handle) == Errc::ok);
    reconnect();
    CHECK(away.fsync(file.handle).is_ok());
    CHECK(try_lock(away, idle.handle) == Errc::again);
}

TEST_CASE_FIXTURE(Outage, "the locks of a disconnected mount pass on when its lease is over") {
    const Opened lock = *away.create("lock");
    REQUIRE(try_lock(away, lock.handle) == Errc::ok);
    const HandleId theirs = other.open(lock.attr.ino)->handle;
    away.cut_off();
    const Nanos closed = cluster.now();
    REQUIRE(try_lock(other, theirs, LockWish::wait) == Errc::ok);
    CHECK(cluster.now() - closed < kClientLease + kSecond / 10);
    CHECK_FALSE(away.vfs->status().lease_valid);
}

TEST_CASE_FIXTURE(Outage, "the other logged changes of an ended session are reported") {
    const InodeId file = *away.file(dir, "a", 10);
    REQUIRE(away.file(dir, "gone\n", 10).is_ok());
    REQUIRE(away.sync_all().is_ok());
    cluster.run_for(kSecond / 2);
    away.cut_off();
    REQUIRE(away.mkdir(dir, "empty").is_ok());
    REQUIRE(away.set_mode(file, 0640).is_ok());
    REQUIRE(away.link(file, dir, "b").is_ok());
    REQUIRE(away.rename(dir, "a", dir, "c").is_ok());
    REQUIRE(away.unlink(dir, "gone\n").is_ok());
    away.lose_session();
    reconnect();
    CHECK(stat("lost+found-1000/d/empty").is_ok());
    CHECK(
        lists("mkdir \"/d/empty\" mode=0755\n"
              "setattr \"/d/a\" mode=0640\n"
              "link \"/d/a\" \"/d/b\"\n"
              "rename \"/d/a\" \"/d/c\"\n"
              "unlink \"/d/gone\\x0a\"\n"));
    CHECK(reported());
}

TEST_CASE_FIXTURE(Outage,
                  "data is kept until there is room if the cluster fills during an outage") {
    uint64_t size = 0;
    SUBCASE("chunkds") { size = 900'000; }
    SUBCASE("metads") { size = 3'000; }
    unsynced("open", size);
    partition();
    REQUIRE(away.file(dir, "closed", size + 1).is_ok());
    wait_out();
    size > kInlineMax ? cluster.fill_chunkds() : cluster.fill_metads();
    cluster.run_for(3 * kSecond);
    away.join_again();
    CHECK_FALSE(away.sync_all().is_ok());
    cluster.run_for(20 * kSecond);
    CHECK(away.vfs->status().recovery_pending > 0);
    cluster.empty_disks();
    reconnect();
    // One of them still fits into space that the servers had set aside.
    for (const std::string path : {"d/open", "d/closed"}) {
        const Bytes data = data_of_size(size++);
        CHECK((holds(path, data) || holds("lost+found-1000/" + path, data)));
    }
}

TEST_CASE_FIXTURE(Outage, "a clean unmount closes a session that is not attached") {
    cluster.run_for(10 * kSecond);
    cluster.network.inspect = [this](sim::ProcessId from, sim::ProcessId, Frame&) {
        return sim::Fate{.lost = from == away.id};
    };
    REQUIRE(away.turn([&] { return away.vfs->status().leader.empty(); }));
    cluster.network.inspect = nullptr;
    REQUIRE(away.status([&](const StatusDone& done) { away.vfs->stop(kMinute, done); }).is_ok());
    CHECK_FALSE(cluster.lives(session));
}

TEST_CASE_FIXTURE(Outage, "a dormant session ends after a day") {
    SUBCASE("partition") { partition(); }
    SUBCASE("connection reset") { away.cut_off(); }
    wait_out();
    for (const Nanos step : {400 * kDay, -200 * kDay}) {
        step_metad_clocks(cluster, step);
        cluster.run_for(2 * kBeat);
    }
    skip_time(cluster, kDay - kMinute);
    CHECK(cluster.lives(session));
    CHECK(cluster.run_until([&] { return !cluster.lives(session); }, 2 * kMinute));
}

TEST_CASE("with soft, a wait for a lock times out only while the cluster is silent") {
    Cluster cluster;
    ClientOptions options;
    options.soft = true;
    options.timeo = 5 * kSecond;
    Namer holder(cluster, 1);
    TestClient waiter(cluster, 2, options);
    waiter.start();
    const Opened file = *holder.create("f");
    REQUIRE(try_lock(holder, file.handle) == Errc::ok);
    const HandleId handle = waiter.open(file.attr.ino)->handle;
    const Nanos outage = cluster.now() + 2 * options.timeo;
    cluster.world.at(outage, [&] { waiter.cut_off(); });
    CHECK(try_lock(waiter, handle, LockWish::wait) == Errc::timedout);
    CHECK(cluster.now() > outage);
}

}  // namespace
}  // namespace lumeofs::client_test
