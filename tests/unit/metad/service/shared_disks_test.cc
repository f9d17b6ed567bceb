// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/shared_disks.h"

#include <doctest/doctest.h>

#include "metad/chunks/state/cluster_space.h"
#include "metad/namespace/records/cluster.h"
#include "metad/service/boot_reports.h"
#include "tests/unit/metad/service/leader_fixture.h"

namespace lumeofs::metad {

TEST_CASE("a file system counts once for all data directories of its host") {
    wire::DiskInfoT disk;
    disk.total_bytes = 900;
    disk.unallocated_bytes = 600;
    disk.free_bytes = 610;
    const wire::DiskInfoT unidentified = disk;
    disk.file_system = 7;
    SharedDisks shared;
    shared.add("10.0.0.1", {disk, disk});
    shared.add("10.0.0.1", {disk, unidentified, unidentified});
    shared.add("10.0.0.2", {disk});
    const NodeSpace first = shared.share_of("10.0.0.1", {disk, disk}, {1'800, 1'220});
    CHECK(first.total == 600);
    CHECK(first.free == 420);
    CHECK(shared.share_of("10.0.0.1", {disk, unidentified, unidentified}, {2'700, 1'830}).free ==
          1'430);
    CHECK(shared.share_of("10.0.0.2", {disk}, {900, 610}).free == 610);
}

TEST_CASE_FIXTURE(LeaderFixture, "host identity: df counts a shared disk once") {
    BootReports reports(*leader);
    wire::ApplyNodeT op;
    for (const uint64_t id : fs.nodes) {
        op.node = id;
        op.address = "10.0.0." + std::to_string(id) + ":1";
        REQUIRE(fs.command(op).errc == 0);
        LiveNode& node = leader->chunkds.nodes.at(NodeId{id});
        wire::DiskInfoT& disk = node.disks.emplace_back();
        disk.file_system = 7;
        disk.total_bytes = disk.unallocated_bytes = node.total_bytes;
    }
    const auto free_bytes = [&] {
        run();
        Policy policy;
        policy.replicas = 3;
        return cluster_space(leader->chunkds, policy, false).free;
    };
    const uint64_t whole = uint64_t{1} << 40, proposed = consensus.proposed;
    CHECK(free_bytes() == whole);
    for (const uint64_t id : fs.nodes) reports.hear(NodeId{id}, "boot");
    CHECK(free_bytes() == whole / 3);

    op.boot_id.assign(kBootIdBytesMax + 1, 'x');
    CHECK_ERRC(fs.command(op), toobig);
    reports.hear(NodeId{11}, op.boot_id);
    reports.hear(NodeId{12}, "boot");
    CHECK(consensus.proposed == proposed + 3);

    op.boot_id.clear();
    op.new_incarnation = true;
    REQUIRE(fs.command(op).errc == 0);
    CHECK(free_bytes() == whole / 2);
}

}  // namespace lumeofs::metad
