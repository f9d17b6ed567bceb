// SPDX-License-Identifier: Apache-2.0
// A crash of the client beside other faults, and the limits of its journal (J4 to J6).
#include "tests/unit/handover/journal_fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

constexpr Nanos kLongAbsence = 15 * kSecond;
const Bytes kOurs = pattern(1, 9'000), kTheirs = pattern(2, 5'000);

// The client is absent while `meanwhile` runs, in one of several ways that must end alike.
using Absence = std::function<void(Crashing&, const Task& meanwhile)>;

void stop_for_long(Crashing& t, const Task& meanwhile) {
    const Nanos until = t.cluster.now() + kLongAbsence;
    sim::Cluster& servers = t.cluster.servers();
    servers.pause(t.process());
    for (const auto& server : servers.processes()) {
        if (server->disk) t.cluster.network.reset_links(t.host.id(), server->id);
    }
    meanwhile();
    t.cluster.world.run_until(until);
    servers.resume(t.process());
}

Absence crash_for_long(std::optional<sim::PlannedCrash> in_replay = {}) {
    return [=](Crashing& t, const Task& meanwhile) {
        const Nanos until = t.cluster.now() + kLongAbsence;
        t.host.crash({kLongAbsence});
        if (in_replay) t.host.plan(*in_replay);
        meanwhile();
        t.cluster.world.run_until(until);
    };
}

// The files, and what the author may still do.
std::string aftermath(Crashing& t) {
    t.cluster.run_for(15 * kSecond);
    t.host.cancel_plans();
    t.cluster.run_for(5 * kSecond);
    const ClientStatus now = t.status();
    t.transcript.clear();
    t.mkdir(kRootInode, "later");
    t.rename(kRootInode, "later", kRootInode, "renamed");
    const bool is_refused = t.take_error() != Errc::ok;
    return fmt::format("fences {} refused {}\n{}", now.fences.size(), is_refused, t.tree());
}

// `scenario` returns its aftermath.
void compare_with_stopped(const std::function<std::string(Crashing&, const Absence&)>& scenario) {
    const auto run = [&](const Absence& absence) {
        Crashing t;
        return scenario(t, absence);
    };
    const std::string stopped = run(stop_for_long);
    CHECK(run(crash_for_long()) == stopped);
}

// Ten bytes are committed, and kOurs is in memory.
Crashing::File with_unwritten(Crashing& t, const std::string& name, uint32_t flags) {
    const Crashing::File file = t.create(kRootInode, name, flags);
    t.write(file, 0, Bytes(10, 1));
    t.fsync(file);
    t.write(file, 0, kOurs);
    return file;
}

void crash_now(Crashing& t, const sim::Crash& how = {}) {
    t.host.crash(how);
    REQUIRE(t.cluster.run_until([&] { return t.host.is_serving(); }));
}

void check_undisturbed(Crashing& t) {
    t.sync();
    CHECK(t.transcript == "");
    CHECK(t.status().session == t.session);
}

}  // namespace

TEST_CASE("a long crash without a conflict loses nothing") {
    compare_with_stopped([](Crashing& t, const Absence& absence) {
        const InodeId dir = t.private_directory("dir");
        const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
        t.save(dir, "new", 100);
        absence(t, [&] {
            t.contents(file.ino);
            t.other.list(dir);
        });
        t.close(file);
        check_undisturbed(t);
        CHECK(t.contents(file.ino) == kOurs);
        CHECK(t.contents("dir/new").size() == 100);
        return aftermath(t);
    });
}

TEST_CASE("a file that another host writes during a crash goes to the recovery directory") {
    compare_with_stopped([](Crashing& t, const Absence& absence) {
        const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
        absence(t, [&] { t.write_elsewhere(file.ino, kTheirs); });
        t.close(file);
        CHECK(t.take_error() == Errc::io);
        std::string end = aftermath(t);
        CHECK(t.contents(file.ino) == kTheirs);
        CHECK(t.contents("lost+found-1000/file") == kOurs);
        return end;
    });
}

TEST_CASE("an output that outlives a crash is closed by a later loss, unless it was synced (L5)") {
    for (const std::string before : {"nothing", "a reader", "fsync", "a reader and a writer"}) {
        CAPTURE(before);
        Crashing t;
        const Crashing::File file = t.create(kRootInode, "out", Crashing::kWrite);
        t.write(file, 0, kOurs);
        t.cluster.run_for(kDirtyAgeMax);
        if (before == "fsync") t.fsync(file);
        if (before.starts_with("a reader")) {
            CHECK(t.contents("out") == kOurs);
            REQUIRE(t.other.set_mode(file.ino, 0600).is_ok());  // ends the write lease
        }
        if (before.ends_with("a writer")) {
            const HandleId writer = t.other.open(file.ino, Crashing::kWrite)->handle;
            REQUIRE(t.other.write(writer, 0, kOurs).is_ok());
            REQUIRE(t.other.close(writer).is_ok());
        }
        const bool is_synced = before == "fsync" || before.ends_with("a writer");
        crash_now(t);
        crash_now(t);
        t.write(file, kOurs.size(), kOurs);
        stop_for_long(t, [&] { REQUIRE(t.other.set_mode(file.ino, 0644).is_ok()); });
        t.close(file);
        CHECK(t.take_error() == Errc::io);
        aftermath(t);
        CHECK(t.other.open(file.ino, 0).is_ok() == is_synced);
    }
}

TEST_CASE("a name that another host takes during a crash sets the rest of the log aside") {
    compare_with_stopped([](Crashing& t, const Absence& absence) {
        const InodeId dir = t.private_directory("dir");
        t.mkdir(dir, "before");
        t.save(dir, "claim", 100);
        t.save(dir, "after", 6'000);
        absence(t, [&] { REQUIRE(t.other.file(dir, "claim", 50).is_ok()); });
        std::string end = aftermath(t);
        CHECK(end.starts_with("fences 1 refused true"));
        CHECK(t.other.find(dir, "before").is_ok());
        CHECK(t.contents("dir/claim").size() == 50);
        CHECK(t.contents("lost+found-1000/dir/claim").size() == 100);
        CHECK(t.contents("lost+found-1000/dir/after").size() == 6'000);
        return end;
    });
}

TEST_CASE("a lock that another host takes during a crash stops the writes that it guarded") {
    compare_with_stopped([](Crashing& t, const Absence& absence) {
        const Crashing::File lock = t.create(kRootInode, "lock", Crashing::kUpdate);
        t.lock(lock, LockType::write);
        const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
        absence(t, [&] {
            t.cluster.run_for(kClientLease + 2 * kSecond);
            REQUIRE_FALSE(t.is_locked(lock.ino, 0));
        });
        std::string end = aftermath(t);
        CHECK(end.find("refused true") != std::string::npos);
        CHECK(t.contents(file.ino) == Bytes(10, 1));
        CHECK(t.contents("lost+found-1000/file") == kOurs);
        return end;
    });
}

TEST_CASE("appends to a shared log go to its new end once, wherever the replay crashes (J4)") {
    constexpr uint32_t kAppending = Crashing::kWrite | OpenMode::kAppend;
    for (uint64_t point = 0; point < 2 * 24; point += short_or_long(5, 1)) {
        for (const uint64_t size : {20U, 5'000U}) {
            CAPTURE(point);
            CAPTURE(size);
            Crashing t;
            Bytes expected(size, 1);
            const HandleId rival = t.other.create("log", kAppending)->handle;
            REQUIRE(t.other.write(rival, 0, expected).is_ok());
            const Crashing::File log = t.open(t.other.lookup("log")->ino, kAppending);
            t.write(log, 0, Bytes(10, 3));
            t.write(log, 0, Bytes(10, 3));
            crash_for_long(sim::PlannedCrash{point / 2, point % 2 == 1})(t, [&] {
                REQUIRE(t.other.write(rival, 0, Bytes(30, 2)).is_ok());
                REQUIRE(t.other.fsync(rival).is_ok());
            });
            t.close(log);
            check_undisturbed(t);
            expected.insert(expected.end(), 30, 2);
            expected.insert(expected.end(), 20, 3);
            CHECK(Crashing::describe(t.contents(log.ino)) == Crashing::describe(expected));
        }
    }
}

TEST_CASE("a conflict is noticed wherever the replay crashes (J4)") {
    for (uint64_t point = 0; point < short_or_long(12, 48); point += short_or_long(2, 1)) {
        CAPTURE(point);
        Crashing t;
        const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
        crash_for_long(sim::PlannedCrash{point / 2, point % 2 == 1})(
            t, [&] { t.write_elsewhere(file.ino, kTheirs); });
        t.close(file);
        CHECK(t.take_error() == Errc::io);
        aftermath(t);
        CHECK(Crashing::describe(t.contents(file.ino)) == Crashing::describe(kTheirs));
        // A copy that the crash has interrupted is made again.
        CHECK((t.contents("lost+found-1000/file") == kOurs ||
               t.contents("lost+found-1000/file~1") == kOurs));
    }
}

TEST_CASE("a chunk write of the crashed client that arrives late is fenced") {
    Crashing t;
    const Crashing::File file = with_unwritten(t, "file", Crashing::kUpdate);
    t.fsync(file);
    t.write(file, 0, kOurs);
    t.fsync(file, true);  // the next overwrite needs no announcement
    const auto delay_writes = [&](Nanos delay) {
        for (size_t i = 0; i < Cluster::kChunkds; ++i)
            t.cluster.network.slow(t.host.id(), Cluster::chunkd_id(i), delay);
    };
    const auto writer = [&] { return t.process().vfs->parts().meta().writer(); };
    const auto old_writer = writer();
    delay_writes(4 * kSecond);
    t.write(file, 0, Bytes(kOurs.size(), 5));
    t.send<bool>(file.ino, [=](Vfs& vfs, const Caller& as, const Done<bool>& done) {
        vfs.fsync(as, file.handle, true, [=](const Status&) { done(true); });
    });
    t.cluster.run_for(10 * kMillisecond);
    crash_now(t);
    delay_writes(0);
    const Nanos crashed_at = t.cluster.now();
    t.write(file, 0, kOurs);
    t.close(file);
    // The primary also drops a write that is older than one that it has taken.
    CHECK(writer() != old_writer);
    REQUIRE(t.cluster.now() - crashed_at < 3 * kSecond);
    t.cluster.run_for(5 * kSecond);
    check_undisturbed(t);
    CHECK(t.contents(file.ino) == kOurs);
}

TEST_CASE("a change of leader during the replay loses nothing") {
    for (uint64_t commits = 0; commits < 16; commits += short_or_long(5, 1)) {
        CAPTURE(commits);
        Crashing t(default_mount(), 3);
        const InodeId dir = t.private_directory("dir");
        const Crashing::File file = with_unwritten(t, "file", Crashing::kUpdate);
        t.lock(file, LockType::write);
        t.save(dir, "small", 100);
        t.save(dir, "large", 6'000);
        crash_now(t);
        t.cluster.run_for(kSecond);
        t.cluster.run_until([&] { return t.host.commits() >= commits; }, kSecond);
        t.cluster.change_leader();
        check_undisturbed(t);
        CHECK(t.is_locked(file.ino, 0));
        CHECK(t.contents(file.ino) == kOurs);
        CHECK(t.contents("dir/small").size() + t.contents("dir/large").size() == 6'100);
    }
}

TEST_CASE("changes that cannot be replayed are saved, and their author is fenced (J5)") {
    Crashing t;
    const InodeId dir = t.private_directory("dir");
    const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
    t.save(dir, "new", 100);
    bool is_saved = true;
    SUBCASE("the session is evicted") {
        crash_for_long()(t, [&] {
            t.cluster.run_for(kClientLease + 2 * kSecond);
            REQUIRE(t.cluster.admin({"DELETE", "/sessions/" + std::to_string(t.session)}).is_ok());
        });
    }
    SUBCASE("the journal is damaged") {
        t.host.journal().bytes()[8] ^= 1;  // both sums
        t.host.journal().bytes()[16] ^= 1;
        crash_now(t);
    }
    SUBCASE("two fatal signals") {
        crash_now(t, {.is_fault = true});
        crash_now(t);  // SIGKILL does not count
        CHECK(t.status().session == t.session);
        crash_now(t, {.is_fault = true});
    }
    SUBCASE("three fatal signals") {
        crash_now(t, {.is_fault = true});
        t.host.crash({.is_fault = true});
        REQUIRE(t.cluster.run_until([&] { return t.process().loop != nullptr; }));
        crash_now(t, {.is_fault = true});
        is_saved = false;
    }
    t.write(file, 0, 1);
    CHECK(t.take_error() == Errc::io);
    CHECK(aftermath(t).starts_with("fences 1 refused true"));
    CHECK(t.status().session != t.session);
    CHECK(t.contents(file.ino) == Bytes(10, 1));
    INFO(t.tree());
    CHECK((t.contents("lost+found-1000/file") == kOurs) == is_saved);
    CHECK(t.contents("lost+found-1000/dir/new").size() == (is_saved ? 100 : 0));
}

TEST_CASE("a truncation that a crash interrupts still ends the fence of its file") {
    for (uint64_t point = 0; point < 8; ++point) {
        CAPTURE(point);
        Crashing t;
        const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
        crash_for_long()(t, [&] { t.write_elsewhere(file.ino, kTheirs); });
        t.close(file);
        REQUIRE(t.take_error() == Errc::io);
        t.cluster.run_for(10 * kSecond);
        REQUIRE(t.status().fences.size() == 1);
        t.host.plan({point, true});
        t.truncate(file.ino, 0);
        CHECK(t.take_error() == Errc::ok);
        CHECK(aftermath(t).starts_with("fences 0 refused false"));
    }
}

TEST_CASE("fatal signals that are far apart do not add up (J5)") {
    Crashing t;
    const Crashing::File file = with_unwritten(t, "file", Crashing::kWrite);
    for (int i = 0; i < 3; ++i) {
        t.write(file, 0, kOurs);
        crash_now(t, {.is_fault = true});
        t.cluster.run_for(40 * kSecond);
    }
    check_undisturbed(t);
}

TEST_CASE("the journal is bounded under overwrites and tiny appends, and they go on (J6)") {
    ClientOptions options = default_mount();
    options.dirty_limit = 1 << 20;
    Crashing t(options);
    uint64_t size = 0, count = 0;
    uint32_t flags = Crashing::kWrite;
    SUBCASE("overwrites") { size = 50'000, count = 400; }
    SUBCASE("overwrites of a small file") { size = 4'000, count = 4'000; }
    SUBCASE("appends") { size = 1, count = 30'000, flags |= OpenMode::kAppend; }
    const Crashing::File file = t.create(kRootInode, "file", flags);
    // In an outage, the writes must stop at the bound.
    t.cluster.pause_metad(0);
    t.cluster.world.at(t.cluster.now() + 3 * kSecond, [&] { t.cluster.resume_metad(0); });
    size_t largest = 0;
    for (uint64_t i = 0; i < count; ++i) {
        t.write(file, 0, Bytes(size, static_cast<uint8_t>(i)));
        largest = std::max(largest, t.host.journal().reserved_bytes());
    }
    CHECK(largest < 7 * options.dirty_limit);
    crash_now(t);
    t.close(file);
    check_undisturbed(t);
    const Bytes stored = t.contents(file.ino);
    REQUIRE(stored.size() == (size == 1 ? count : size));
    CHECK(stored.back() == static_cast<uint8_t>(count - 1));
}

TEST_CASE("a journal that cannot grow acknowledges nothing that a crash would lose (J6)") {
    Crashing t;
    const InodeId dir = t.private_directory("dir");
    const Crashing::File earlier = with_unwritten(t, "earlier", Crashing::kWrite);
    const Crashing::File file = t.create(kRootInode, "file", Crashing::kUpdate);
    t.lock(file, LockType::write);
    t.host.journal().is_exhausted = true;
    const Bytes large = pattern(3, 600'000);
    t.write(file, 0, large);
    CHECK(t.cluster.committed(file.ino).size == large.size());
    t.cluster.run_for(100 * kMillisecond);
    CHECK(t.cluster.committed(earlier.ino).size == kOurs.size());
    // The journal is whole again, and takes what fits.
    t.write(file, large.size(), kOurs);
    t.save(dir, "new", 100);
    CHECK(t.cluster.committed(file.ino).size == large.size());
    crash_now(t);
    check_undisturbed(t);
    CHECK(t.is_locked(file.ino, 0));
    CHECK(t.contents(file.ino).size() == large.size() + kOurs.size());
    CHECK(t.contents("dir/new").size() == 100);
}

}  // namespace lumeofs::client_test
