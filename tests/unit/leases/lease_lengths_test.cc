// SPDX-License-Identifier: Apache-2.0
// Leases while `config set` changes election_timeout, which their lengths follow.
#include <cstdlib>

#include "metad/server.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct SlowElections {
    SlowElections() {
        set_timeout("6s");
        restart_metads();
        cluster.run_for(5 * kSecond);
        REQUIRE(setting("node_lease_ms") == 14'000);
    }
    void set_timeout(const char* value) {
        REQUIRE(cluster.admin({"PUT", kRoute, {{"value", value}}}).is_ok());
        cluster.run_for(kSecond);
    }
    void restart_metads() {
        cluster.kill_metads();
        for (size_t i = 0; i < cluster.metads().size(); ++i) cluster.start_metad(i);
        cluster.leader();
    }
    uint64_t setting(const char* key) {
        return cluster.admin({"GET", "/cluster/config"}).json[key]["value"].number();
    }

    static constexpr const char* kRoute = "/cluster/config/election_timeout";
    Cluster cluster{1, 3};
};

TEST_CASE_FIXTURE(SlowElections, "lease lengths: a client's long lease outlasts a lower timeout") {
    Namer reader(cluster, 1), writer(cluster, 2);
    const InodeId file = *writer.file(kRootInode, "file", 100);
    REQUIRE(writer.sync_all().is_ok());
    REQUIRE(reader.getattr(file).is_ok());
    set_timeout("1s");
    reader.cut_off();
    restart_metads();
    SUBCASE("under the next leader") {}
    SUBCASE("and the one after it") { cluster.change_leader(); }
    REQUIRE(writer.truncate(file, 0).is_ok());
    REQUIRE(writer.sync_all().is_ok());
    CHECK_FALSE(reader.vfs->status().lease_valid);

    cluster.run_for(20 * kSecond);
    CHECK(setting("client_lease_ms") == 5'000);
    cluster.change_leader();
    CHECK(setting("node_lease_ms") == 4'000);
}

TEST_CASE_FIXTURE(SlowElections, "lease lengths: a chunkd's long lease outlasts a lower timeout") {
    set_timeout("1s");
    const sim::Process& chunkd = cluster.servers().chunkd(0);
    for (size_t i = 0; i < cluster.metads().size(); ++i)
        cluster.network.block(chunkd.id, cluster.servers().metad(i).id);
    restart_metads();
    const Nanos elected = cluster.now();
    const metad::NodeRegistry& nodes = cluster.leading().service().leader()->chunkds.nodes;
    REQUIRE(cluster.run_until([&] { return !chunkd.chunkd->serving(); }));
    REQUIRE(cluster.now() - elected > kNodeLease);
    CHECK(nodes.may_serve(NodeId{Cluster::chunkd_id(0)}));
}

TEST_CASE("settings: unsetting the last one survives a crash of all metads") {
    Cluster cluster(1, 3);
    const std::string route = "/cluster/config/heartbeat_interval";
    REQUIRE(cluster.admin({"PUT", route, {{"value", "100ms"}}}).is_ok());
    cluster.run_for(kSecond);
    REQUIRE(cluster.admin({"DELETE", route}).is_ok());
    cluster.run_for(kSecond);
    cluster.kill_metads();
    for (size_t i = 0; i < cluster.metads().size(); ++i) cluster.start_metad(i);
    const Json config = cluster.admin({"GET", "/cluster/config"}).json;
    CHECK(config["heartbeat_interval"]["value"].number() == 150);
}

}  // namespace
}  // namespace lumeofs::client_test
