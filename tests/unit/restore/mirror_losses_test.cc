// SPDX-License-Identifier: Apache-2.0
// A secondary site copies lost data again, and does not take over while it lacks any.
#include "common/admin/router.h"
#include "metad/chunks/repair/shard_keeper.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/unit/restore/site_pair.h"

namespace lumeofs::client_test {

TEST_CASE("mirror: a site with more lost chunks than it can examine does not take over") {
    SitePair sites;
    SUBCASE("a chunkd needs several heartbeats") { sites.b.report_lost(0, 1'000'000, 5'000); }
    SUBCASE("the leader looks only at some") {
        for (size_t i = 0; i < Cluster::kChunkds; ++i)
            sites.b.report_lost(i, (i + 1) * 1'000'000, 3'000);
    }
    sites.b.cluster.run_for(2 * kBeat);
    CHECK(sites.b.command("switch").error_text().find("too many lost chunks") != std::string::npos);
}

TEST_CASE("mirror: a lost file is copied again, behind any number of lost chunks without a file") {
    constexpr uint64_t kOthers = 10'000;
    SitePair sites([](MirroredSite& site) { site.raise_chunk_ids(); });
    MirroredSite& b = sites.b;
    const InodeId file = b.user.lookup("file")->ino;
    const ChunkId lost = b.state().chunk_at(file, 0).value().id;
    REQUIRE(lost.value > kOthers);
    b.lose_replicas(lost);
    b.cluster.run_for(10 * kSecond);
    for (size_t i = 0; i < Cluster::kChunkds; ++i) b.report_lost(i, 1, kOthers);
    REQUIRE(b.get("file").code() == Errc::io);
    b.cluster.run_for(5 * kBeat);
    sites.mirror_until([&] { return b.state().chunk_at(file, 0).value().id != lost; });
    CHECK(b.has("file", pattern(1, 50'000)));
}

TEST_CASE(
    "mirror: a file whose shards are lost is copied again, and prevents a switch until then") {
    SitePair sites;
    MirroredSite& b = sites.b;
    const metad::ChunkRow lost = sites.coded_file();
    b.lose_replicas(lost.stripe->id, {0, 1});
    REQUIRE(b.cluster.eventually([&] { return b.reports("CHUNKS_LOST"); }));
    CHECK(b.command("switch").error_text().starts_with("this site has lost data"));
    sites.mirror_until([&] { return b.state().chunk_at(lost.owner, 0).value().id != lost.id; });
    CHECK(b.has("large", *sites.a.get("large")));
}

TEST_CASE("mirror: a switch is refused from the moment that a site lacks data") {
    SitePair sites;
    MirroredSite& b = sites.b;
    const ChunkId chunk = b.state().chunk_at(b.user.lookup("file")->ino, 0).value().id;
    bool is_offline = false;
    SUBCASE("lost") { b.lose_replicas(chunk); }
    SUBCASE("offline") { b.cluster.kill_chunkds(), is_offline = true; }
    size_t asked = 0, refused = 0;
    for (; asked < 150; ++asked) {
        b.cluster.leading().service().leader()->loop.post([&] {
            b.cluster.leading().admin().answer(
                {"POST", "/mirrors/default/switch"}, [&](const ApiAnswer& answer) {
                    refused += answer.error_text().find(" data") != std::string::npos ? 1 : 0;
                });
        });
        b.cluster.run_for(kSecond / 10);
    }
    b.cluster.run_for(10 * kSecond);
    CHECK(refused == asked);
    for (size_t i = 0; is_offline && i < Cluster::kChunkds; ++i) b.cluster.start_chunkd(i);
    sites.mirror_until([&] { return b.command("switch").is_ok(); });
    CHECK(b.has("file", pattern(1, 50'000)));
}

TEST_CASE("mirror: a site with one failure takes over") {
    SitePair sites;
    MirroredSite& b = sites.b;
    Timer doubts(b.cluster.leading().service().leader()->loop);
    SUBCASE("a chunkd is down") { b.cluster.kill_chunkd(0); }
    SUBCASE("a chunkd sends heartbeats but does not answer the leader") {
        b.cluster.network.inspect = [](sim::ProcessId, sim::ProcessId to, const Frame& frame) {
            return sim::Fate{to == Cluster::chunkd_id(0) &&
                             frame.method == static_cast<uint16_t>(Method::admin)};
        };
        sites.mirror_until([&] { return b.reports("does not accept connections"); });
    }
    SUBCASE("a shard stays in doubt") {
        const auto stripe = *sites.coded_file().stripe;
        doubts.repeat(kMillisecond, [&b, stripe] {
            b.cluster.leading().service().leadership()->shards.doubt(stripe.id,
                                                                     NodeId{Cluster::chunkd_id(0)});
        });
    }
    b.cluster.run_for(20 * kSecond);
    CHECK(b.command("switch").error_text() == "");
}

TEST_CASE("mirror: the many shards of a dead chunkd hold up neither a switch nor other reports") {
    SitePair sites;
    MirroredSite& b = sites.b;
    const ChunkId stripe = sites.coded_file().stripe->id;
    b.cluster.kill_chunkd(0);
    const Nanos end = b.cluster.now() + 20 * kSecond;
    sites.mirror_until([&] { return b.cluster.now() >= end; });
    auto& shards = b.cluster.leading().service().leadership()->shards;
    wire::ChunkReportT nothing;  // as for a removed chunkd
    nothing.node = Cluster::chunkd_id(0);
    nothing.end = UINT64_MAX;
    for (uint64_t i = 1; i <= 80'000; ++i)
        shards.doubt(ChunkId{stripe.value + i}, NodeId{nothing.node});
    shards.reported(nothing);
    CHECK(b.command("switch").error_text() == "");
    b.lose_replicas(stripe, {1});
    CHECK(b.cluster.eventually([&] { return shards.lacks(stripe, NodeId{Cluster::chunkd_id(1)}); },
                               20 * kSecond));
}

TEST_CASE("mirror: a switch does not wait for another volume") {
    SitePair sites(nullptr, 5);
    MirroredSite& b = sites.b;
    const size_t first = (b.cluster.leader() + 1) % 5, second = (first + 1) % 5;
    const std::string metads =
        fmt::format("master-{},master-{},master-{}", first + 1, second + 1, b.cluster.leader() + 1);
    b.order({"POST", "/volumes", {{"name", "v"}, {"on", metads}}});
    sites.mirror_until([&] { return b.order({"GET", "/volumes/v"})["settled"].flag(); });
    for (const size_t metad : {first, second}) b.cluster.kill_metad(metad);
    sites.mirror_until([&] { return b.reports("volume v has no leader"); });
    CHECK(b.command("switch").error_text() == "");
}

TEST_CASE("mirror: a refused switch withdraws the one that was under way") {
    SitePair sites;
    MirroredSite& b = sites.b;
    REQUIRE(b.command("switch").is_ok());
    b.report_lost(0, 1'000'000, 5'000);
    b.cluster.run_for(2 * kBeat);
    REQUIRE(!b.command("switch").is_ok());
    CHECK(sites.line.view(b.site)->wish == wire::MirrorWish::none);
}

}  // namespace lumeofs::client_test
