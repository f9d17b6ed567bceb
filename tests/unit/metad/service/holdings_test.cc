// SPDX-License-Identifier: Apache-2.0
// A chunkd's sum over what it holds, and metad's over what should be there.
#include "metad/chunks/configs/config_service.h"
#include "metad/namespace/records/cluster.h"
#include "tests/unit/metad/service/metad_box.h"

namespace lumeofs::metad {

TEST_CASE("a sum differs where a copy is missing, left over, or about to come or go") {
    MetadBox box;
    std::vector<std::unique_ptr<BoxChunkd>> nodes;
    for (uint64_t id : {11, 12, 13}) nodes.push_back(std::make_unique<BoxChunkd>(box, id));
    box.fs.as = box.fs.session();
    std::vector<ChunkId> chunks;
    for (int i = 0; i < 3; ++i) {
        const uint64_t ino = box.fs.big_file(kRoot, "f" + std::to_string(i), 100);
        chunks.push_back(box.fs.sm->chunk_at(InodeId{ino}, 0)->id);
    }
    const auto differs = [&](const std::vector<ChunkId>& held, ChunkId after, ChunkId end) {
        wire::Holdings sum;
        for (ChunkId chunk : held) sum.add(chunk);
        wire::ChunkDigestT digest;
        digest.node = 12;
        digest.after = after.value;
        digest.end = end.value;
        digest.count = sum.count;
        digest.sum = sum.sum;
        return box.wait<wire::ConfigReply>(nodes[1]->ask<wire::ConfigReply>(std::move(digest)))
            .differs;
    };
    const ChunkId all{UINT64_MAX};
    CHECK(!differs(chunks, {}, all));
    CHECK(differs({chunks[0], chunks[2]}, {}, all));
    CHECK(differs({chunks[0], chunks[1], chunks[2], ChunkId{chunks[2].value + 1}}, {}, all));
    CHECK(differs({chunks[0], chunks[1], ChunkId{chunks[2].value + 1}}, {}, all));
    CHECK(!differs({chunks[1]}, chunks[0], chunks[1]));
    CHECK(!differs({}, chunks[2], all));
    wire::ApplyConfigChangesT removal;
    removal.changes.push_back(std::make_unique<wire::ConfigChangeT>());
    removal.changes[0]->chunk = chunks[1].value;
    removal.changes[0]->epoch = box.fs.sm->chunk(chunks[1])->epoch.value;
    removal.changes[0]->members = {11, 13};
    removal.changes[0]->raise_epoch = true;
    REQUIRE(box.fs.command(removal).changes == 1);
    CHECK(differs(chunks, {}, all));  // its copy is still to go
    CHECK(differs({chunks[0], chunks[2]}, {}, all));
}

TEST_CASE("holdings digests are built in steps, follow changes, and are read without the chunks") {
    Cluster fs;
    REQUIRE(fs.command(record::Format{2}.save()).errc == 0);
    for (int i = 0; i < 300; ++i) fs.big_file(kRoot, std::to_string(i), 100);
    const NodeId node{12};
    const ChunkId all{UINT64_MAX};
    const auto held = [&] {
        wire::RangeDigest digest;
        for (const ChunkRow& row : fs.sm->chunks_of_node(node, {}, 1'000)) digest.add(row.id);
        return digest;
    };
    CHECK(!fs.sm->range_digest(node, {}, all));
    REQUIRE(fs.command(record::Format{3}.save()).errc == 0);
    CHECK(!fs.sm->range_digest(node, {}, all));
    for (const char* name : {"0", "127", "128", "299"}) fs.unlink(kRoot, name);
    fs.big_file(kRoot, "meanwhile", 100);
    CHECK(fs.sm->check_invariants().empty());
    for (int steps = 0; fs.command(wire::ApplyCleanupT()).more;) REQUIRE(++steps < 20);
    const wire::RangeDigest expected = held();
    CHECK(expected.count == 297);
    const uint64_t read = fs.sm->rows_read();
    CHECK((fs.sm->range_digest(node, {}, all) == expected));
    CHECK(fs.sm->rows_read() - read == 1);

    const ChunkRow row = fs.sm->chunks({}, 1).at(0);
    CHECK((fs.sm->range_digest(node, {}, wire::end_of_range(row.id)) == expected));
    CHECK((fs.sm->range_digest(node, wire::end_of_range(row.id), all) == wire::RangeDigest()));
    CHECK(!fs.sm->range_digest(node, row.id, all));
    wire::ApplyConfigChangesT removal;
    removal.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(row)));
    removal.changes[0]->members = {11, 13};
    REQUIRE(fs.command(removal).changes == 1);
    CHECK((fs.sm->range_digest(node, {}, all) != expected));  // its copy is still to go
    CHECK(fs.sm->check_invariants().empty());
}

TEST_CASE("the report of a copy that is out waits until its chunk's configuration is in force") {
    MetadBox box;
    BoxChunkd first(box, 11), second(box, 12), third(box, 13), stranger(box, 14);
    for (BoxChunkd* node : {&first, &second, &third}) node->beat();
    box.fs.as = box.fs.session();
    const ChunkRow row = *box.fs.sm->chunk_at(InodeId{box.fs.big_file(kRoot, "f", 100)}, 0);
    wire::ReportMembersT lost;
    lost.node = row.members[0].value;
    lost.failures.push_back(std::make_unique<wire::MemberFailureT>());
    lost.failures[0]->chunk = row.id.value;
    lost.failures[0]->epoch = row.epoch.value;
    lost.failures[0]->failed = {row.members[2].value};
    lost.failures[0]->errc = static_cast<uint16_t>(Errc::io);
    first.ask<wire::ConfigReply>(std::move(lost));
    box.run(10 * kMillisecond);
    const auto report = [&] {
        wire::ChunkReportT held;
        held.node = 14;
        held.chunks.push_back(std::make_unique<wire::HeldChunkT>());
        held.chunks[0]->chunk = row.id.value;
        held.chunks[0]->epoch = row.epoch.value;
        return box.wait<wire::ConfigReply>(stranger.ask<wire::ConfigReply>(std::move(held)));
    };
    CHECK(report().errc == static_cast<uint16_t>(Errc::busy));
    box.run(2 * kNodeLease);
    CHECK(report().grants.size() == 1);
}

}  // namespace lumeofs::metad
