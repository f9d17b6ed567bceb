// SPDX-License-Identifier: Apache-2.0
// I42: the replica of a former member is kept while it may be the last one, and no longer.
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/unit/restore/restored_cluster.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

void drop_requests(Cluster& cluster, const std::set<wire::NodeOp>& kinds) {
    cluster.network.inspect = [kinds](sim::ProcessId, sim::ProcessId, const Frame& frame) {
        return sim::Fate{
            frame.kind == FrameKind::request &&
            frame.method == static_cast<uint16_t>(Method::node) &&
            kinds.contains(flatbuffers::GetRoot<wire::NodeRequest>(frame.body.data())->op_type())};
    };
}

// One chunk, whose dead member has been replaced.
struct FormerMember : RestoredCluster {
    static constexpr uint64_t kSize = 50'000;

    explicit FormerMember(uint64_t seed = 1) : RestoredCluster(seed, 4) {
        raise_chunk_ids();
        file = put("file", pattern(1, kSize));
        former = row().members.back();
        cluster.kill_chunkd(index_of(former));
        REQUIRE(cluster.eventually([&] { return row().members.size() == 3 && is_remembered(); },
                                   30 * kMinute));
    }

    static size_t index_of(NodeId node) { return node.value - Cluster::chunkd_id(0); }
    metad::ChunkRow row() { return state().chunk_at(file, 0).value(); }
    bool is_remembered() { return std::ranges::count(row().absent, former) != 0; }

    void lose_at_members() {
        std::vector<size_t> members = {0, 1, 2, 3};
        std::erase(members, index_of(former));
        lose_replicas(row().id, members);
    }
    // As if the members had millions of replicas to report first.
    void delay_reports() {
        drop_requests(cluster, {wire::NodeOp::ChunkReport, wire::NodeOp::ChunkDigest});
    }
    void add_shrink_mark() {
        REQUIRE(user.truncate(file, 2 * kSize).is_ok());
        REQUIRE(user.truncate(file, kSize + ++marks).is_ok());
    }
    void remove_former() {
        REQUIRE(cluster.eventually([this] {
            return cluster
                .admin({"DELETE", "/nodes/" + former.to_string(), {{"lost", true}, {"chunks", 1}}})
                .is_ok();
        }));
    }
    void check_data_returns() {
        cluster.start_chunkd(index_of(former));
        REQUIRE(cluster.eventually([&] { return std::ranges::count(row().members, former) != 0; },
                                   30 * kMinute));
        Namer reader(cluster, 9);
        CHECK(*reader.read(reader.open(file, 0)->handle, 0, kSize) == pattern(1, kSize));
    }

    InodeId file;
    NodeId former;
    uint64_t marks = 0;
};

}  // namespace

TEST_CASE("last replica: it returns behind any number of other lost chunks") {
    uint64_t others = 0;
    SUBCASE("none") {}
    SUBCASE("three heartbeats") { others = 10'000; }
    SUBCASE("a cycle of over a minute") { others = 300'000; }
    FormerMember site;
    REQUIRE(site.row().id.value > others);
    site.lose_at_members();
    site.cluster.run_for(10 * kSecond);
    site.report_lost(FormerMember::index_of(site.row().members[0]), 1, others);
    site.restart_metad();  // it forgets which chunks were named
    site.cluster.run_for(5 * kSecond);
    REQUIRE(site.reports("CHUNKS_LOST"));
    site.check_data_returns();
}

TEST_CASE("last replica: it outlasts random restarts, truncations and the removal of its server") {
    for (uint64_t seed = 1; seed <= short_or_long(4, 200); ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        FormerMember site(seed);
        site.delay_reports();
        site.lose_at_members();
        site.cluster.run_for(kSecond);
        bool is_removed = false;
        for (int step = 0; step < 30; ++step) {
            const uint64_t choice = random.below(20);
            CAPTURE(step);
            CAPTURE(choice);
            if (choice == 0) {
                site.cluster.network.inspect = nullptr;
            } else if (choice == 1) {
                site.remove_former();
                is_removed = true;
            } else if (choice < 4) {
                site.restart_metad();
            } else if (choice < 7) {
                const auto members = site.row().members;
                const size_t member = FormerMember::index_of(members[random.below(members.size())]);
                site.cluster.kill_chunkd(member);
                site.cluster.run_for(static_cast<Nanos>(random.below(15)) * kSecond);
                site.cluster.start_chunkd(member);
            } else if (site.marks < kMaxShrinkMarks - 2) {
                site.add_shrink_mark();
            }
            site.cluster.run_for(static_cast<Nanos>(random.below(4'000)) * kMillisecond);
            REQUIRE(site.is_remembered());
        }
        site.cluster.network.inspect = nullptr;
        site.cluster.run_for(static_cast<Nanos>(random.below(150)) * kSecond);
        if (is_removed) site.order({"POST", "/nodes/" + site.former.to_string() + "/readmit"});
        site.check_data_returns();
    }
}

TEST_CASE("last replica: truncations do not wait for the reports to a new leader") {
    FormerMember site;
    site.delay_reports();
    site.restart_metad();
    site.cluster.run_for(20 * kSecond);
    const Nanos began = site.cluster.now();
    while (site.marks <= kMaxShrinkMarks) site.add_shrink_mark();
    CHECK(site.cluster.now() - began < 5 * kSecond);
    CHECK(!site.is_remembered());
}

TEST_CASE("last replica: a removed server is forgotten after the members have reported") {
    FormerMember site;
    site.delay_reports();
    site.restart_metad();
    site.remove_former();
    CHECK(!site.cluster.eventually([&] { return !site.is_remembered(); }));
    site.cluster.network.inspect = nullptr;
    CHECK(site.cluster.eventually([&] { return !site.is_remembered(); }));
}

TEST_CASE("a readmitted server loses its surplus replica, also if the file is deleted meanwhile") {
    FormerMember site;
    site.remove_former();
    REQUIRE(site.cluster.eventually([&] { return !site.is_remembered(); }));
    site.await_deletions();
    const size_t server = FormerMember::index_of(site.former);
    const auto has_replica = [&, chunk = site.row().id] {
        return site.cluster.servers().chunkd(server).chunkd->store()->meta(chunk).is_ok();
    };
    site.order({"POST", "/nodes/" + site.former.to_string() + "/readmit"});
    site.cluster.start_chunkd(server);
    site.cluster.run_for(10 * kSecond);
    REQUIRE(has_replica());
    SUBCASE("kept") {}
    SUBCASE("deleted") { REQUIRE(site.user.unlink(kRootInode, "file").is_ok()); }
    CHECK(site.cluster.eventually([&] { return !has_replica(); }, 5 * kMinute));
}

TEST_CASE("a chunkd reports again if the leader fails before it has answered a heartbeat") {
    RestoredCluster site;
    const auto has_reported = [&] {
        return site.cluster.leading()
            .service()
            .leader()
            ->chunkds.nodes.at(NodeId{Cluster::chunkd_id(0)})
            .holdings_reported;
    };
    site.cluster.kill_chunkd(0);
    drop_requests(site.cluster, {wire::NodeOp::Heartbeat});
    site.cluster.start_chunkd(0);
    site.cluster.run_for(kSecond);
    REQUIRE(has_reported());
    site.restart_metad();
    site.cluster.network.inspect = nullptr;
    CHECK(site.cluster.eventually(has_reported));
}

}  // namespace lumeofs::client_test
