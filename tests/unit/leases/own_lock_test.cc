// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

TEST_CASE("a test with F_UNLCK finds the owner's own lock, and no other") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const HandleId handle = client.create("f")->handle;
    const auto ask = [&](const Lock& lock, LockWish wish) {
        return *client.wait<Lock>(
            [&](auto done) { client.vfs->lock({}, handle, lock, wish, done); });
    };
    ask({1, LockType::read, 10, 19}, LockWish::once);
    ask({2, LockType::write, 30, 39}, LockWish::once);
    const Lock own = ask({1, LockType::none, 15, 35}, LockWish::test);
    CHECK(own.type == LockType::read);
    CHECK(own.from == 10);
    CHECK(own.to == 19);
    CHECK(ask({1, LockType::none, 20, 35}, LockWish::test).type == LockType::none);
}

}  // namespace lumeofs::client_test
