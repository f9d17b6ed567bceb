// SPDX-License-Identifier: Apache-2.0
// Invalidation of the kernel's pages. The test plays the kernel and decides when each sweep ends.
#include <doctest/doctest.h>

#include <vector>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// A client whose kernel has cached the first page of a file.
struct SlowSweeps {
    SlowSweeps() {
        client.start();
        client.vfs->set_kernel(
            [this](InodeId, const auto&, const Task& done) { sweeps.push_back(done); },
            [](InodeId, const auto&, const Task& done) { done(); });
        ino = client.written("f", pattern(1, 100'000));
        handle = client.open(ino)->handle;
        REQUIRE(read_page(0).is_ok());
    }
    Result<ReadData> read_page(uint64_t offset) {
        return client.wait<ReadData>([&](const Done<ReadData>& done) {
            client.vfs->read_pages({}, handle, {offset, kBlockSize}, done);
        });
    }
    void end_sweep() {
        client.loop.post(sweeps.back());
        cluster.run_for(100 * kMillisecond);
    }

    Cluster cluster;
    TestClient client{cluster, 1};
    InodeId ino;
    HandleId handle = 0;
    std::vector<Task> sweeps;  // the completion of each one that has started
};

TEST_CASE("a sweep is repeated if a page was read during it [57]") {
    SlowSweeps t;
    TestClient writer(t.cluster, 2);
    writer.start();
    const auto opened =
        begin<Opened>([&](const Done<Opened>& done) { writer.vfs->open({}, t.ino, 2, done); });
    REQUIRE(t.cluster.run_until([&] { return t.sweeps.size() == 1; }, kSecond));
    REQUIRE(t.read_page(kBlockSize).is_ok());
    t.end_sweep();
    CHECK_FALSE(opened->has_value());
    REQUIRE(t.sweeps.size() == 2);
    t.end_sweep();
    CHECK(opened->has_value());
}

TEST_CASE("a lock is not granted while the kernel has pages from a lost session") {
    SlowSweeps t;
    t.client.lose_session();
    REQUIRE(t.client.turn([&] { return t.client.vfs->status().sessions_lost > 0; }));
    const HandleId guard = t.client.create("guard")->handle;
    const Lock lock{.owner = 1, .type = LockType::write, .pid = 7};
    const auto locked = begin<Lock>(
        [&](const Done<Lock>& done) { t.client.vfs->lock({}, guard, lock, LockWish::once, done); });
    t.cluster.run_for(kSecond);
    REQUIRE(t.sweeps.size() == 1);
    CHECK_FALSE(locked->has_value());
    t.end_sweep();
    REQUIRE(locked->has_value());
    CHECK(locked->value().is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
