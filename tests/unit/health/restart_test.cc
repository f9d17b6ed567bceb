// SPDX-License-Identifier: Apache-2.0
// The restart of a chunkd causes no copies to other servers.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

std::set<std::string> replicas(Site& site) {
    std::set<std::string> found;
    const Json page = site.order({"GET", "/chunks", {{"limit", 1'000}}}).json;
    for (const Json& chunk : page["items"].items()) {
        if (chunk["length_bytes"].number() == 0) continue;  // a spare
        for (const Json& replica : chunk["replicas"].items())
            found.insert(chunk["id"].text() + " " + replica["node"].text());
    }
    return found;
}

TEST_CASE("a restarted chunkd keeps its chunks, although writes reach it before its peers do") {
    Site site(1, 5);
    const auto mount = site.mount();
    std::vector<InodeId> files;
    for (uint64_t i = 0; i < 60; ++i)
        files.push_back(mount->written(std::to_string(i), pattern(i, 20'000)));
    site.run_for(5 * kSecond);
    const std::set<std::string> before = replicas(site);
    REQUIRE(before.size() == 3 * files.size());
    const auto rewrite = [&](InodeId ino) {
        const HandleId handle = mount->open(ino)->handle;
        REQUIRE(mount->write(handle, 0, Bytes(4'096)).is_ok());
        REQUIRE(mount->close(handle).is_ok());
    };
    const std::span early = std::span(files).first(30), late = std::span(files).subspan(30);
    for (size_t chunkd = 0; chunkd < 5; ++chunkd) {
        site.kill_chunkd(chunkd);
        std::ranges::for_each(early, rewrite);
        site.run_for(8 * kSecond);
        site.start_chunkd(chunkd);
        const NodeId id{Site::chunkd_id(chunkd)};
        REQUIRE(site.run_until(
            [&] { return site.leading().service().leader()->chunkds.nodes.heard(id); }));
        std::ranges::for_each(late, rewrite);
        REQUIRE(site.eventually([&] { return site.status()["stable"].flag(); }));
        REQUIRE((replicas(site) == before));
    }
}

TEST_CASE("a clean stop during an election is not taken for a crash") {
    Site site(3, 3);
    const size_t leader = site.leader();
    bool stopped = false;
    const auto stop = [&] { site.servers().chunkd(0).chunkd->stop([&] { stopped = true; }); };
    SUBCASE("the leader is gone before") {
        site.kill_metad(leader);
        stop();
    }
    SUBCASE("the leader hears the goodbye, but cannot commit it") {
        site.network.inspect = [leader](sim::ProcessId from, sim::ProcessId, const Frame& frame) {
            return sim::Fate{from == leader + 1 &&
                             frame.method == static_cast<uint16_t>(Method::raft)};
        };
        stop();
        site.run_for(kSecond / 10);
        site.kill_metad(leader);
    }
    REQUIRE(site.run_until([&] { return stopped; }));
    site.kill_chunkd(0);
    site.run_for(kMinute);
    CHECK(site.get("/nodes/chunkd-11")["state"].text() == "maintenance");
}

}  // namespace
}  // namespace lumeofs::client_test
