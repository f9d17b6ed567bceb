// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/identity.h"

#include <doctest/doctest.h>

#include "tests/support/world/sim_disk.h"

namespace lumeofs::consensus {
namespace {

TEST_CASE("an identity comes back, and any changed byte is seen") {
    sim::SimDisk disk;
    CHECK(load_identity(disk, "/id").code() == Errc::noent);
    Identity identity;
    identity.cluster = {0x0123456789abcdef, 7};
    identity.node = NodeId{3};
    identity.node_uuid = {8, 9};
    identity.log_id = 10;
    identity.known = {11, 12};
    identity.ready = true;
    REQUIRE(save_identity(disk, "/id", identity).is_ok());
    Result<Identity> got = load_identity(disk, "/id");
    REQUIRE(got.is_ok());
    CHECK(got->cluster == identity.cluster);
    CHECK(got->node == identity.node);
    CHECK(got->node_uuid == identity.node_uuid);
    CHECK(got->log_id == 10);
    CHECK(got->known == identity.known);
    CHECK(got->ready);
    const size_t size = disk.content("/id").size();
    for (size_t i = 0; i < size; ++i) {
        disk.flip_bit("/id", i, 1);
        CHECK(load_identity(disk, "/id").code() == Errc::corrupt);
        disk.flip_bit("/id", i, 1);
    }
}

TEST_CASE("a foreign directory says what was expected and found") {
    Identity found;
    found.node = NodeId{3};
    CHECK(check_identity(found, "/data", NodeId{3}).is_ok());
    const Status node = check_identity(found, "/data", NodeId{4});
    CHECK(node.code() == Errc::config);
    CHECK(node.text().find("expected node_id 4, found 3") != std::string_view::npos);
}

}  // namespace
}  // namespace lumeofs::consensus
