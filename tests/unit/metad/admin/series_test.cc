// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/series.h"

#include <doctest/doctest.h>

namespace lumeofs::metad {

TEST_CASE("a point of the series tells of its own step, and an hour is kept") {
    Series series;
    Series::Reading reading;
    const auto step = [&](int requests, Nanos each) {
        for (int i = 0; i < requests; ++i) reading.requests.add(each);
        reading.wall = reading.now += Series::kStep;
        series.measure(reading);
        return series.after(0).back();
    };
    series.measure(reading);
    CHECK(step(1'000, kSecond)["p50_ms"].real() > 500);
    const Json quick = step(50, kMillisecond);
    CHECK(quick["ops_per_s"].real() == 5);
    CHECK(quick["p99_ms"].real() < 2);
    CHECK(step(0, 0)["p50_ms"].is_null());
    for (int i = 0; i < 400; ++i) step(1, kMillisecond);
    CHECK(series.after(0).size() == 360);
}

TEST_CASE("a follower's series goes on when the leader's clock is set back") {
    Series leader, follower;
    for (const int clock_ms : {100, 200, 300, 150, 160, 160}) {
        leader.add({{"clock_ms", clock_ms}});
        for (const Json& point : leader.after(follower.newest_ms())) follower.add(point);
        CHECK(Json(follower.after(0)).compact() == Json(leader.after(0)).compact());
    }
    CHECK(follower.after(0).size() == 3);
}

}  // namespace lumeofs::metad
