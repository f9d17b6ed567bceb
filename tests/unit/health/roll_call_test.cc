// SPDX-License-Identifier: Apache-2.0
// The first status after a failure shows it.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("roll call: a metad that has just died is not online") {
    Site site(3, 3);
    const Nanos asked = site.now();
    const Json before = site.status();
    CHECK(site.now() - asked < kRaftTick);
    site.kill_metad(before["raft"]["leader_id"].text() == "master-1" ? 1 : 0);
    const Json after = site.status();
    CHECK(after["metads"]["online"].number() == 2);
    CHECK(after["tolerates"]["metads"].number() == 0);
    CHECK(after["health"].text() == "degraded");
}

TEST_CASE("roll call: a chunkd that has just died is not online, until it returns") {
    Site site(3, 3);
    site.kill_chunkd(0);
    const Json after = site.status();
    CHECK(after["chunkds"]["online"].number() == 2);
    CHECK(after["tolerates"]["chunkds"].number() == 1);
    CHECK(site.reports("NODE_DOWN"));
    CHECK(site.get("/nodes")["items"].items()[3]["state"].text() == "suspect");
    site.run_for(2 * kNodeLease);
    CHECK(site.reports("no stored data is affected, but new data cannot get 3 replicas"));
    site.start_chunkd(0);
    CHECK(site.eventually([&] { return site.status()["health"].text() == "healthy"; }));
}

TEST_CASE("roll call: a silent chunkd delays only the first status") {
    Site site(1, 3);
    site.network.block(site.servers().chunkd(0).id, 1);
    for (const Nanos patience : {kElectionTimeoutMax + 4 * kRaftTick, kRaftTick}) {
        const Nanos asked = site.now();
        CHECK(site.status()["chunkds"]["online"].number() == 2);
        CHECK(site.now() - asked < patience);
    }
}

}  // namespace
}  // namespace lumeofs::client_test
