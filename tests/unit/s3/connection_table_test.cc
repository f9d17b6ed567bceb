// SPDX-License-Identifier: Apache-2.0
// Which access keys keep their sessions, also when the cluster has no room for another.
#include "s3/keys/connection_table.h"

#include <doctest/doctest.h>

namespace lumeofs::s3 {
namespace {

struct KeysInUse {
    std::shared_ptr<KeyConnection> use(uint64_t key, uint16_t generation = 0) {
        return table.use(key, generation, &dropped);
    }
    std::shared_ptr<KeyConnection> borrow(uint64_t key) { return table.borrow(key, 0, &dropped); }
    ConnectionTable table;
    ConnectionTable::Dropped dropped;
};

TEST_CASE_FIXTURE(KeysInUse, "connections: a full table drops the least recently used one") {
    const auto first = use(1), second = use(2);
    for (uint64_t key = 3; key <= ConnectionTable::kSizeMax; ++key) use(key);
    CHECK(use(1) == first);
    CHECK(borrow(2) == second);
    CHECK(dropped.empty());
    use(ConnectionTable::kSizeMax + 1);
    CHECK(dropped == ConnectionTable::Dropped{second});
    CHECK(borrow(2) != second);
    CHECK(dropped.size() == 1);
}

TEST_CASE_FIXTURE(KeysInUse, "connections: only a newer generation of a key replaces one") {
    const auto old = use(1, 2);
    CHECK(use(1, 1) == old);
    CHECK(use(1, 3) != old);
    CHECK(dropped == ConnectionTable::Dropped{old});
}

TEST_CASE_FIXTURE(KeysInUse, "connections: background work does not keep an idle one open") {
    const auto idle = use(1);
    for (uint64_t round = 0; round < ConnectionTable::kIdleRoundsMax; ++round) {
        REQUIRE(table.end_round(true).empty());
        REQUIRE(borrow(1) == idle);
        table.give_back(1, &dropped);
    }
    CHECK(table.end_round(true) == ConnectionTable::Dropped{idle});
}

TEST_CASE_FIXTURE(KeysInUse, "connections: a borrowed one stays only if a request has used it") {
    const auto unused = borrow(1), used = borrow(2);
    CHECK(use(2) == used);
    for (const uint64_t key : {1U, 2U}) table.give_back(key, &dropped);
    CHECK(dropped == ConnectionTable::Dropped{unused});
}

TEST_CASE_FIXTURE(KeysInUse, "connections: the idle ones make room for a key that has to wait") {
    const auto idle = use(1), busy = use(2);
    std::shared_ptr<KeyConnection> waiting;
    SUBCASE("for a request") { waiting = use(3); }
    SUBCASE("for background work") { waiting = borrow(3); }
    const auto round = [&](bool has_leader) {
        CHECK(use(2) == busy);
        return table.end_round(has_leader);
    };
    waiting->is_starting = true;
    for (int count = 0; count < 3; ++count) CHECK(round(false).empty());  // an outage
    CHECK(round(true).empty());                                           // it may have just begun
    CHECK(round(true) == ConnectionTable::Dropped{idle});
    CHECK(use(3) == waiting);

    waiting->is_starting = false;
    for (int count = 0; count < 3; ++count) CHECK(table.end_round(true).empty());
}

}  // namespace
}  // namespace lumeofs::s3
