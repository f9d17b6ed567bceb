// SPDX-License-Identifier: Apache-2.0
// Replicas and shards go to different hosts and zones, also those that exist already.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

// Each chunkd gets an address of its own.
void restart_on_kernel(Site& site, size_t i, const std::string& boot_id) {
    site.restart_chunkd(i, [=](chunkd::ChunkdConfig& config) {
        config.address = "127.0.1." + std::to_string(i + 1);
        config.boot_id = boot_id;
    });
}

TEST_CASE("host identity: it outlasts a reboot and a leader, and follows a moved chunkd (I41)") {
    Site site(3, 4);
    const auto hosts = [&] {
        site.run_for(15 * kSecond);
        std::string last_digits;
        for (size_t i = 0; i < 4; ++i) {
            const Json node = site.get("/nodes/" + chunkd_name(NodeId{Site::chunkd_id(i)}));
            last_digits += node["placement_host"].text().substr(8);
        }
        return last_digits;
    };
    for (size_t i = 0; i < 4; ++i) restart_on_kernel(site, i, i < 3 ? "a" : "b");
    CHECK(hosts() == "1114");
    CHECK(site.reports("3 replicas share 2 hosts"));

    const uint64_t digest = site.leading().state().crowding().digest;
    for (size_t i = 0; i < 3; ++i) site.kill_chunkd(i);
    for (size_t i = 0; i < 3; ++i) {
        restart_on_kernel(site, i, "a, rebooted");
        if (i == 1) site.change_leader();
        CHECK(hosts() == "1114");
        CHECK(site.leading().state().crowding().digest == digest);
    }

    restart_on_kernel(site, 2, "c");
    CHECK(hosts() == "1134");
    CHECK(!site.reports("ZONE_SHORT"));
}

TEST_CASE("chunks are spread over three hosts or zones") {
    Site site(1, 6);
    const auto mount = site.mount();
    bool by_zone = false, by_kernel = false, is_coded = false;
    SUBCASE("replicas over hosts") {}
    SUBCASE("replicas over zones") { by_zone = true; }
    SUBCASE("replicas over hosts with several addresses") { by_kernel = true; }
    SUBCASE("shards over hosts") {
        SUBCASE("with one address") {}
        SUBCASE("with several addresses") { by_kernel = true; }
        is_coded = true;
        REQUIRE(mount
                    ->status([&](const StatusDone& done) {
                        mount->vfs->setxattr(
                            {}, kRootInode, "lumeofs.policy", as_view("ec:2+1,cold=0"), 0, done);
                    })
                    .is_ok());
    }
    std::vector<InodeId> files(12);
    for (size_t i = 0; i < files.size(); ++i)
        files[i] = mount->written(std::to_string(i), pattern(i, 8192));
    const auto row = [&](InodeId ino) { return site.leading().state().chunk_at(ino, 0).value(); };
    const auto is_spread = [&](InodeId ino) {
        const metad::ChunkRow chunk = row(ino);
        REQUIRE(chunk.holders().size() >= 3);
        std::set<uint64_t> domains;
        for (const NodeId node : chunk.holders()) domains.insert(node.value % 3);
        return chunk.holders().size() == 3 && domains.size() == 3;
    };
    for (const InodeId ino : files)
        REQUIRE(site.eventually([&] { return row(ino).is_coded() == is_coded; }));
    REQUIRE(!std::ranges::all_of(files, is_spread));
    CHECK(!site.reports("ZONE_SHORT"));

    for (size_t i = 0; i < 6; ++i) {
        if (by_kernel) {
            restart_on_kernel(site, i, std::to_string(i % 3));
            continue;
        }
        site.restart_chunkd(i, [=](chunkd::ChunkdConfig& config) {
            (by_zone ? config.zone : config.address) = "127.0.1." + std::to_string(i % 3 + 1);
        });
    }
    CHECK(site.eventually([&] { return site.reports("in one zone or host"); }));
    CHECK(site.eventually([&] { return std::ranges::all_of(files, is_spread); }));
    CHECK(site.eventually([&] { return !site.reports("ZONE_SHORT"); }));
    const auto reader = site.mount();
    for (size_t i = 0; i < files.size(); ++i) {
        CHECK(*reader->read(reader->open(files[i], 0)->handle, 0, 8192) == pattern(i, 8192));
        CHECK(is_spread(reader->written("new" + std::to_string(i), Bytes(8192))));
    }
}

TEST_CASE("a snapshot's chunk follows the live version, and otherwise moves only on request") {
    Site site(1, 4);
    const auto mount = site.mount();
    const InodeId ino = mount->written("file", Bytes(8192));
    const metad::ChunkRow old = site.leading().state().chunk_at(ino, 0).value();
    REQUIRE(site.order({"POST", "/snapshots", {{"path", "/"}, {"name", "s"}}}).error_text() == "");
    const HandleId file = mount->open(ino)->handle;
    bool is_live = true;
    SUBCASE("overwritten") { REQUIRE(mount->write(file, 0, Bytes(10, 1)).is_ok()); }
    SUBCASE("truncated") {
        is_live = false;
        REQUIRE(mount->truncate(ino, 0, file).is_ok());
    }
    REQUIRE(mount->fsync(file).is_ok());
    for (size_t i = 0; i < 4; ++i) {
        const uint64_t id = Site::chunkd_id(i),
                       host = id == old.members[0].value ? old.members[1].value : id;
        site.restart_chunkd(i, [=](chunkd::ChunkdConfig& config) {
            config.address = "127.0.1." + std::to_string(host);
        });
    }
    const auto members = [&] { return site.leading().state().chunk(old.id).value().members; };
    const auto has_moved = [&] {
        return members().size() == 3 && !std::ranges::is_permutation(members(), old.members);
    };
    CHECK(site.eventually(has_moved) == is_live);
    if (!is_live) {
        CHECK(site.reports("1 chunk with too many"));
        REQUIRE(site.order({"POST", "/rebalance/start"}).is_ok());
        CHECK(site.eventually(has_moved));
    }
    CHECK(site.eventually([&] { return !site.reports("ZONE_SHORT"); }));
}

TEST_CASE("more shards in one zone than parity shards are reported, though no move helps") {
    Site site(1, 5);
    const auto mount = site.mount();
    bool is_exposed = false;
    SUBCASE("two shards in a zone, and two parity shards") {}
    SUBCASE("two shards in a zone, and one parity shard") { is_exposed = true; }
    const std::string policy = is_exposed ? "ec:4+1,cold=0" : "ec:3+2,cold=0";
    REQUIRE(mount
                ->status([&](const StatusDone& done) {
                    mount->vfs->setxattr(
                        {}, kRootInode, "lumeofs.policy", as_view(policy), 0, done);
                })
                .is_ok());
    const InodeId ino = mount->written("file", pattern(1, 40'000));
    REQUIRE(site.eventually([&] { return site.leading().state().chunk_at(ino, 0)->is_coded(); }));
    for (size_t i = 0; i < 5; ++i) {
        site.restart_chunkd(
            i, [=](chunkd::ChunkdConfig& config) { config.zone = std::to_string(i % 3); });
    }
    site.run_for(20 * kSecond);
    CHECK(site.reports("1 erasure-coded chunk would not survive the loss of one zone") ==
          is_exposed);
}

TEST_CASE("two hosts for three replicas are reported") {
    Site site(1, 3);
    site.restart_chunkd(0, [](chunkd::ChunkdConfig& config) { config.address = "127.0.1.1"; });
    CHECK(site.eventually([&] { return site.reports("3 replicas share 2 hosts"); }));
}

}  // namespace
}  // namespace lumeofs::client_test
