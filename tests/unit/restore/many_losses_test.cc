// SPDX-License-Identifier: Apache-2.0
// A primary has more lost chunks than one heartbeat names.
#include "tests/unit/restore/restored_cluster.h"

namespace lumeofs::client_test {

TEST_CASE("a lost chunk returns with a former member, behind any number of other lost chunks") {
    uint64_t others = 0;
    SUBCASE("none") {}
    SUBCASE("three heartbeats") { others = 10'000; }
    SUBCASE("a cycle of over a minute") { others = 300'000; }
    RestoredCluster site(1, 4);
    site.raise_chunk_ids();
    const InodeId file = site.put("file", pattern(1, 50'000));
    const auto row = [&] { return site.state().chunk_at(file, 0).value(); };
    REQUIRE(row().id.value > others);
    const NodeId former = row().members.back();
    const size_t away = former.value - Cluster::chunkd_id(0);
    site.cluster.kill_chunkd(away);
    REQUIRE(
        site.soon([&] { return row().members.size() == 3 && row().absent == std::vector{former}; },
                  30 * kMinute));

    std::vector<size_t> members = {0, 1, 2, 3};
    std::erase(members, away);
    site.lose_replicas(row().id, members);
    site.cluster.run_for(10 * kSecond);
    site.report_lost(row().members[0].value - Cluster::chunkd_id(0), 1, others);
    site.restart_metad();  // it forgets which chunks were named
    site.cluster.run_for(5 * kSecond);
    REQUIRE(site.reports("CHUNKS_LOST"));
    site.cluster.start_chunkd(away);
    const auto is_member = [&] { return std::ranges::count(row().members, former) != 0; };
    REQUIRE(site.soon(is_member, 30 * kMinute));
    Namer reader(site.cluster, 9);
    CHECK(*reader.read(reader.open(file, 0)->handle, 0, 50'000) == pattern(1, 50'000));
}

}  // namespace lumeofs::client_test
