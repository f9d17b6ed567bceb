// SPDX-License-Identifier: Apache-2.0
// Locks of programs on several mounts.
#include "tests/unit/client/fixture.h"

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
    Errc set(LockType type, LockWish wish = LockWish::once) {
        const Answer answer = ask(type, wish);
        REQUIRE(mount.turn([&] { return answer->has_value(); }));
        return answer->value().code();
    }

    TestClient& mount;
    HandleId handle;
    int32_t pid;
    OpId op = 0;
};

struct TwoMounts {
    explicit TwoMounts(uint64_t seed = 1) : cluster(seed, 3) {
        a.start();
        b.start();
        ino = a.written("f", {1});
    }
    Cluster cluster;
    TestClient a{cluster, 1}, b{cluster, 2};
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
    ignore(t.a.close(p.handle), "it may say so once more");
    CHECK(t.a.create("guarded").is_ok());
}

TEST_CASE("no two programs are told yes, and nobody waits for ever") {
    for (uint64_t seed = 1; seed <= 40; ++seed) {
        CAPTURE(seed);
        TwoMounts t(seed);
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
