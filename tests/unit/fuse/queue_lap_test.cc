// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/queue_lap.h"

#include <doctest/doctest.h>

namespace lumeofs::fusefs {

TEST_CASE("queue lap: ends when a polling thread returns") {
    QueueLap lap;
    CHECK_FALSE(lap.ends_with(FUSE_GETATTR, 7));
    CHECK_FALSE(lap.ends_with(FUSE_GETATTR, 8));
    CHECK(lap.ends_with(FUSE_LOOKUP, 7));
}

TEST_CASE("queue lap: unidentified threads do not end it") {
    QueueLap lap;
    CHECK_FALSE(lap.ends_with(FUSE_GETATTR, 0));
    CHECK_FALSE(lap.ends_with(FUSE_GETATTR, 0));
}

TEST_CASE("queue lap: background requests restart it") {
    for (const fuse_opcode opcode : {FUSE_WRITE, FUSE_READ, FUSE_RELEASE}) {
        QueueLap lap;
        CHECK_FALSE(lap.ends_with(FUSE_GETATTR, 7));
        CHECK_FALSE(lap.ends_with(opcode, 7));
        CHECK_FALSE(lap.ends_with(opcode, 7));
        CHECK_FALSE(lap.ends_with(FUSE_GETATTR, 7));
        CHECK(lap.ends_with(FUSE_GETATTR, 7));
    }
}

}  // namespace lumeofs::fusefs
