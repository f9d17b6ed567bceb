// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/clients.h"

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

TEST_CASE("a client that sends no release is an old one, whose rates are unknown") {
    ClientTraffic traffic;
    traffic.note(wire::RenewT(), kSecond);
    CHECK(traffic_json(traffic, kSecond)["release"].text() == "3cbf8ef or older");
    CHECK(traffic_json(traffic, kSecond)["write_mbps"].is_null());
}

}  // namespace lumeofs::metad
