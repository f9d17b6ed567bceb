// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/shared_disks.h"

#include <doctest/doctest.h>

namespace lumeofs::metad {

TEST_CASE("a file system counts once for all data directories of its host") {
    wire::DiskInfoT disk;
    disk.total_bytes = 900;
    disk.unallocated_bytes = 600;
    disk.free_bytes = 610;
    const wire::DiskInfoT unidentified = disk;
    disk.file_system = 7;
    SharedDisks shared;
    shared.add("10.0.0.1:1", {disk, disk});
    shared.add("10.0.0.1:2", {disk, unidentified, unidentified});
    shared.add("10.0.0.2:1", {disk});
    const NodeSpace first = shared.share_of("10.0.0.1:1", {disk, disk}, {1'800, 1'220});
    CHECK(first.total == 600);
    CHECK(first.free == 420);
    CHECK(shared.share_of("10.0.0.1:2", {disk, unidentified, unidentified}, {2'700, 1'830}).free ==
          1'430);
    CHECK(shared.share_of("10.0.0.2:1", {disk}, {900, 610}).free == 610);
}

}  // namespace lumeofs::metad
