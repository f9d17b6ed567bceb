// SPDX-License-Identifier: Apache-2.0
// Data that was written under cluster format 1, before and after the upgrade.
#include "tests/support/world/simulated_release.h"
#include "tests/unit/sharing/fixture.h"

// Replaces common/base/own_release.cc.
const lumeofs::Release& lumeofs::own_release() { return sim::simulated_release(); }

namespace lumeofs::client_test {
namespace {

struct Format1 : sim::OldRelease {
    Format1() : OldRelease(1) {}
};

struct OldImage : Format1, Image {
    using Image::Image;

    void upgrade() {
        REQUIRE(!row().family);
        sim::install_current_release(cluster.servers());
        cluster.run_for(3 * kSecond);
    }
    // On the running nodes.
    uint64_t stored() {
        cluster.run_for(10 * kSecond);
        uint64_t sum = 0;
        for (size_t i = 0; i < cluster.servers().chunkds(); ++i) {
            const sim::Process& node = cluster.servers().chunkd(i);
            if (node.loop != nullptr) sum += node.chunkd->store()->space().used_bytes;
        }
        return sum;
    }
};

TEST_CASE("format 1: snapshot versions stay shared through repair, moves and coding") {
    OldImage f(9);
    f.add_disks();
    f.add_versions(10);
    f.upgrade();
    f.add_versions(2);
    const uint64_t before = f.stored();
    const std::vector<NodeId> old = f.row().members;
    SUBCASE("repair and moves") {
        f.kill(old[0]);
        f.await_without(old[0]);
        CHECK(f.stored() <= before * 12 / 10);
        f.order("POST", old[1], "/decommission");
        f.await_without(old[1]);
        f.kill(old[1]);
        CHECK(f.stored() <= before * 12 / 10);
    }
    SUBCASE("coding") {
        f.encode("ec:4+2");
        CHECK(f.stored() < before);
    }
    f.check();
}

TEST_CASE("format 1: clones stay shared through repair, and coding does not expand them") {
    OldImage f(4, 3 * kImageSize);
    for (uint8_t i = 0; i < 4; ++i) f.clone(std::to_string(i), {i});
    f.upgrade();
    const uint64_t before = f.stored();
    const NodeId dead = f.row().members[1], target = f.spare();
    f.kill(dead);
    f.await_without(dead);
    CHECK(f.stored() <= before * 11 / 10);
    f.set_policy("ec:2+1,cold=0");
    CHECK(f.stored() <= before * 11 / 10);
    // The repaired replicas alone, from their log.
    f.cluster.kill_chunkds();
    f.start(target);
    f.cluster.run_for(kSecond);
    for (const metad::ChunkRow& row : f.state().chunks({}, 9)) {
        const auto blocks = f.store(target).read(row.id, 2 * kImageSize, kImageSize);
        REQUIRE(blocks.is_ok());
        CHECK(as_text(blocks->data.view()).compare(as_text(View(f.bytes).last(kImageSize))) == 0);
    }
}

}  // namespace
}  // namespace lumeofs::client_test
