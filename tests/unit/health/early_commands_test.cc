// SPDX-License-Identifier: Apache-2.0
// A command that comes a moment too early waits, for a limited time.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

using Pending = std::shared_ptr<std::optional<ApiAnswer>>;

Pending begin_order(Site& site, const ApiRequest& request) {
    auto answer = std::make_shared<std::optional<ApiAnswer>>();
    site.servers().metad(site.leader()).loop->post([=, &server = site.leading()] {
        server.admin().answer(request, [answer](const ApiAnswer& given) { *answer = given; });
    });
    return answer;
}

size_t audited(Site& site, const std::string& path) {
    site.run_for(kSecond);
    return static_cast<size_t>(std::ranges::count_if(
        site.get("/audit")["items"].items(),
        [&](const Json& one) { return one["order"].text().find(path) != std::string::npos; }));
}

TEST_CASE("early commands: they wait for a metad that is starting, but not for ever") {
    Site site(3, 3, 0, true);
    const size_t late = (site.leader() + 1) % 3;
    const std::string name = metad_name(NodeId{late + 1});
    ApiRequest request;
    SUBCASE("transfer") { request = {"POST", "/raft/transfer-leadership", {{"to", name}}}; }
    SUBCASE("admission") { request = {"POST", "/raft/members", {{"id", name}}}; }
    SUBCASE("rotation") { request = {"POST", "/keys/rotate"}; }
    SUBCASE("volume") {
        request = {"POST", "/volumes", {{"name", "v"}, {"on", "master-1,master-2,master-3"}}};
    }
    site.kill_metad(late);
    site.run_for(3 * kSecond);

    const Nanos began = site.world.now();
    const ApiAnswer refusal = site.order(request);
    CHECK(site.world.now() - began < request.patience());
    CHECK(refusal.status == 409);
    CHECK(refusal.json.keys() == std::vector<std::string>{"error"});
    CHECK(audited(site, request.path) == 1);

    const Pending answer = begin_order(site, request);
    site.run_for(4 * kSecond);
    REQUIRE(!answer->has_value());
    site.start_metad(late);
    REQUIRE(site.run_until([&] { return answer->has_value(); }));
    CHECK((*answer)->error_text() == "");
    // Each of the two commands has used one generation.
    if (request.path == "/keys/rotate") CHECK((*answer)->json["current"].number() == 3);
}

TEST_CASE("early commands: a transfer that can never succeed is refused at once") {
    Site site(1, 3);
    const Nanos began = site.world.now();
    CHECK(!site.order({"POST", "/raft/transfer-leadership"}).is_ok());
    CHECK(site.order({"POST", "/raft/transfer-leadership", {{"to", "master-9"}}}).status == 409);
    CHECK(site.world.now() - began < kSecond);
}

}  // namespace
}  // namespace lumeofs::client_test
