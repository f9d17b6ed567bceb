// SPDX-License-Identifier: Apache-2.0
// Data that was written under cluster format 1, before and after the upgrade.
#include "common/base/release.h"
#include "tests/unit/client/namer.h"
#include "tests/unit/sharing/fixture.h"

namespace lumeofs {
namespace {

Release& simulated_release() {
    static Release release{"simulated", kOldestFormat, kNewestFormat};
    return release;
}

}  // namespace

// Replaces common/base/own_release.cc.
const Release& own_release() { return simulated_release(); }

}  // namespace lumeofs

namespace lumeofs::client_test {
namespace {

struct Format1 {
    Format1() { simulated_release().newest_format = 1; }
    ~Format1() { simulated_release().newest_format = kNewestFormat; }
};

struct OldImage : Format1, Image {
    using Image::Image;

    void upgrade() {
        REQUIRE(!row().family);
        simulated_release().newest_format = kNewestFormat;
        REQUIRE(cluster.admin({"POST", "/upgrade/finish"}).json["format"].number() ==
                kNewestFormat);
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

TEST_CASE("no chunk is displaced or listed while the cluster can return to format 2") {
    const Format1 restores_release;
    simulated_release().newest_format = 2;
    Cluster c({.metads = 1, .chunkds = 3, .clients = 0, .alike = true, .with_flash = 3}, 2);
    c.run_for(3 * kSecond);
    const auto& server = c.servers().chunkd(0);
    store::ChunkStore& chunks = *server.chunkd->store();
    store::WriteRecord create;
    create.kind = store::RecordKind::create;
    create.chunk = ChunkId{1'000'000};
    create.name.epoch = Epoch{1};
    create.storage_class = kSsd;
    REQUIRE(chunks.write(create, {}, {}, nullptr).is_ok());
    server.disk->model("/flash").capacity = 1;
    const auto grow = [&] {
        c.run_for(3 * kSecond);
        const Task prepare = [&] {
            chunks.prepare({create.chunk, 0, kChunkSize, store::Access::Use::write}, prepare);
        };
        prepare();
        c.run_for(5 * kSecond);
    };
    const auto has_list = [&] {
        return std::ranges::any_of(server.disk->files(),
                                   [](const auto& path) { return path.ends_with("/displaced"); });
    };
    grow();
    CHECK(chunks.class_of(create.chunk) == kSsd);
    CHECK(!has_list());
    simulated_release().newest_format = kNewestFormat;
    REQUIRE(c.admin({"POST", "/upgrade/finish"}).is_ok());
    grow();
    CHECK(chunks.class_of(create.chunk) == kHdd);
    CHECK(has_list());
}

TEST_CASE_FIXTURE(Format1, "format 2 stores neither the pending mark nor a change count") {
    simulated_release().newest_format = 2;
    Cluster cluster;
    Namer mount(cluster, 1, default_mount());
    const InodeId dir = mount.mkdir(kRootInode, "d")->ino;
    const Opened file = *mount.create_in(dir, "f");
    REQUIRE(mount.logged() > 0);
    REQUIRE(mount.sync(dir).is_ok());
    CHECK(cluster.committed(file.attr.ino).flags == 0);
    REQUIRE(mount.write(file.handle, 0, pattern(1, 100)).is_ok());
    REQUIRE(mount.fsync(file.handle).is_ok());
    CHECK(cluster.committed(file.attr.ino).data_version == 0);
}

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

TEST_CASE("format 1: no hole is punched before the upgrade") {
    OldImage f(3);
    const Opened file = *f.client.open(f.ino);
    REQUIRE(f.client.punch(file.handle, 0, 0, kChunkSize).is_ok());
    REQUIRE(f.client.fsync(file.handle).is_ok());
    const sim::SimDisk& disk = *f.cluster.servers().chunkd(0).disk;
    const uint64_t before = disk.used_bytes();
    REQUIRE(f.client.truncate(f.ino, kImageSize).is_ok());
    f.cluster.run_for(80 * kSecond);
    CHECK(disk.used_bytes() >= before);
    f.upgrade();
    CHECK(f.cluster.eventually([&] { return disk.used_bytes() < before - kChunkSize / 2; }));
}

}  // namespace
}  // namespace lumeofs::client_test
