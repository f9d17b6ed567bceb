// SPDX-License-Identifier: Apache-2.0
// A mount passes between clients on a simulated cluster: in a live upgrade (U1, U2), and
// after a crash (U3).
#include "client/saved_losses.h"
#include "common/wire/codec.h"
#include "tests/unit/handover/fixture.h"

namespace lumeofs::client_test {
namespace {

Errc lock_whole(TestClient& client, HandleId handle, LockType type = LockType::write) {
    const Lock lock{.owner = 1, .type = type, .pid = client.caller.pid};
    return client
        .wait<Lock>([&](auto done) { client.vfs->lock({}, handle, lock, LockWish::once, done); })
        .code();
}

void upgrade_with_faults(Succession& t, Prng& random) {
    const wire::SavedClientT state = t.suspend();
    if (random.chance(1, 4)) t.cluster.change_leader();
    if (random.chance(1, 2)) {
        t.mount = t.resumed(state);
        return;
    }
    if (random.chance(1, 2)) t.resumed(state);  // it dies after it has attached
    t.take_back();
}

}  // namespace

TEST_CASE("a successor applies the export rule before it has attached, and passes it on") {
    Succession t;
    const wire::SavedClientT state = t.suspend();
    wire::MetaReplyT rule;
    rule.exported = std::make_unique<wire::ExportT>();
    rule.exported->read_only = true;
    state.session->exported = wire::encode<wire::MetaReply>(rule);
    const std::unique_ptr<Namer> next = t.new_client();
    StateTransfer(*next->vfs).resume(state);
    REQUIRE(next->vfs->exported() != nullptr);
    CHECK(next->vfs->exported()->read_only);
    wire::SavedClientT again;
    next->vfs->parts().meta().save(&again);
    CHECK(again.session->exported == state.session->exported);
}

TEST_CASE("data, unlinked files and locks survive upgrades, failed ones and elections (U1, U2)") {
    for (uint64_t seed = 1; seed <= 8; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        Succession t(seed, 3);
        Bytes content = pattern(seed, 50'000);
        const Opened file = *t.mount->open(t.mount->written("f", content));
        const HandleId rival = t.other.open(file.attr.ino)->handle;
        const HandleId unlinked = t.mount->create("u")->handle;
        REQUIRE(t.mount->write(unlinked, 0, pattern(9, 9'000)).is_ok());
        REQUIRE(t.mount->status([&](auto done) { t.mount->vfs->unlink({}, kRootInode, "u", done); })
                    .is_ok());
        const uint64_t session = t.mount->vfs->status().session;
        for (uint64_t round = 0; round < 8; ++round) {
            const bool locks = random.chance(1, 2);
            REQUIRE(lock_whole(*t.mount, file.handle, locks ? LockType::write : LockType::none) ==
                    Errc::ok);
            const Bytes piece = pattern(round, random.between(1, 9'000));
            const uint64_t offset = random.below(content.size() - piece.size());
            std::ranges::copy(piece, content.begin() + static_cast<ptrdiff_t>(offset));
            const bool by_other = random.chance(1, 3);
            REQUIRE((by_other ? t.other.write(rival, offset, piece)
                              : t.mount->write(file.handle, offset, piece))
                        .is_ok());
            REQUIRE(t.mount->create("new" + std::to_string(round)).is_ok());
            upgrade_with_faults(t, random);
            CHECK(*t.mount->read(file.handle, 0, 1 << 20) == content);
            CHECK(t.elsewhere(file.attr.ino) == content);
            CHECK(t.other.lookup("new" + std::to_string(round)).is_ok());
            CHECK(lock_whole(t.other, rival) == (locks ? Errc::again : Errc::ok));
            REQUIRE(lock_whole(t.other, rival, LockType::none) == Errc::ok);
        }
        t.cluster.run_for(2 * kSessionTimeout);
        CHECK(*t.mount->read(unlinked, 0, 1 << 20) == pattern(9, 9'000));
        CHECK(t.mount->vfs->status().session == session);
        CHECK(t.sync_all() == Errc::ok);
    }
}

TEST_CASE("a drained client has written back the stores into its mappings (U1)") {
    Succession t;
    const Opened file = *t.mount->open(t.mount->written("f", pattern(1, 100'000)));
    t.store(file.handle, 7);
    t.upgrade();
    CHECK(t.elsewhere(file.attr.ino).at(0) == 7);
}

TEST_CASE("a client whose successor has failed does not use its old leases (U2)") {
    Succession t;
    const InodeId ino = t.other.written("f", pattern(1, 100));
    const HandleId reader = t.mount->open(ino, 0)->handle;
    REQUIRE(t.mount->read(reader, 0, 100).is_ok());
    wire::SavedClientT state = t.suspend();
    state.session->attach_number += 5;  // it has tried several times
    t.resumed(state);
    const HandleId writer = t.other.open(ino)->handle;
    REQUIRE(t.other.write(writer, 0, pattern(2, 100)).is_ok());
    const Nanos before = t.cluster.now();
    t.take_back();
    CHECK(*t.mount->read(reader, 0, 100) == pattern(2, 100));
    CHECK(t.cluster.now() - before < 100 * kMillisecond);
}

TEST_CASE("slow write-back does not count as stalled, but a dead cluster does") {
    Succession t;
    const HandleId handle = t.mount->create("f")->handle;
    t.cluster.network.limit_interfaces(1 << 20);
    for (uint64_t i = 0; i < 40; ++i)
        REQUIRE(t.mount->write(handle, i << 20, pattern(i, 1 << 20)).is_ok());
    Drain drain(*t.mount->vfs);
    drain.prepare();
    Nanos longest = 0;
    for (const Nanos end = t.cluster.now() + 35 * kSecond; t.cluster.now() < end;) {
        t.cluster.run_for(kSecond / 10);
        longest = std::max(longest, drain.stalled_for());
    }
    REQUIRE(!drain.is_prepared());
    CHECK(longest < 30 * kSecond);
    t.cluster.kill_chunkds();
    t.cluster.run_for(kSecond);
    drain.stalled_for();
    t.cluster.run_for(31 * kSecond);
    CHECK(drain.stalled_for() > 30 * kSecond);
}

TEST_CASE("a successor fails if the session has ended") {
    Succession t;
    wire::SavedClientT state = t.suspend();
    state.session->number += 1'000;
    t.resumed(state, Errc::no_session);
}

TEST_CASE("an error of write-back and a lost file are still reported after an upgrade") {
    Succession t;
    const HandleId lost = t.mount->create("lost")->handle;
    t.mount->lose_session();
    const Opened file = *t.mount->open(t.mount->written("f", pattern(1, 100'000)));
    REQUIRE(t.mount->fsync(file.handle).is_ok());
    const HandleId second = t.mount->open(file.attr.ino)->handle;
    wire::SavedClientT state = t.suspend();
    client::save_loss_record({client::LossKind::sync_error, file.attr.ino, file.handle},
                             {client::LossEntry::kOfWriter, Errc::nospc},
                             state.losses.get());
    t.mount = t.resumed(state);
    t.upgrade();
    CHECK(t.mount->fsync(second).is_ok());
    CHECK(t.mount->fsync(file.handle).code() == Errc::nospc);
    CHECK(t.mount->fsync(file.handle).is_ok());
    CHECK(t.mount->write(lost, 0, kOneByte).code() == Errc::io);
}

TEST_CASE("a drain waits for the end of an append call (N14)") {
    Cluster cluster;
    ThreadState thread{0, true, 0};
    ClientOptions options;
    options.inspect_thread = [&](int32_t, const auto& done) { done(thread); };
    TestClient logger(cluster, 1, options);
    logger.start();
    const HandleId log = logger.create("log", 1 | OpenMode::kAppend)->handle;
    Drain drain(*logger.vfs);
    const auto drains = [&] {
        for (int i = 0; i < 100; ++i, cluster.run_for(kMillisecond)) {
            if (drain.step().empty()) return true;
        }
        return false;
    };
    REQUIRE(logger.write(log, 0, Bytes(300, 'a')).is_ok());
    CHECK_FALSE(drains());
    thread.writes_finished = 1;
    CHECK(drains());
}

TEST_CASE("after a crash only the handles that may have lost data fail (U3)") {
    Succession t;
    t.start_ledger();
    const Opened clean = t.recorded("clean"), dirty = t.recorded("dirty");
    const Opened settled = t.recorded("settled"),
                 closed = *t.mount->create("closed", 2 | OpenMode::kAppend);
    REQUIRE(t.mount->fsync(closed.handle).is_ok());
    t.ledger->opened(closed.handle);
    const auto write = [&t](const Opened& file) {
        REQUIRE(t.mount->write(file.handle, 0, kOneByte).is_ok());
        t.ledger->used(file.attr.ino);
    };
    write(settled);
    t.cluster.run_for(kDirtyAgeMax + kSecond);
    write(dirty);
    write(closed);
    REQUIRE(t.mount->flush(closed.handle).is_ok());  // its release has not come yet
    t.ledger->used(closed.attr.ino);
    t.mount = t.resumed(t.crash());
    for (const Opened& file : {clean, settled}) {
        CHECK(t.mount->write(file.handle, 1, kOneByte).is_ok());
        CHECK(t.mount->fsync(file.handle).is_ok());
    }
    CHECK(t.elsewhere(settled.attr.ino).at(0) == 1);
    CHECK(t.mount->write(dirty.handle, 0, kOneByte).code() == Errc::io);
    CHECK(t.mount->fsync(dirty.handle).code() == Errc::io);
    CHECK(t.mount->open(dirty.attr.ino)->handle > settled.handle);

    // A second crash forgets neither kind of loss.
    t.start_ledger();
    t.mount = t.resumed(t.crash());
    CHECK(t.mount->fsync(dirty.handle).code() == Errc::io);
    CHECK(t.mount->open(closed.attr.ino).code() == Errc::io);
    CHECK(t.mount->open(closed.attr.ino).is_ok());
    CHECK(t.sync_all() == Errc::io);
}

TEST_CASE("a crash that loses directory changes is reported to the thread that made them (U3)") {
    Succession t;
    t.start_ledger();
    const Opened file = t.recorded("f");
    t.mount->caller.pid = kHolder;
    for (int i = 0; t.mount->vfs->status().changes_logged == 0; ++i) {
        REQUIRE(i < 100);  // the directory's lease comes after a few changes
        REQUIRE(t.mount->create(std::to_string(i)).is_ok());
    }
    Errc expected = Errc::io;
    SUBCASE("before they are durable") {}
    SUBCASE("but not after") {
        t.cluster.run_for(kSecond);
        expected = Errc::ok;
    }
    t.mount = t.resumed(t.crash());
    CHECK(t.mount->fsync(file.handle).is_ok());
    t.mount->caller.pid = kHolder;
    CHECK(t.mount->fsync(file.handle).code() == expected);
    CHECK(t.sync_all() == expected);
}

TEST_CASE("a process whose lock went with a crash is fenced until it closes the file (U3)") {
    Succession t;
    t.start_ledger();
    const Opened lock = t.recorded("lock"), released = t.recorded("released");
    t.mount->caller.pid = kHolder;
    const Opened guarded = t.recorded("guarded");
    for (const Opened& file : {lock, released}) {
        REQUIRE(lock_whole(*t.mount, file.handle) == Errc::ok);
        t.ledger->locks_changed(file.attr.ino);
    }
    REQUIRE(lock_whole(*t.mount, released.handle, LockType::none) == Errc::ok);
    t.ledger->locks_changed(released.attr.ino);
    t.mount = t.resumed(t.crash());
    CHECK(t.mount->write(released.handle, 0, kOneByte).is_ok());
    CHECK(t.mount->read(lock.handle, 0, 1).code() == Errc::io);
    CHECK(t.mount->read(guarded.handle, 0, 1).code() == Errc::io);  // it may be mapped
    CHECK(lock_whole(t.other, t.other.open(lock.attr.ino)->handle) == Errc::ok);
    t.mount->caller.pid = kHolder;
    CHECK(t.mount->create("fenced").code() == Errc::io);
    t.mount->vfs->release(lock.handle, [](const Status&) {});
    CHECK(t.mount->create("free").is_ok());
}

TEST_CASE("a dirty page survives a crash, but never overwrites another client's write (U3)") {
    Succession t;
    t.start_ledger();
    const Opened file = t.recorded("f");
    t.store(file.handle, 7);
    const auto write_elsewhere = [&] {
        const HandleId writer = t.other.open(file.attr.ino)->handle;
        REQUIRE(t.other.write(writer, 0, Bytes{8}).is_ok());
        REQUIRE(t.other.close(writer).is_ok());
    };
    uint8_t first = 8;
    SUBCASE("alone") {
        t.mount = t.resumed(t.crash());
        first = 7;
    }
    SUBCASE("it writes before the restart") {
        const wire::SavedClientT state = t.crash();
        write_elsewhere();
        t.mount = t.resumed(state);
    }
    SUBCASE("it writes, and the clock of the crashed client was ahead") {
        wire::SavedClientT state = t.crash();
        state.alive_at_ns += 10 * kMinute;
        write_elsewhere();
        t.mount = t.resumed(state);
    }
    SUBCASE("only the crashed client has written") {
        REQUIRE(t.mount->write(file.handle, 2 * kBlockSize, kOneByte).is_ok());
        REQUIRE(t.mount->fsync(file.handle).is_ok());
        t.ledger->used(file.attr.ino);
        t.mount = t.resumed(t.crash());
        first = 7;
    }
    SUBCASE("it writes during the restart") {
        const wire::SavedClientT state = t.crash();
        t.mount = t.resumed(state);
        t.cluster.run_for(kSecond);
        write_elsewhere();
    }
    SUBCASE("it writes in an outage before the crash") {
        t.mount->cut_off();
        write_elsewhere();
        t.cluster.run_for(5 * kSecond);
        t.mount = t.resumed(t.crash());
    }
    REQUIRE(t.mount->turn([&] { return t.page_written.has_value(); }));
    CHECK(t.elsewhere(file.attr.ino).at(0) == first);
    if (first == 7) CHECK(*t.page_written == Errc::ok);
}

TEST_CASE("a restart fails no later handle of a file that nobody can have mapped any more") {
    Succession t;
    t.start_ledger();
    const Opened file = t.recorded("f");
    wire::SavedClientT state = t.crash();
    state.alive_at_ns -= kMinute;  // its last commit looks like another client's
    t.mount = t.resumed(state);
    REQUIRE(t.mount->close(file.handle).is_ok());
    const Result<Opened> again = t.mount->open(file.attr.ino);
    REQUIRE(again.is_ok());
    CHECK(t.mount->write(again->handle, 0, kOneByte).is_ok());
    CHECK(t.mount->fsync(again->handle).is_ok());
}

TEST_CASE("the ledger grows, and one that could not is refused") {
    Succession t;
    t.records_max = 2 * CrashLedger::kFirstRecords;
    t.start_ledger();
    const auto open_directories = [&t](size_t count) {
        for (size_t i = 0; i < count; ++i)
            t.mount->vfs->opendir({}, kRootInode, [&t](auto dir) { t.ledger->opened(*dir); });
    };
    open_directories(CrashLedger::kFirstRecords);
    CHECK(CrashLedger::read(t.records)->handles.size() == CrashLedger::kFirstRecords);
    open_directories(CrashLedger::kFirstRecords);
    CHECK(CrashLedger::read(t.records).code() == Errc::corrupt);
}

TEST_CASE("the ledger names the thread of a replay") {
    Succession t;
    t.start_ledger();
    for (const int32_t thread : {77, 0}) {
        t.ledger->note_replays({{}, true, 2, 900, 5, 70, thread});
        t.records[0].values[6] = thread != 0 ? 2 : 0;  // as release 0.4.0 writes it
        CHECK(CrashLedger::read(t.records).is_ok());
        wire::SavedMountT state;
        CrashLedger::read_generations(t.records, &state);
        REQUIRE(state.replays);
        CHECK(state.replays->thread == thread);
        CHECK(state.replays->process == 70);
        CHECK(state.replays->after == 900);
    }
}

TEST_CASE("an unidentified caller gets no EINTR for a change that was sent") {
    Succession t;
    t.cluster.traffic.meta.lose_reply_percent = 100;
    const Caller caller{.pid = unidentified_pid(5), .check = true, .op = t.mount->vfs->new_op()};
    const auto made = begin<Attr>(
        [&](const Done<Attr>& done) { t.mount->vfs->mkdir(caller, kRootInode, "d", 0755, done); });
    t.mount->vfs->interrupt(caller.op);
    t.cluster.run_for(10 * kSecond);
    t.cluster.traffic.meta.lose_reply_percent = 0;
    REQUIRE(t.mount->turn([&] { return made->has_value(); }));
    CHECK((*made)->is_ok());
}

TEST_CASE("unidentified callers are fenced by user, and all of them for root") {
    for (const uint32_t holder : {0U, 5U}) {
        Succession t;
        t.mount->caller.pid = unidentified_pid(holder);
        REQUIRE(lock_whole(*t.mount, t.mount->create("lock")->handle) == Errc::ok);
        t.mount->lose_session();
        CHECK(t.mount->create("same").code() == Errc::io);
        t.mount->caller.pid = unidentified_pid(6);
        CHECK(t.mount->create("other").code() == (holder == 0 ? Errc::io : Errc::ok));
        t.mount->caller.pid = kBystander;
        CHECK(t.mount->create("identified").is_ok());
    }
}

}  // namespace lumeofs::client_test
