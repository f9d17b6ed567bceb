// SPDX-License-Identifier: Apache-2.0
// A client whose mount has ended keeps its changes until they can be written.
#include "client/mount.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

struct Unmounting : Outage {
    void unmount() {
        away.vfs->parts().stop(
            kMinute,
            [this](const Status& status) { outcome = status.code(); },
            [this] { return keeps_trying; });
    }
    Errc await_outcome(Nanos limit = kMinute) {
        REQUIRE(cluster.run_until([this] { return outcome.has_value(); }, limit));
        return *outcome;
    }

    bool keeps_trying = true;
    std::optional<Errc> outcome;
};

TEST_CASE_FIXTURE(Unmounting, "unmount: changes outlast an outage that exceeds the patience") {
    unsynced("open", 9'000);
    crash();
    REQUIRE(away.close(away.create_in(dir, "closed")->handle).is_ok());
    unmount();
    cluster.run_for(3 * kMinute);
    REQUIRE(!outcome);
    SUBCASE("and are applied") {
        hide_chunkds(false);
        away.join_again();
        CHECK(await_outcome(10 * kSecond) == Errc::ok);
        CHECK(holds("d/open", data_of_size(9'000)));
        CHECK(stat("d/closed").is_ok());
        CHECK_FALSE(cluster.lives(session));
    }
    SUBCASE("and are saved after an eviction") {
        hide_chunkds(false);
        away.lose_session();
        CHECK(await_outcome() == Errc::io);
        CHECK(holds("lost+found-1000/d/open", data_of_size(9'000)));
    }
    SUBCASE("until the host shuts down") {
        keeps_trying = false;
        CHECK(await_outcome(kSecond) == Errc::io);
    }
}

TEST_CASE_FIXTURE(Unmounting, "unmount: a client without changes does not wait out an outage") {
    REQUIRE(away.fsync(unsynced("synced", 9'000).handle).is_ok());
    crash();
    unmount();
    await_outcome(kMinute + 10 * kSecond);
}

TEST_CASE_FIXTURE(Unmounting, "unmount: a recovery copy waits for room, and holds no lock") {
    const Opened locked = away.create("lock").value();
    Lock lock;
    lock.type = LockType::write;
    lock.owner = 1;
    const auto take = [&](Namer& user, HandleId handle) {
        return user.wait<Lock>(
            [&](auto done) { user.vfs->lock(user.caller, handle, lock, LockWish::once, done); });
    };
    REQUIRE(take(away, locked.handle).is_ok());
    unsynced("file", 900'000);
    crash();
    cluster.fill_chunkds();
    cluster.run_for(2 * kClientLease);
    unmount();
    hide_chunkds(false);
    away.join_again();
    cluster.run_for(2 * kMinute);
    REQUIRE(!outcome);
    CHECK(take(other, other.open(locked.attr.ino)->handle).is_ok());
    cluster.empty_disks();
    CHECK(await_outcome() == Errc::nospc);
    CHECK(holds("lost+found-1000/d/file", data_of_size(900'000)));
}

}  // namespace
}  // namespace lumeofs::client_test
