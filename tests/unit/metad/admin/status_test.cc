// SPDX-License-Identifier: Apache-2.0
// What the leader says of troubles, and the orders that end them.
#include "tests/unit/metad/service/one_chunk.h"

namespace lumeofs::metad {
namespace {

ApiRequest readmit(uint64_t node) {
    return {"POST", "/nodes/" + std::to_string(node) + "/readmit"};
}

}  // namespace

TEST_CASE("a chunkd whose disk was emptied is refused with the command that takes it in again") {
    OneChunk t;
    t.node(t.primary).reset();
    BoxChunkd emptied(t.box, t.primary, 99);
    const auto refused = emptied.enroll();
    const std::string command = "lumeofs node readmit chunkd-" + std::to_string(t.primary);
    CHECK(errc_name(static_cast<Errc>(refused.errc)) == errc_name(Errc::conflict));
    CHECK(refused.text.find(command) != std::string::npos);
    for (int i = 0; i < 6; ++i) {  // its lease ends
        t.all_beat();
        t.box.run(kSecond);
    }
    CHECK(t.box.status().find(command) != std::string::npos);
    CHECK(t.box.admin(readmit(t.lost)).status == 409);  // that one is well
    CHECK(emptied.enroll().errc != 0);
    CHECK(t.box.admin(readmit(t.primary)).is_ok());
    for (int i = 0; i < 5; ++i) {
        t.all_beat();
        t.box.run(kSecond);
    }
    // Nobody believes any more that it has a copy, so it may come back without one.
    const auto holds = [&](uint64_t id) {
        const auto members = t.row().members;
        return std::find(members.begin(), members.end(), NodeId{id}) != members.end();
    };
    CHECK(t.row().members.size() == 2);
    CHECK(!holds(t.primary));
    REQUIRE(emptied.enroll().errc == 0);
    CHECK(t.box.status().find(command) == std::string::npos);
    for (int i = 0; i < 5 && !t.row().joiner; ++i) {
        t.all_beat();
        for (const auto& told : emptied.beat().removals) emptied.beat({told->chunk, told->epoch});
        t.box.run(kSecond);
    }
    CHECK(t.row().joiner.value == t.primary);  // and is filled again
}

TEST_CASE(
    "a chunkd that comes back empty at once is taken in when the lease of its old disk ends") {
    OneChunk t;
    t.node(t.primary).reset();
    BoxChunkd emptied(t.box, t.primary, 99);
    CHECK(emptied.enroll().errc != 0);
    std::optional<ApiAnswer> answer;
    t.box.ask_admin(readmit(t.primary), &answer);
    for (int i = 0; i < 6 && !answer; ++i) {
        t.all_beat();
        t.box.run(kSecond);
    }
    CHECK(answer.value().json["state"].text() == "removed");
}

TEST_CASE("the status says it if too few chunkds have room for new data") {
    OneChunk t;
    t.all_beat();
    const std::string problem = "writes fail with ENOSPC";
    CHECK(t.box.status().find(problem) == std::string::npos);
    CHECK(t.box.status().find("SPACE") == std::string::npos);
    t.nodes[0]->free_bytes = kChunkSize - 1;
    t.all_beat();
    CHECK(t.box.status().find("SPACE_LOW") != std::string::npos);
    for (auto& node : t.nodes) node->free_bytes = kChunkSize - 1;
    t.all_beat();
    CHECK(t.box.status().find(problem) != std::string::npos);
}

TEST_CASE("a new leader gives a status when its chunkds have had the time to be heard") {
    OneChunk t;
    t.box.consensus.lead();
    std::optional<ApiAnswer> answer;
    t.box.ask_admin({"GET", "/cluster/status"}, &answer);
    t.box.run(kSecond / 2);
    CHECK(!answer);
    t.all_beat();
    t.box.run(kSecond / 2);
    CHECK(answer.value().json["chunkds"]["online"].number() == 3);
}

TEST_CASE("a stranger with the number of a good chunkd is forgotten when that one goes on") {
    OneChunk t;
    BoxChunkd stranger(t.box, t.lost, 99);
    CHECK(stranger.enroll().errc != 0);
    t.box.run(kSecond);
    t.all_beat();
    t.node(t.lost).reset();  // stopped, with a good disk
    for (int i = 0; i < 6; ++i) {
        t.box.run(kSecond);
        t.all_beat();
    }
    const std::string name = "chunkd-" + std::to_string(t.lost) + " (";
    const std::string command = "lumeofs node readmit chunkd-" + std::to_string(t.lost);
    CHECK(t.box.status().find(name) != std::string::npos);
    CHECK(t.box.status().find(command) == std::string::npos);
    CHECK(t.box.admin(readmit(t.lost)).status == 409);
    // Now it is the one that is there.
    CHECK(stranger.enroll().errc != 0);
    CHECK(t.box.status().find(command) != std::string::npos);
    CHECK(t.box.admin(readmit(t.lost)).is_ok());
}

TEST_CASE("a cluster is not healthy while a metad has no vote") {
    OneChunk t;
    ConsensusStatus::Member filled;
    filled.node = NodeId{3};
    filled.learner = true;
    t.box.consensus.told.members = {filled};
    const std::string problem = "master-3 () is catching up and cannot vote yet";
    CHECK(t.box.status().find(problem) != std::string::npos);
    t.box.consensus.told.members[0].learner = false;
    CHECK(t.box.status().find(problem) == std::string::npos);
}

TEST_CASE("a new leader hears a chunkd before it takes it for one that has lost its disk") {
    OneChunk t;
    t.box.consensus.lead();
    std::optional<ApiAnswer> answer;
    t.box.ask_admin(readmit(t.lost), &answer);
    t.box.run(kSecond / 2);
    CHECK(!answer);
    t.all_beat();
    t.box.run(kSecond);
    CHECK(answer.value().status == 409);
}

}  // namespace lumeofs::metad
