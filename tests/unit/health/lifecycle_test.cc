// SPDX-License-Identifier: Apache-2.0
// Servers are stopped, drained, lost and replaced under load. A client waits for an absent server
// once, not once per chunk. tests/system/nodes runs the same steps on real daemons.
#include "tests/unit/health/verified_load.h"

namespace lumeofs::client_test {
namespace {

// As in tests/system/nodes, the first three chunkds start with all the data.
struct LoadedSite : Site {
    static constexpr size_t kFiles = 120;
    using Places = std::map<std::string, std::set<std::string>>;  // chunkds by chunk

    explicit LoadedSite(size_t metad_count = 3) : Site(metad_count, 5) {
        must({"PUT", "/cluster/config/node_timeout", {{"value", "6s"}}});
        for (const size_t i : {3, 4}) must({"POST", route(i) + "/decommission"});
        load.emplace(*this, kFiles);
        for (const size_t i : {3, 4}) must({"DELETE", route(i) + "/decommission"});
        await_stable();
    }

    static std::string name(size_t chunkd) { return chunkd_name(NodeId{chunkd_id(chunkd)}); }
    static std::string route(size_t chunkd) { return "/nodes/" + name(chunkd); }

    void must(const ApiRequest& request) { REQUIRE(order(request).error_text() == ""); }
    void await_stable() {
        REQUIRE(eventually([&] { return status()["stable"].flag(); }));
    }

    Places places() {
        Places found;
        const Json page = order({"GET", "/chunks", {{"limit", 1'000}}}).json;
        for (const Json& chunk : page["items"].items()) {
            if (chunk["length_bytes"].number() == 0) continue;  // a spare
            for (const Json& replica : chunk["replicas"].items()) {
                if (replica["role"].text() != "joining")
                    found[chunk["id"].text()].insert(replica["node"].text());
            }
        }
        REQUIRE(found.size() == kFiles);
        return found;
    }

    size_t replicas_on(size_t chunkd) {
        const auto has_it = [&](const auto& chunk) { return chunk.second.contains(name(chunkd)); };
        return static_cast<size_t>(std::ranges::count_if(places(), has_it));
    }
    bool has_three_replicas_of_all() {
        const auto has_three = [](const auto& chunk) { return chunk.second.size() == 3; };
        return std::ranges::all_of(places(), has_three);
    }

    // No chunk may lack a replica meanwhile.
    void await_moves(const std::string& task) {
        REQUIRE(eventually([&] {
            REQUIRE(status()["data"]["short"].number() == 0);
            const std::string state = get(task)["state"].text();
            return state == "done" || state == "idle";
        }));
    }

    void stop_cleanly(size_t chunkd) {
        bool stopped = false;
        servers().chunkd(chunkd).chunkd->stop([&] { stopped = true; });
        REQUIRE(run_until([&] { return stopped; }));
        kill_chunkd(chunkd);
    }

    std::optional<VerifiedLoad> load;
};

TEST_CASE("lifecycle: a stopped chunkd keeps its chunks, and delays at most one operation") {
    LoadedSite site;
    const LoadedSite::Places before = site.places();
    for (const bool announced : {true, false}) {
        CAPTURE(announced);
        const size_t chunkd = announced ? 0 : 1;
        if (announced) site.must({"POST", site.route(chunkd) + "/maintenance"});
        REQUIRE(site.eventually([&] { return site.may_stop(site.name(chunkd)); }));
        site.stop_cleanly(chunkd);
        site.run_for(15 * kSecond);
        CHECK(!site.reports("NODE_DOWN"));
        CHECK(!site.reports("CHUNKS_SHORT"));
        site.start_chunkd(chunkd);
        REQUIRE(site.eventually([&] { return site.get(site.route(chunkd))["running"].flag(); }));
        if (announced) site.must({"DELETE", site.route(chunkd) + "/maintenance"});
        site.await_stable();
        CHECK((site.places() == before));
        CHECK(site.load->slow_operations() <= 1);
    }
    site.load->verify();
}

TEST_CASE("lifecycle: moves keep every replica, and the old copies are deleted after a minute") {
    LoadedSite site;
    CHECK(site.order({"DELETE", site.route(0)}).status == 409);
    site.must({"POST", site.route(0) + "/decommission"});
    site.must({"POST", "/raft/transfer-leadership"});
    site.await_moves(site.route(0) + "/decommission-status");
    REQUIRE(site.replicas_on(0) == 0);
    CHECK(site.has_three_replicas_of_all());
    site.must({"DELETE", site.route(0)});
    site.kill_chunkd(0);
    CHECK(site.load->slow_operations() <= 1);

    site.must({"POST", "/rebalance/start"});
    site.await_moves("/rebalance/status");
    std::vector<size_t> held;
    for (size_t chunkd = 1; chunkd < 5; ++chunkd) held.push_back(site.replicas_on(chunkd));
    const auto [least, most] = std::ranges::minmax(held);
    CHECK(20 * (most - least) <= most);
    const auto stored = [&] {
        std::vector<size_t> counts;
        for (size_t chunkd = 1; chunkd < 5; ++chunkd)
            counts.push_back(site.servers().chunkd(chunkd).chunkd->store()->chunk_count());
        return counts;
    };
    CHECK((stored() != held));
    site.run_for(kMinute);
    CHECK(site.eventually([&] { return stored() == held; }));
    CHECK(site.load->slow_operations() <= 1);
    site.load->verify();
}

TEST_CASE("lifecycle: a dead chunkd is waited for once, not by each of its chunks") {
    LoadedSite site;
    size_t dead = 0, slow_max = 0;
    SUBCASE("one") { dead = 1, slow_max = 4; }
    SUBCASE("two") { dead = 2, slow_max = 12; }
    for (size_t chunkd = 0; chunkd < dead; ++chunkd) {
        site.kill_chunkd(chunkd);
        const std::string route = site.route(chunkd);
        REQUIRE(site.eventually([&] { return site.get(route)["state"].text() == "offline"; }));
    }
    for (size_t chunkd = 0; chunkd < dead; ++chunkd)
        REQUIRE(site.eventually([&] { return site.replicas_on(chunkd) == 0; }));
    CHECK(site.eventually([&] { return site.has_three_replicas_of_all(); }));
    for (size_t chunkd = 0; chunkd < dead; ++chunkd)
        site.must({"DELETE", site.route(chunkd), {{"lost", true}}});
    site.await_stable();
    CHECK(site.load->slow_operations() <= slow_max);
    site.load->verify();
}

TEST_CASE("lifecycle: all metads get new disks, one after another") {
    LoadedSite site;
    for (size_t metad = 0; metad < 3; ++metad) {
        const std::string name = metad_name(NodeId{metad + 1});
        site.empty_metad(metad);
        REQUIRE(site.eventually([&] { return site.reports("lumeofs raft readmit " + name); }));
        site.must({"POST", "/raft/members/" + name + "/readmit"});
        site.await_stable();
    }
    CHECK(site.load->slow_operations() <= 4);
    site.load->verify();
}

TEST_CASE("lifecycle: a new metad takes the place of the leader") {
    LoadedSite site(4);
    site.must({"POST", "/raft/transfer-leadership", {{"to", "master-1"}}});
    site.must({"DELETE", "/raft/members/master-4"});
    site.empty_metad(3);
    site.must({"POST", "/raft/members", {{"id", "master-4"}, {"role", "learner"}}});
    site.must({"POST", "/raft/members/master-4/promote"});
    site.await_stable();
    site.must({"POST", "/raft/transfer-leadership", {{"to", "master-4"}}});
    site.must({"DELETE", "/raft/members/master-1"});
    site.kill_metad(0);
    site.await_stable();
    CHECK(site.status()["raft"]["leader_id"].text() == "master-4");
    CHECK(site.load->slow_operations() <= 1);
    site.load->verify();
}

TEST_CASE("lifecycle: a volume moves with one handover and no election") {
    Site site(5, 3);
    const auto settle = [&](const ApiRequest& request) {
        REQUIRE(site.order(request).error_text() == "");
        REQUIRE(site.eventually([&] { return site.get("/volumes/v")["settled"].flag(); }));
    };
    // master-3 hosts the volume before and after.
    const auto term = [&] {
        return site.servers().metad(2).metad->replica(1)->raft().term().value;
    };
    settle({"POST", "/volumes", {{"name", "v"}, {"on", "master-1,master-2,master-3"}}});
    VerifiedLoad load(site, 10, "v");
    const uint64_t before = term();
    settle({"POST", "/volumes/v/move", {{"to", "master-4,master-5,master-3"}}});
    CHECK(load.slow_operations() == 0);
    CHECK(site.get("/volumes/v")["leader_id"].text() == "master-4");
    CHECK(term() == before + 1);
    load.verify();
}

}  // namespace
}  // namespace lumeofs::client_test
