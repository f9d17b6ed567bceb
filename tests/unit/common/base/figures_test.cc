// SPDX-License-Identifier: Apache-2.0
#include <doctest/doctest.h>

#include "common/base/histogram.h"
#include "common/base/rate.h"
#include "common/base/words.h"

namespace lumeofs {

TEST_CASE("a slow time is in the p99 for a minute, and in the sum for ever") {
    Timings times;
    for (int i = 0; i < 100; ++i) times.add(i < 95 ? kMillisecond : kSecond, kHour);
    const Histogram soon = times.lately(kHour + 30 * kSecond);
    CHECK(soon.quantile(0.5) < 2 * kMillisecond);
    CHECK(soon.quantile(0.99) > kSecond / 2);
    CHECK(soon.quantile(1) <= kSecond);
    CHECK(times.lately(kHour + 61 * kSecond).count == 0);
    CHECK(times.ever().count == 100);
}

TEST_CASE("a rate is right from its first seconds on, and ends") {
    Rate rate;
    for (int second = 0; second < 25; ++second) {
        rate.add(7, kHour + second * kSecond);
        CHECK(rate.per_second(kHour + (second + 1) * kSecond) == 7);
    }
    CHECK(rate.per_second(kHour + kMinute) == 0);
}

TEST_CASE("the name of a node leads back to it") {
    for (const uint64_t id : {1u, 100u, 101u, 4711u}) {
        CHECK(parse_node_name(chunkd_name(NodeId{id})).value == id);
        CHECK(parse_node_name(metad_name(NodeId{id})).value == id);
    }
    CHECK(chunkd_name(parse_node_name("chunkd2")) == "datanode-2");
    for (const char* none : {"", "datanode-", "datanode-0", "master-1x", "-1"})
        CHECK(!parse_node_name(none));
}

}  // namespace lumeofs
