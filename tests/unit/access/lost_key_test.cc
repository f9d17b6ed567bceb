// SPDX-License-Identifier: Apache-2.0
// Servers whose keys no longer fit, and keys that are issued again.
#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a chunkd whose key is refused is not reported as lost") {
    Locked c;
    sim::Process& chunkd = c.servers().chunkd(0);
    const auth::Token good = chunkd.key_file.front();
    const auto restart_with = [&](const std::function<void(auth::Token&)>& change) {
        c.kill_chunkd(0);
        chunkd.key_file = {good};
        change(chunkd.key_file.front());
        c.start_chunkd(0);
        c.run_for(kMinute);
    };
    restart_with([](auth::Token& key) { key.generation = 2; });
    CHECK(c.reports("cannot log in: its key has generation 2, and cluster.key has generation 1"));
    CHECK(!c.reports("node remove"));
    restart_with([](auth::Token& key) { key.secret = auth::Secret::random(); });
    CHECK(c.reports("does not derive from generation 1"));
    CHECK(!c.reports("node remove"));
    c.kill_chunkd(0);
    c.run_for(kMinute);
    CHECK(c.reports("node remove"));
    restart_with([](auth::Token&) {});
    CHECK(!c.reports("NODE_DOWN"));
    REQUIRE(c.order({"DELETE", fmt::format("/tokens/{}", good.id)}).is_ok());
    c.run_for(kMinute);
    CHECK(c.reports("was revoked on"));
    CHECK(!c.reports("node remove"));
}

TEST_CASE("a metad that returns with a retired key admits nobody, and says why") {
    Locked c;
    sim::Process& metad = c.servers().metad(0);
    const auth::Tokens saved = metad.key_file;
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    c.run_for(5 * kSecond);
    REQUIRE(c.order({"POST", "/keys/retire"}).is_ok());
    c.kill_metad(0);
    metad.key_file = saved;
    c.start_metad(0);
    c.run_for(5 * kSecond);
    Intruder retired_host(c, auth::ClusterKeys(saved).token_for(Role::admin, {}, 0));
    const ApiAnswer answer = retired_host.api(c.metads()[0], "GET", "/cluster/status");
    CHECK(answer.error_text().find("lacks key generation 2") != std::string::npos);
}

TEST_CASE("every key but a server's can be reissued") {
    Locked c;
    for (const std::string role : {"client", "admin", "metrics", "chunkd"})
        c.token({{"name", "a-" + role}, {"role", role}});
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    for (const std::string role : {"client", "admin", "metrics"}) {
        const Json answer = c.order({"POST", "/tokens/a-" + role + "/reissue"}).json;
        const auto key = auth::parse_token(auth::without_metads(answer["token"].text()));
        REQUIRE(key.is_ok());
        CHECK(key->generation == 2);
        Intruder holder(c, *key);
        CHECK(holder.api(holder.leader(), "GET", "/cluster/status").is_ok());
    }
    const uint64_t of_chunkd = c.servers().chunkd(0).key_file.front().id;
    CHECK(c.order({"POST", fmt::format("/tokens/{}/reissue", of_chunkd)}).status == 400);
    CHECK(c.order({"POST", "/tokens/a-chunkd/reissue"}).status == 400);
}

}  // namespace
}  // namespace lumeofs::client_test
