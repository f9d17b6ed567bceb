// SPDX-License-Identifier: Apache-2.0
// After a key rotation, nothing keeps using the old generation.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("connections move to a rotated key one at a time, and survive its retirement") {
    Site site(1, 4, 0, true);
    const auto& nodes = site.leading().service().leader()->chunkds.nodes;
    const auto renewed = [&] {
        std::set<std::shared_ptr<RpcPeer>> peers;
        for (const auto& [id, node] : nodes) {
            if (node.peer && node.peer->hello().login.generation == 2) peers.insert(node.peer);
        }
        return peers;
    };
    REQUIRE(site.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(site.order({"POST", "/keys/rotate"}).is_ok());
    for (size_t count = 1; count <= 4; ++count)
        CHECK(site.eventually([&] { return renewed().size() == count; }));
    const auth::Tokens& held = site.servers().chunkd(0).key_file;
    CHECK(auth::TokenKeys(held).own_admin().generation == 2);
    const auto before = renewed();
    REQUIRE(site.order({"POST", "/keys/retire"}).is_ok());
    REQUIRE(site.eventually([&] { return held.size() == 1; }));
    CHECK(std::ranges::all_of(before, &RpcPeer::is_open));
}

TEST_CASE("only a cluster with many connections advises to delay the retirement") {
    CHECK(Site(1, 3, 0, true).order({"POST", "/keys/rotate"}).json["retire_after_ms"].text() ==
          "0");
    Site large(1, 13, 7, true);
    REQUIRE(large.order({"POST", "/keys/rotate"}).is_ok());
    const uint64_t ms = large.get("/keys")["retire_after_ms"].number();
    CHECK(ms > 35'000);
    large.run_for(static_cast<Nanos>(ms + 1) * kMillisecond);
    CHECK(large.get("/keys")["retire_after_ms"].number() == 0);
}

}  // namespace
}  // namespace lumeofs::client_test
