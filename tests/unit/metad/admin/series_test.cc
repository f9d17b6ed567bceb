// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/history/series.h"

#include <doctest/doctest.h>

namespace lumeofs::metad {
namespace {

struct MeasuredSeries {
    MeasuredSeries() {
        reading.wall = 20'000 * kDay;
        series.measure(reading);
    }
    void step(Nanos time = Series::kStep) {
        reading.now += Series::kStep;
        reading.wall += time;
        series.measure(reading);
    }
    std::vector<Json> points(Nanos span, std::string_view server = "") const {
        return series.points(server, span, reading.wall);
    }

    Series series;
    Series::Reading reading;
};

}  // namespace

TEST_CASE_FIXTURE(MeasuredSeries, "series: a point covers its own step, and an hour is kept") {
    const auto serve = [&](int requests, Nanos each) {
        for (int i = 0; i < requests; ++i) reading.requests.add(each);
        step();
        return points(kHour).back();
    };
    CHECK(serve(1'000, kSecond)["p50_ms"].real() > 500);
    const Json quick = serve(50, kMillisecond);
    CHECK(quick["ops_per_s"].real() == 5);
    CHECK(quick["p99_ms"].real() < 2);
    CHECK(serve(0, 0)["p50_ms"].is_null());
    for (int i = 0; i < 400; ++i) step();
    CHECK(points(kHour).size() == 360);
}

TEST_CASE_FIXTURE(MeasuredSeries, "series: a burst is spread over its step") {
    const auto written = [&](uint64_t total, double present_mbps) {
        for (const char* name : {"datanode-1", "datanode-2"}) {
            reading.servers[name] = {{"clock_ms", reading.wall / kMillisecond},
                                     {"written_bytes", total},
                                     {"write_mbps", present_mbps}};
        }
        step();
        const double own = points(kHour, "datanode-1").back()["write_mbps"].real();
        CHECK(points(kHour).back()["write_mbps"].real() == 2 * own);
        return own;
    };
    CHECK(written(900'000'000, 0) == 0);
    CHECK(written(950'000'000, 50) == 5);
    CHECK(written(950'000'000, 4) == 0);
    CHECK(written(1'000'000, 1) == 1);  // after a restart
}

TEST_CASE_FIXTURE(MeasuredSeries,
                  "series: a summary has the mean rate, worst latency and last size") {
    constexpr uint64_t kPebibyte = uint64_t{1} << 50;
    for (const uint64_t value : {10u, 60u, 20u}) {
        reading.servers["datanode-1"] = {{"read_mbps", value}, {"io_latency_ms", value}};
        reading.usage = {{"stored_bytes", kPebibyte + value}};
        step();
    }
    step(3 * kDay);  // the cluster was off
    for (const Nanos span : {7 * kDay, 365 * kDay}) {
        const std::vector<Json> own = points(span, "datanode-1");
        REQUIRE(own.size() == 2);
        CHECK(own[0]["read_mbps"].real() == 30);
        CHECK(own[0]["io_latency_ms"].real() == 60);
        CHECK(own[0]["free_bytes"].is_null());
        CHECK(points(span)[0]["stored_bytes"].number() == kPebibyte + 20);
    }
    CHECK(points(kHour, "datanode-11").empty());
}

TEST_CASE_FIXTURE(MeasuredSeries,
                  "series: a year is kept in bounded space, despite a wrong clock") {
    for (int i = 0; i < 400 * 4; ++i) step(6 * kHour);
    size_t lines = 0;
    for (const Series::Tier& tier : series.tiers()) lines += tier.journal.lines().size();
    CHECK(lines == 360 + 288 + 744 + 732);
    for (const Nanos jump : {3'000 * kDay, -3'000 * kDay, -9'000 * kDay, 9'000 * kDay}) {
        step(jump);
        step();
    }
    const std::vector<Json> year = points(365 * kDay);
    CHECK(year.size() >= 729);
    CHECK(year.front()["clock_ms"].number() < (reading.wall - 364 * kDay) / kMillisecond);
    CHECK(year.back()["clock_ms"].number() == reading.wall / kMillisecond);
}

TEST_CASE_FIXTURE(MeasuredSeries, "series: points ahead of a clock that was set back are hidden") {
    for (const Nanos time : {10, 10, 10, -15, 1}) step(time * kMinute);
    CHECK(points(kHour).size() == 3);
}

}  // namespace lumeofs::metad
