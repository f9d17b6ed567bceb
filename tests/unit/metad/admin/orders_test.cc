// SPDX-License-Identifier: Apache-2.0
// Orders that cannot be carried out, or that would give up data.
#include "tests/unit/metad/service/one_chunk.h"

namespace lumeofs::metad {
namespace {

void pass(OneChunk& t, int seconds) {
    for (int i = 0; i < seconds; ++i) {
        t.box.run(kSecond);
        t.all_beat();
    }
}

}  // namespace

TEST_CASE("a decommission whose copies never end says that it is stuck") {
    OneChunk t;
    t.nodes.push_back(std::make_unique<BoxChunkd>(t.box, 14));
    pass(t, 1);
    REQUIRE(t.box.admin({"POST", "/nodes/11/decommission"}).status == 202);
    pass(t, 60);
    CHECK(t.row().joiner == NodeId{14});
    CHECK(t.box.status().find("MOVE_STUCK") == std::string::npos);
    pass(t, 65);
    CHECK(t.box.status().find("MOVE_STUCK") != std::string::npos);
    CHECK(t.row().members.size() == 3);
}

TEST_CASE("a stopped chunkd keeps its chunks through each step of its return") {
    OneChunk t;
    t.nodes.push_back(std::make_unique<BoxChunkd>(t.box, 14));
    t.node(t.lost)->leaves = true;
    t.all_beat();
    t.box.wait<wire::ConfigReply>(t.report_lost());
    t.node(t.lost).reset();
    pass(t, 60);
    BoxChunkd back(t.box, t.lost);
    pass(t, 2);
    REQUIRE(!t.row().joiner);
    back.beat();
    pass(t, 2);
    REQUIRE(!t.row().joiner);
    back.beat(t.known());
    pass(t, 2);
    CHECK(t.row().joiner.value == t.lost);
}

TEST_CASE("a dead chunkd is not simply removed while the copies online are known to be old") {
    OneChunk t;
    t.node(t.lost).reset();
    t.node(t.primary)->lost_chunks = 1;
    pass(t, 6);
    ApiRequest remove{"DELETE", "/nodes/" + std::to_string(t.lost), {{"lost", true}}};
    const ApiAnswer refused = t.box.admin(remove);
    CHECK(refused.error_code() == "would_lose_data");
    CHECK(refused.json["error"]["next"].text() == "lumeofs status");
    remove.arguments.set("chunks", 1);
    CHECK(t.box.admin(remove).is_ok());
}

TEST_CASE("after two deaths the chunk that a program waits for gets the next free place") {
    OneChunk t;
    const InodeId large{t.box.fs.big_file(kRoot, "large", 2'000 * kChunkSize)};
    const auto last = [&] { return *t.box.fs.sm->chunk_at(large, 1'999); };
    t.nodes.push_back(std::make_unique<BoxChunkd>(t.box, 14));
    t.node(last().members[1].value).reset();
    t.node(last().members[2].value).reset();
    wire::ReportChunkT report;
    report.chunk = last().id.value;
    report.ino = large.value;
    report.index = 1'999;
    for (int i = 0; i < 35 && !last().joiner; ++i) {
        t.client.renew();
        t.client.session(report);
        pass(t, 1);
    }
    CHECK(last().joiner == NodeId{14});
}

}  // namespace lumeofs::metad
