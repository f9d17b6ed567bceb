// SPDX-License-Identifier: Apache-2.0
// Locks of programs on several mounts.
#include <ctime>

#include "common/wire/bounds.h"
#include "metad/consensus/driver.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

using Answer = std::shared_ptr<std::optional<Result<Lock>>>;

struct Program {
    Program(TestClient& at, InodeId ino, int32_t number)
        : mount(at), handle(at.open(ino)->handle), pid(number) {}
    Answer ask(LockType type, LockWish wish, uint64_t from = 0, uint64_t to = Lock::kEnd) {
        Caller caller;
        caller.op = op = mount.vfs->new_op();
        const Lock lock{static_cast<uint64_t>(pid), type, from, to, false, pid};
        return begin<Lock>([&](auto done) { mount.vfs->lock(caller, handle, lock, wish, done); });
    }
    Errc set(LockType type,
             LockWish wish = LockWish::once,
             uint64_t from = 0,
             uint64_t to = Lock::kEnd) {
        const Answer answer = ask(type, wish, from, to);
        REQUIRE(mount.turn([&] { return answer->has_value(); }));
        return answer->value().code();
    }

    TestClient& mount;
    HandleId handle;
    int32_t pid;
    OpId op = 0;
};

struct TwoMounts {
    explicit TwoMounts(uint64_t seed = 1, const ClientOptions& options = {})
        : cluster(seed, 3), a(cluster, 1, options), b(cluster, 2, options) {
        a.start();
        b.start();
        ino = a.written("f", {1});
    }
    Cluster cluster;
    TestClient a, b;
    InodeId ino;
};

// A program, and what it was told of four bytes.
struct Locker {
    void hear() {
        if (!answer || !answer->has_value()) return;
        const Errc code = std::exchange(answer, nullptr)->value().code();
        REQUIRE((code == Errc::ok || code == Errc::again || code == Errc::intr ||
                 code == Errc::deadlk));
        for (uint64_t at = from; code == Errc::ok && at <= to; ++at) told[at] = type;
    }
    void act(Prng& random, bool only_unlock) {
        if (answer) return;
        from = only_unlock ? 0 : random.below(4);
        to = only_unlock ? 3 : random.between(from, 3);
        type = static_cast<LockType>(only_unlock ? 0 : random.below(3));
        answer = program.ask(type, random.chance(1, 2) ? LockWish::wait : LockWish::once, from, to);
    }
    LockType surely_has(uint64_t at) const {
        return answer && from <= at && at <= to ? std::min(told[at], type) : told[at];
    }

    Program program;
    std::array<LockType, 4> told = {};
    Answer answer = {};
    LockType type = LockType::none;
    uint64_t from = 0, to = 0;
};

}  // namespace

TEST_CASE("locks of the only opener cost no message, and count under the next leader") {
    TwoMounts t;
    Program p(t.a, t.ino, 1);
    const uint64_t before = t.cluster.traffic.to_metads();
    for (LockType type : {LockType::read, LockType::none, LockType::write})
        REQUIRE(p.set(type) == Errc::ok);
    CHECK(t.cluster.traffic.to_metads() == before);
    Program q(t.b, t.ino, 1);
    t.a.cut_off();
    t.cluster.change_leader();
    const Answer early = q.ask(LockType::read, LockWish::once);
    t.cluster.run_for(12 * kSecond);
    REQUIRE(!early->has_value());
    t.a.join_again();
    REQUIRE(t.b.turn([&] { return early->has_value(); }));
    CHECK(early->value().code() == Errc::again);
    REQUIRE(p.set(LockType::none) == Errc::ok);
    CHECK(q.set(LockType::write) == Errc::ok);
}

TEST_CASE("a program that has lost its lock changes nothing until it closes the file") {
    TwoMounts t;
    Program p(t.a, t.ino, 7), q(t.b, t.ino, 8);
    REQUIRE(p.set(LockType::write) == Errc::ok);
    SUBCASE("with its session") { t.a.lose_session(); }
    SUBCASE("by an order") {
        CHECK(t.cluster.admin({"DELETE", "/locks", {{"path", "/f"}}}).json["count"].number() == 1);
    }
    REQUIRE(q.set(LockType::write, LockWish::wait) == Errc::ok);
    t.a.caller.pid = 7;
    CHECK(t.a.create("guarded").code() == Errc::io);
    t.a.caller.pid = 9;
    const auto other = t.a.create("other");
    t.a.caller.pid = 7;
    CHECK(t.a.write(other->handle, 0, {1}).code() == Errc::io);
    SetAttrs dated;
    dated.mtime = FileTime::of(kSecond);  // would go with the data
    CHECK(t.a.wait<Attr>(
                 [&](auto done) { t.a.vfs->setattr(t.a.caller, other->attr.ino, 0, dated, done); })
              .code() == Errc::io);
    ignore(t.a.close(p.handle), "it may say so once more");
    CHECK(t.a.create("guarded").is_ok());
}

TEST_CASE("a program that has lost its lock may go on as soon as it has closed the file") {
    constexpr uint64_t kShared = 2 * kInlineMax;
    ClientOptions cloning;
    cloning.clone_min = kShared;
    TwoMounts t(1, cloning);
    Program p(t.a, t.ino, 7);
    const HandleId source = t.a.open(t.a.written("source", pattern(1, kShared)))->handle;
    const HandleId target = t.a.create("target")->handle;
    const Opened other = *t.a.create("other");
    REQUIRE(t.a.write(other.handle, 0, {1}).is_ok());
    REQUIRE(p.set(LockType::write) == Errc::ok);
    REQUIRE(t.cluster.admin({"DELETE", "/locks", {{"path", "/f"}}}).is_ok());
    t.a.caller.pid = 7;
    ignore(t.a.status([&](auto done) { t.a.vfs->close_descriptor({}, p.handle, 7, done); }),
           "it may say so once more");
    const auto check_changes = [&](Errc expected) {
        Vfs& vfs = *t.a.vfs;
        const Caller& caller = t.a.caller;
        const auto date = [&](auto done) {
            SetAttrs dated;
            dated.mtime = FileTime::of(kSecond);
            vfs.setattr(caller, other.attr.ino, 0, dated, done);
        };
        const auto make = [&](auto done) { vfs.mkdir(caller, kRootInode, "new", 0755, done); };
        const auto reserve = [&](auto done) { vfs.fallocate(caller, other.handle, 0, 0, 9, done); };
        const auto copy = [&](auto done) {
            vfs.copy_file_range(caller, source, 0, target, 0, kShared, done);
        };
        SUBCASE("open") { CHECK(t.a.open(t.ino).code() == expected); }
        SUBCASE("create") { CHECK(t.a.create("new").code() == expected); }
        SUBCASE("mkdir") { CHECK(t.a.wait<Attr>(make).code() == expected); }
        SUBCASE("write") { CHECK(t.a.write(other.handle, 0, {2}).code() == expected); }
        SUBCASE("utimes") { CHECK(t.a.wait<Attr>(date).code() == expected); }
        SUBCASE("fallocate") { CHECK(t.a.status(reserve).code() == expected); }
        SUBCASE("copy_file_range that shares a chunk") {
            CHECK(t.a.wait<uint64_t>(copy).code() == expected);
            CHECK(vfs.status().bytes_shared == (expected == Errc::ok ? kShared : 0));
        }
    };
    SUBCASE("the kernel tells late that it was the last descriptor") {
        t.a.loop.after(kLastCloseLate / 2,
                       [&] { t.a.vfs->release(p.handle, [](const Status&) {}); });
        check_changes(Errc::ok);
    }
    SUBCASE("it was not") { check_changes(Errc::io); }
}

TEST_CASE("an administrator who names a locked file wrongly is told how to name it") {
    TwoMounts t;
    Program p(t.a, t.ino, 1);
    REQUIRE(p.set(LockType::write) == Errc::ok);
    const auto refusal = [&](const ApiRequest& request, const char* words) {
        const ApiAnswer answer = t.cluster.admin(request);
        return !answer.is_ok() && answer.json.compact().find(words) != std::string::npos;
    };
    CHECK(refusal({"GET", "/locks", {{"path", "/"}}}, "is a directory"));
    CHECK(refusal({"GET", "/locks", {{"path", "/mnt/lumeo/f"}}}, "Is it /f?"));
    CHECK(refusal({"DELETE", "/locks", {{"path", "/f"}, {"host", "other"}}}, "client locks /f"));
}

TEST_CASE("an order to break a lock outlives a connection") {
    TwoMounts t;
    Program p(t.a, t.ino, 1);
    REQUIRE(p.set(LockType::write) == Errc::ok);
    const uint64_t session = t.a.vfs->status().session;
    t.a.cut_off();
    t.cluster.network.reset_links(t.cluster.leader() + 1, t.a.id);
    t.cluster.world.at(t.cluster.now() + 3 * kBeat / 2, [&] { t.a.join_again(); });
    t.cluster.run_for(kBeat / 2);
    CHECK(t.cluster.admin({"DELETE", "/locks", {{"path", "/f"}}}).json["count"].number() == 1);
    CHECK(Program(t.b, t.ino, 2).set(LockType::write) == Errc::ok);
    CHECK(t.a.vfs->status().session == session);
}

TEST_CASE("at the limit of locks, those that take no room are given") {
    TwoMounts t;
    Program p(t.a, t.ino, 1);
    for (uint64_t at = 0; at < 2 * kMaxLocksPerFile; at += 2)
        REQUIRE(p.set(LockType::write, LockWish::once, at, at) == Errc::ok);
    constexpr uint64_t kBehind = 4 * kMaxLocksPerFile;
    CHECK(p.set(LockType::write, LockWish::once, kBehind) == Errc::nolck);
    CHECK(p.set(LockType::write, LockWish::test, kBehind) == Errc::ok);
    CHECK(p.set(LockType::read, LockWish::once, 0, 0) == Errc::ok);
    CHECK(p.set(LockType::write) == Errc::ok);
}

TEST_CASE("a lock on a shared file sends no more beside many others, also after an election") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), other(t.b, t.ino, 2);
    REQUIRE(other.set(LockType::read, LockWish::once, 1, 1) == Errc::ok);
    uint64_t next = 2;
    const auto bytes_for = [&](int count) {
        const uint64_t before = t.cluster.traffic.body_bytes;
        for (; count > 0; --count, next += 2)
            REQUIRE(p.set(LockType::write, LockWish::once, next, next) == Errc::ok);
        return t.cluster.traffic.body_bytes - before;
    };
    const uint64_t first = bytes_for(50);
    bytes_for(450);
    CHECK(bytes_for(50) < first * 3 / 2);
    t.cluster.change_leader();
    REQUIRE(p.set(LockType::none, LockWish::once, 100, 104) == Errc::ok);
    bytes_for(2);
    CHECK(bytes_for(50) < first * 3 / 2);
    REQUIRE(p.set(LockType::none, LockWish::once, 200, 200) == Errc::ok);
    for (uint64_t at = 2; at < next; at += 2) {
        const bool is_free = (at >= 100 && at <= 104) || at == 200;
        REQUIRE(other.set(LockType::read, LockWish::once, at, at) ==
                (is_free ? Errc::ok : Errc::again));
    }
}

TEST_CASE("a test names the whole range, through whichever handles it was locked") {
    TwoMounts t;
    Program first(t.a, t.ino, 1), second(t.a, t.ino, 1), here(t.a, t.ino, 2), there(t.b, t.ino, 3);
    REQUIRE(second.set(LockType::write, LockWish::once, 10, 19) == Errc::ok);
    REQUIRE(first.set(LockType::write, LockWish::once, 0, 9) == Errc::ok);
    for (Program* asker : {&here, &there}) {
        const Answer found = asker->ask(LockType::read, LockWish::test);
        t.cluster.run_for(kSecond);
        CHECK(found->value()->to == 19);
    }
}

TEST_CASE("an offer that was not taken leaves what the program had [53]") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), q(t.b, t.ino, 2);
    REQUIRE(p.set(LockType::write, LockWish::once, 0, 10) == Errc::ok);
    REQUIRE(q.set(LockType::read) == Errc::again);  // the lock lease ends
    t.cluster.traffic.meta.delay_once = kSecond;
    const Answer weaker = p.ask(LockType::read, LockWish::wait, 5, 20);
    t.cluster.run_for(10 * kMillisecond);
    CHECK(q.set(LockType::read, LockWish::once, 5, 10) == Errc::again);
    t.a.vfs->interrupt(p.op);
    t.cluster.run_for(2 * kSecond);
    CHECK(weaker->value().code() == Errc::intr);
    CHECK(q.set(LockType::read, LockWish::once, 5, 10) == Errc::again);
    CHECK(q.set(LockType::write, LockWish::once, 11, 20) == Errc::ok);
}

TEST_CASE("an unlock returns when the leader knows it [54]") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), q(t.b, t.ino, 2);
    REQUIRE(p.set(LockType::write) == Errc::ok);
    REQUIRE(q.set(LockType::write) == Errc::again);
    const size_t leader = t.cluster.leader();
    t.cluster.pause_metad(leader);
    const Answer unlock = p.ask(LockType::none, LockWish::once);
    t.cluster.run_for(300 * kMillisecond);
    REQUIRE(!unlock->has_value());
    t.cluster.resume_metad(leader);
    REQUIRE(t.a.turn([&] { return unlock->has_value(); }));
    CHECK(q.set(LockType::write) == Errc::ok);
}

TEST_CASE("a yes of the old leader that comes after the Attach does not count") {
    TwoMounts t;
    Program q(t.b, t.ino, 2), p(t.a, t.ino, 1);
    REQUIRE(q.set(LockType::write) == Errc::ok);
    REQUIRE(p.set(LockType::write) == Errc::again);  // the lock lease ends
    REQUIRE(q.set(LockType::none) == Errc::ok);
    t.cluster.traffic.meta.delay_once = 8 * kSecond;
    const Answer first = p.ask(LockType::write, LockWish::wait);
    t.cluster.run_for(10 * kMillisecond);
    t.cluster.pause_metad(t.cluster.leader());
    REQUIRE(!first->has_value());
    const Answer second = q.ask(LockType::write, LockWish::wait);
    t.cluster.run_for(20 * kSecond);
    CHECK(first->has_value() != second->has_value());
}

// The connection stays open, so the request is not sent again and its first reply is accepted.
TEST_CASE("a lock that the same metad granted in an earlier term does not count") {
    TwoMounts t;
    Program q(t.b, t.ino, 2), p(t.a, t.ino, 1);
    REQUIRE(q.set(LockType::write) == Errc::ok);
    REQUIRE(p.set(LockType::write) == Errc::again);  // the lock lease ends
    REQUIRE(q.set(LockType::none) == Errc::ok);
    t.cluster.run_for(100 * kMillisecond);
    t.cluster.traffic.meta.delay_once = 3 * kRpcTimeout / 4;
    const Answer first = p.ask(LockType::write, LockWish::wait);
    t.cluster.run_for(10 * kMillisecond);
    const Answer second = q.ask(LockType::write, LockWish::wait);
    const size_t leader = t.cluster.leader(), interim = (leader + 1) % 3;
    t.cluster.network.block(t.a.id, interim + 1);
    t.cluster.network.block(interim + 1, t.a.id);
    t.cluster.network.slow(t.a.id, leader + 1, 100 * kMillisecond);  // so that q attaches first
    for (const size_t next : {interim, leader}) {
        sim::Process& leading = t.cluster.servers().metad(t.cluster.leader());
        leading.loop->post(
            [&] { CHECK(leading.metad->raft().transfer_leadership(NodeId{next + 1}).is_ok()); });
        t.cluster.run_for(200 * kMillisecond);
        REQUIRE(t.cluster.leader() == next);
    }
    t.cluster.run_for(3 * kSecond);
    REQUIRE(second->has_value());
    CHECK(second->value().is_ok());
    CHECK_FALSE(first->has_value());
    REQUIRE(q.set(LockType::none) == Errc::ok);
    REQUIRE(t.a.turn([&] { return first->has_value(); }));
    CHECK(first->value().is_ok());
}

TEST_CASE("a wait ends with its interrupt while no leader answers") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), q(t.b, t.ino, 2);
    t.cluster.kill_metads();
    const Answer wait = q.ask(LockType::write, LockWish::wait);
    t.b.vfs->interrupt(q.op);
    t.cluster.run_for(kMillisecond);
    CHECK(wait->value().code() == Errc::intr);
}

TEST_CASE("a circle is seen also if a part of it lies in a file of one mount") {
    TwoMounts t;
    const InodeId local = t.a.written("local", {1});
    Program p(t.a, t.ino, 1), q(t.a, t.ino, 2), elsewhere(t.b, t.ino, 3);
    Program p_local(t.a, local, 1), q_local(t.a, local, 2);
    REQUIRE(elsewhere.set(LockType::write, LockWish::once, 1, 1) == Errc::ok);
    REQUIRE(p.set(LockType::write, LockWish::once, 0, 0) == Errc::ok);
    REQUIRE(q_local.set(LockType::write) == Errc::ok);
    p_local.ask(LockType::write, LockWish::wait);
    q.ask(LockType::write, LockWish::wait, 1, 1);
    t.cluster.run_for(10 * kMillisecond);
    CHECK(elsewhere.set(LockType::write, LockWish::wait, 0, 0) == Errc::deadlk);
}

TEST_CASE("programs of the only opener wait for each other in order, without a message") {
    TwoMounts t;
    std::array all{Program(t.a, t.ino, 1), Program(t.a, t.ino, 2), Program(t.a, t.ino, 3)};
    const uint64_t before = t.cluster.traffic.to_metads();
    std::array<Answer, 3> turns;
    for (size_t i = 0; i < 3; ++i) turns[i] = all[i].ask(LockType::write, LockWish::wait);
    for (size_t turn = 0; turn < 30; ++turn) {
        t.cluster.run_for(kMillisecond);
        for (size_t i = 0; i < 3; ++i) REQUIRE(turns[i]->has_value() == (i == turn % 3));
        REQUIRE(all[turn % 3].set(LockType::none) == Errc::ok);
        turns[turn % 3] = all[turn % 3].ask(LockType::write, LockWish::wait);
    }
    CHECK(t.cluster.traffic.to_metads() == before);
    SUBCASE("another mount joins the queue") {}
    SUBCASE("under the next leader") { t.cluster.change_leader(); }
    Program elsewhere(t.b, t.ino, 4);
    CHECK(elsewhere.set(LockType::read) == Errc::again);
    REQUIRE(all[0].set(LockType::none) == Errc::ok);
    t.cluster.run_for(kSecond);
    CHECK(turns[1]->has_value());
    CHECK_FALSE(turns[2]->has_value());
}

TEST_CASE("among the programs of the only opener, the wait that closes a cycle fails") {
    TwoMounts t;
    InodeId second = t.ino;
    SUBCASE("in one file") {}
    SUBCASE("in two files") { second = t.a.written("second", {1}); }
    Program p(t.a, t.ino, 1), q(t.a, t.ino, 2), p_second(t.a, second, 1), q_second(t.a, second, 2);
    REQUIRE(p.set(LockType::write, LockWish::once, 0, 0) == Errc::ok);
    REQUIRE(q_second.set(LockType::write, LockWish::once, 1, 1) == Errc::ok);
    const Answer first = p_second.ask(LockType::write, LockWish::wait, 1, 1);
    t.cluster.run_for(10 * kMillisecond);
    CHECK(q.set(LockType::write, LockWish::wait, 0, 0) == Errc::deadlk);
    REQUIRE_FALSE(first->has_value());
    REQUIRE(q_second.set(LockType::none) == Errc::ok);
    t.cluster.run_for(kSecond);
    CHECK(first->value().is_ok());
}

TEST_CASE("among the programs of the only opener, a reader yields to a waiting writer") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), q(t.a, t.ino, 2), r(t.a, t.ino, 3);
    REQUIRE(p.set(LockType::read) == Errc::ok);
    const Answer writer = q.ask(LockType::write, LockWish::wait);
    const Answer reader = r.ask(LockType::read, LockWish::wait);
    t.cluster.run_for(100 * kMillisecond);
    REQUIRE(p.set(LockType::none) == Errc::ok);
    t.cluster.run_for(100 * kMillisecond);
    CHECK(writer->has_value());
    CHECK_FALSE(reader->has_value());
}

TEST_CASE("a waiter that weakens its own lock lets an earlier one pass") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), q(t.a, t.ino, 2);
    REQUIRE(p.set(LockType::write) == Errc::ok);
    const Answer reader = q.ask(LockType::read, LockWish::wait);
    REQUIRE(p.set(LockType::read, LockWish::wait) == Errc::ok);
    t.cluster.run_for(kMillisecond);
    CHECK(reader->has_value());
}

TEST_CASE("waiters have their turns in order, and courtesy closes no circle") {
    TwoMounts t;
    Program p(t.a, t.ino, 1), q(t.b, t.ino, 2), r(t.a, t.ino, 3);
    REQUIRE(p.set(LockType::read) == Errc::ok);
    const Answer writer = q.ask(LockType::write, LockWish::wait);
    t.cluster.run_for(10 * kMillisecond);
    const Answer reader = r.ask(LockType::read, LockWish::wait);
    t.cluster.run_for(100 * kMillisecond);
    REQUIRE(!reader->has_value());
    bool waits_for_reader = false;
    SUBCASE("the holder lets go") { REQUIRE(p.set(LockType::none) == Errc::ok); }
    SUBCASE("the holder waits for the reader") { waits_for_reader = true; }
    t.cluster.run_for(2 * kSecond);
    CHECK(reader->has_value() == waits_for_reader);
    CHECK(writer->has_value() != waits_for_reader);
}

TEST_CASE("thousands of waiters have their turns [40]") {
    constexpr uint64_t kWaiters = 3'000;  // their cube would take minutes
    TwoMounts t;
    Program p(t.a, t.ino, 1);
    for (uint64_t i = 0; i < kWaiters; ++i)
        REQUIRE(p.set(LockType::write, LockWish::once, 2 * i, 2 * i) == Errc::ok);
    Program q(t.b, t.ino, 2);
    std::vector<Answer> waits;
    const std::clock_t began = std::clock();
    for (uint64_t i = 0; i < kWaiters; ++i)
        waits.push_back(q.ask(LockType::write, LockWish::wait, 2 * i, 2 * i));
    t.cluster.run_for(kSecond);
    t.cluster.change_leader();
    REQUIRE(p.set(LockType::none) == Errc::ok);
    t.cluster.run_for(10 * kSecond);
    for (const Answer& one : waits) REQUIRE(one->value().is_ok());
    CHECK(std::clock() - began < 30 * CLOCKS_PER_SEC);
}

TEST_CASE("a lock stays when its file is taken from a mount that was away") {
    TwoMounts t;
    Program p(t.a, t.ino, 1);
    REQUIRE(p.set(LockType::write) == Errc::ok);
    REQUIRE(t.a.write(p.handle, 0, {2}).is_ok());
    t.a.cut_off();
    t.cluster.change_leader();
    Program q(t.b, t.ino, 2);
    REQUIRE(t.b.write(q.handle, 0, {4}).is_ok());
    const Answer wait = q.ask(LockType::write, LockWish::wait);
    t.a.join_again();
    t.cluster.run_for(10 * kSecond);
    REQUIRE(t.a.write(p.handle, 0, {3}).code() == Errc::io);
    REQUIRE(!wait->has_value());
    SUBCASE("until its unlock") { CHECK(p.set(LockType::none) == Errc::ok); }
    SUBCASE("until its close") { ignore(t.a.close(p.handle), "EIO"); }
    t.cluster.run_for(kSecond);
    CHECK(wait->value().is_ok());
}

TEST_CASE("no two programs are told yes, and nobody waits for ever") {
    for (uint64_t seed = 1; seed <= short_or_long(5, 40); ++seed) {
        CAPTURE(seed);
        ClientOptions options;
        options.is_dying = [](int32_t) { return false; };  // the programs go on after a signal
        TwoMounts t(seed, options);
        Prng random(seed);
        std::vector<Locker> all = {{Program(t.a, t.ino, 1)}, {Program(t.a, t.ino, 2)}};
        t.cluster.traffic.meta = {.lose_reply_percent = seed % 2, .delay_max_us = 3'000};
        const auto hear_all = [&] {
            for (Locker& one : all) one.hear();
            for (uint64_t at = 0; at < 4; ++at) {
                const auto has = [at](const Locker& one) { return one.surely_has(at); };
                if (std::ranges::count(all, LockType::write, has) == 0) continue;
                REQUIRE(std::ranges::count(all, LockType::none, has) == std::ssize(all) - 1);
            }
        };
        for (int step = 0; step < 600; ++step) {
            if (step == 50 || step == 100) all.push_back({Program(t.b, t.ino, step / 50)});
            hear_all();
            Locker& one = all[random.below(all.size())];
            if (random.chance(1, 8)) one.program.mount.vfs->interrupt(one.program.op);
            one.act(random, random.chance(1, 4));
            if (random.chance(1, 200)) t.cluster.change_leader();
            if (random.chance(1, 60))
                t.cluster.network.reset_links(t.cluster.leader() + 1, one.program.mount.id);
            t.cluster.run_for(static_cast<Nanos>(
                random.below(random.chance(1, 20) ? kSecond : 4 * kMillisecond)));
        }
        for (int round = 0; round < 5; ++round) {
            for (Locker& one : all) one.act(random, true);
            t.cluster.run_for(8 * kSecond);
            hear_all();
        }
        for (const Locker& one : all) CHECK(!one.answer);
    }
}

}  // namespace lumeofs::client_test
