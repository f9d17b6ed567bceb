// SPDX-License-Identifier: Apache-2.0
#include "http/open_routes.h"

#include <doctest/doctest.h>

namespace lumeofs::http {

TEST_CASE("a route or an argument that is not listed is closed") {
    CHECK(is_open_to_local_users({"GET", "/raft/status"}));
    CHECK(is_open_to_local_users({"GET", "/cluster/health", {{"strict", true}}}));
    CHECK(!is_open_to_local_users({"GET", "/a-new-route"}));
    CHECK(!is_open_to_local_users({"GET", "/stats/slow-requests"}));
    CHECK(!is_open_to_local_users({"POST", "/health"}));
    CHECK(!is_open_to_local_users({"GET", "/raft/status", {{"volume", "guess"}}}));
}

TEST_CASE("a field or a label that is not listed is left out") {
    const auto part = [](const char* path, const char* answer) {
        return open_part({"GET", path}, Json::parse(answer)).compact();
    };
    CHECK(part("/cluster/health", R"({"health":"x","problems":[{"code":"A","new":"/a"}]})") ==
          R"({"health":"x","problems":[{"code":"A"}]})");
    CHECK(part("/nodes", R"({"items":[{"id":"n","stop_reason":"/a"}],"next":null})") ==
          R"({"items":[{"id":"n"}],"next":null})");
    CHECK(
        part("/metrics", R"({"items":[{"labels":{"op":"x"}},{"labels":{"op":"x","new":"/a"}}]})") ==
        R"({"items":[{"labels":{"op":"x"}}]})");
    CHECK(part("/nodes", R"({"error":{"code":"no_leader"}})") ==
          R"({"error":{"code":"no_leader"}})");
}

}  // namespace lumeofs::http
