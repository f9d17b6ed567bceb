// SPDX-License-Identifier: Apache-2.0
// A replica that was written off while its disk was missing is deleted when the disk returns.
#include "chunkd/replication/driver.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a written-off replica on a returning disk is deleted, once the others are online") {
    Site site(1, 4);
    const InodeId ino = site.mount()->written("file", pattern(1, 9'000));
    const auto row = [&] { return site.leading().state().chunk_at(ino, 0).value(); };
    const auto index_of = [](NodeId node) { return node.value - Cluster::chunkd_id(0); };
    const ChunkId chunk = row().id;
    const NodeId former = row().members[1];
    sim::Process& process = *site.servers().of(former.value);
    const auto has_replica = [&] { return process.chunkd->store()->has(chunk); };
    site.run_for(5 * kSecond);
    const auto old_disk = process.disk->image();
    const std::string decommission = "/nodes/" + former.to_string() + "/decommission";
    REQUIRE(site.order({"POST", decommission}).is_ok());
    site.run_for(2 * kMinute);
    REQUIRE(!has_replica());
    REQUIRE(site.order({"DELETE", decommission}).is_ok());

    const std::vector<NodeId> members = row().members;
    for (const NodeId node : members) site.kill_chunkd(index_of(node));
    site.kill_chunkd(index_of(former));
    process.disk->restore(*old_disk);
    site.start_chunkd(index_of(former));
    site.run_for(2 * kMinute);
    CHECK(has_replica());

    for (const NodeId node : members) site.start_chunkd(index_of(node));
    site.run_for(kMinute);
    CHECK(has_replica());
    site.run_for(2 * kMinute);
    CHECK(!has_replica());
    CHECK(std::ranges::is_permutation(row().members, members));
    const auto reader = site.mount();
    CHECK(*reader->read(reader->open(ino, 0)->handle, 0, 9'000) == pattern(1, 9'000));
}

}  // namespace
}  // namespace lumeofs::client_test
