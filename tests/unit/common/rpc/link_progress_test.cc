// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/link_progress.h"

#include <doctest/doctest.h>

namespace lumeofs {

TEST_CASE("a reply is progress for later calls only") {
    LinkProgress progress;
    progress.answered(1, 1, 10);
    progress.answered(4, 2, 20);
    progress.answered(5, 2, 30);
    CHECK(progress.last_for(3) == 10);
    CHECK(progress.last_for(6) == 30);
    progress.answered(2, 2, 40);
    CHECK(progress.last_for(3) == 40);
    CHECK(progress.last_for(6) == 40);
}

TEST_CASE("a draining backlog is progress only for the calls in it") {
    LinkProgress progress;
    progress.sent(1, 100'000);
    progress.sample(100'200, 40, 10);
    CHECK(progress.last_for(1) == 0);
    progress.sent(2, 1'000'000);
    progress.sample(300'000, 80, 20);
    progress.sample(500'000, 80, 30);
    progress.sample(500'040, 120, 40);  // a ping
    CHECK(progress.last_for(1) == 0);
    CHECK(progress.last_for(2) == 30);
}

TEST_CASE("a partly received reply is progress for the calls that were not overtaken") {
    LinkProgress progress;
    progress.answered(2, 1, 5);
    progress.sample(0, 50'000, 10);
    CHECK(progress.last_for(3) == 5);
    progress.sample(0, 90'000, 20);
    CHECK(progress.last_for(1) == 0);
    CHECK(progress.last_for(3) == 20);
}

}  // namespace lumeofs
