// SPDX-License-Identifier: Apache-2.0
// A chunkd's identity: clones, its files, and the search for a leader that accepts it.
#include "common/wire/codec.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a cloned chunkd exits and never displaces the original") {
    Site site(3, 4);
    const sim::Process& original = site.servers().chunkd(0);
    sim::Process& clone = site.servers().chunkd(3);
    const Incarnation before = original.chunkd->incarnation();
    site.kill_chunkd(3);
    clone.disk->restore(*original.disk->image());
    clone.excuses = sim::kRefuses;
    site.restart_chunkd(3, [](chunkd::ChunkdConfig& config) { config.node_id = NodeId{11}; });
    SUBCASE("under one leader") {}
    SUBCASE("across an election") { site.change_leader(); }
    REQUIRE(site.eventually([&] { return !clone.up; }));
    CHECK(clone.refusal.text.find("same identity as chunkd-11") != std::string::npos);
    CHECK(site.reports("NODE_REFUSED"));
    CHECK(original.chunkd->incarnation() == before);
}

TEST_CASE("an outdated clone that starts first does not take the original's place") {
    Site site(3, 3);
    const sim::Process& original = site.servers().chunkd(0);
    sim::Process& clone = site.servers().chunkd(2);
    const auto image = original.disk->image();
    site.mount()->written("file", Bytes(8192));
    site.run_for(2 * kSecond);
    site.kill_chunkd(0);
    site.kill_chunkd(2);
    site.run_for(kSecond);
    site.change_leader();
    clone.disk->restore(*image);
    clone.excuses = sim::kRefuses;
    site.restart_chunkd(2, [](chunkd::ChunkdConfig& config) { config.node_id = NodeId{11}; });
    REQUIRE(site.eventually([&] { return site.reports("outdated copy"); }));
    CHECK(!clone.chunkd->serving());
    SUBCASE("the original returns") {
        site.start_chunkd(0);
        CHECK(site.eventually([&] { return !clone.up && original.chunkd->serving(); }));
    }
    SUBCASE("the operator accepts the copy") {
        REQUIRE(site.order({"POST", "/recovery/start"}).is_ok());
        CHECK(site.eventually([&] { return clone.chunkd->serving(); }));
    }
}

TEST_CASE("a clone that advertises the original's address exits too") {
    Site site(1, 4);
    const sim::Process& original = site.servers().chunkd(0);
    sim::Process& clone = site.servers().chunkd(3);
    site.network.inspect = [&](sim::ProcessId from, sim::ProcessId, Frame& frame) {
        if (from != clone.id || frame.method != static_cast<uint16_t>(Method::node))
            return sim::Fate();
        auto request = wire::decode<wire::NodeRequest>(frame.body);
        if (request && request->op.AsRegister() != nullptr) {
            request->op.AsRegister()->address = original.chunkd->address();
            frame.body = wire::encode<wire::NodeRequest>(*request);
        }
        return sim::Fate();
    };
    site.kill_chunkd(3);
    clone.disk->restore(*original.disk->image());
    clone.excuses = sim::kRefuses;
    site.restart_chunkd(3, [](chunkd::ChunkdConfig& config) { config.node_id = NodeId{11}; });
    CHECK(site.eventually([&] { return !clone.up; }));
    CHECK(site.reports("same identity"));
    CHECK(original.chunkd->serving());
}

TEST_CASE("neither an election nor a restart rewrites the second identity file") {
    Site site(3, 3);
    const auto contents = [&](const std::string& suffix) {
        return *read_file(*site.servers().chunkd(0).disk, "/data/chunkd.identity" + suffix, 4096);
    };
    const Bytes first = contents(""), second = contents(".copy");
    site.change_leader();
    REQUIRE(site.eventually([&] { return contents("") != first; }));
    site.restart_chunkd(0, {});
    REQUIRE(site.eventually([&] { return site.servers().chunkd(0).chunkd->serving(); }));
    CHECK(contents(".copy") == second);
}

TEST_CASE("a chunkd that an outdated leader refuses tries the other metads") {
    Site site(3, 3);
    const sim::ProcessId leader = site.leader() + 1;
    std::optional<sim::ProcessId> outdated;
    site.network.inspect = [&](sim::ProcessId from, sim::ProcessId to, Frame& frame) {
        if (to != 11 || frame.method != static_cast<uint16_t>(Method::node)) return sim::Fate();
        if (!outdated && from != leader) outdated = from;
        if (outdated && outdated != from) return sim::Fate();
        wire::RegisterReplyT reply;
        reply.errc = static_cast<uint16_t>(outdated ? Errc::conflict : Errc::unavailable);
        frame.body = wire::encode<wire::RegisterReply>(reply);
        return sim::Fate();
    };
    site.restart_chunkd(0, {});
    CHECK(site.eventually([&] { return site.servers().chunkd(0).chunkd->serving(); }));
    CHECK(outdated.has_value());
}

}  // namespace
}  // namespace lumeofs::client_test
