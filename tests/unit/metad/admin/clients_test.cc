// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/clients.h"

#include <doctest/doctest.h>

namespace lumeofs::metad {

TEST_CASE("a client's rates come from the growth of its totals under this leader") {
    ClientTraffic traffic;
    CHECK(traffic_json(traffic, 0)["release"].is_null());
    wire::RenewT renewal;
    renewal.release = "9.9";
    renewal.bytes_written = 1'000'000'000;
    traffic.note(renewal, 100 * kSecond);
    CHECK(traffic_json(traffic, 100 * kSecond)["write_mbps"].real() == 0);
    renewal.bytes_written += 19'000'000;
    renewal.operations = 40;
    traffic.note(renewal, 101 * kSecond);
    const Json seen = traffic_json(traffic, 102 * kSecond);
    CHECK(seen["release"].text() == "9.9");
    CHECK(seen["write_mbps"].real() == 19);
    CHECK(seen["read_mbps"].real() == 0);
    CHECK(seen["file_ops_per_s"].number() == 40);
    CHECK(seen["bytes_written"].number() == 1'019'000'000);
    CHECK(traffic_json(traffic, 120 * kSecond)["write_mbps"].real() == 0);
}

TEST_CASE("a steady client shows its true rate at any moment, also after a gap in its reports") {
    constexpr Nanos kStart = 100 * kSecond + 900 * kMillisecond;
    ClientTraffic traffic;
    wire::RenewT renewal;
    renewal.release = "9.9";
    const auto rate_after = [&](Nanos seconds, uint64_t megabytes) {
        renewal.bytes_read = megabytes * 1'000'000;
        traffic.note(renewal, kStart + seconds * kSecond);
        return traffic_json(traffic, kStart + seconds * kSecond + kSecond / 5)["read_mbps"].real();
    };
    CHECK(rate_after(0, 0) == 0);
    for (const uint32_t seconds : {1u, 2u, 3u, 60u, 61u})
        CHECK(rate_after(seconds, uint64_t{seconds} * 50) == 50);
    CHECK(rate_after(62, 7) == 0);  // the total has started again
    CHECK(rate_after(63, 27) == 20);
    for (Nanos seconds = 64; seconds < 74; ++seconds) rate_after(seconds, 27);
    CHECK(rate_after(74, 27) == 0);
    CHECK(rate_after(75, 57) == 30);
}

TEST_CASE("the release and the rates of a client are unknown until it has reported") {
    const ClientTraffic traffic;
    CHECK(traffic_json(traffic, kSecond)["release"].is_null());
    CHECK(traffic_json(traffic, kSecond)["write_mbps"].is_null());
}

}  // namespace lumeofs::metad
