// SPDX-License-Identifier: Apache-2.0
// Copies that a node should have and did not report: the chunk's primary is told to ask.
#include "metad/chunks/configs/copy_checks.h"

#include <algorithm>

#include "metad/chunks/configs/config_service.h"
#include "tests/unit/metad/service/leader_fixture.h"

namespace lumeofs::metad {
namespace {

struct CheckedCopies : LeaderFixture {
    CheckedCopies() {
        for (int i = 0; i < 3; ++i) {
            const uint64_t ino = fs.big_file(kRoot, "f" + std::to_string(i), 100);
            rows.push_back(*fs.sm->chunk_at(InodeId{ino}, 0));
        }
    }
    void another_chunk() {
        std::rotate(fs.nodes.begin(), fs.nodes.begin() + 1, fs.nodes.end());  // another primary
        fs.big_file(kRoot, "g" + std::to_string(++files), 100);
    }
    // The node reports the chunks of these rows, which it has after `first`.
    void report(uint64_t node,
                const std::vector<size_t>& held,
                ChunkId first = {},
                bool last = true) {
        wire::ChunkReportT report;
        report.node = node;
        report.after = first.value;
        report.end = last ? UINT64_MAX : rows[held.back()].id.value;
        for (size_t i : held) {
            auto one = std::make_unique<wire::HeldChunkT>();
            one->chunk = rows[i].id.value;
            one->epoch = rows[i].epoch.value;
            report.chunks.push_back(std::move(one));
        }
        checks.reported(report);
    }
    // Chunks that the primaries were ordered to check.
    std::set<ChunkId> ordered() {
        std::set<ChunkId> chunks;
        for (const auto& [id, node] : leader->chunkds.nodes) {
            for (const auto& [number, order] : node.orders) {
                REQUIRE(order.kind == wire::OrderKind::check_copies);
                chunks.insert(ChunkId{order.grant->chunk});
                CHECK(order.grant->members[0] == id.value);
            }
        }
        return chunks;
    }
    std::vector<ChunkRow> rows;  // by rising number
    ConfigService configs{leader->chunkds,
                          [this](const ChunkRow& row) { return checks.awaits_check(row); },
                          [this](ChunkId chunk, NodeId primary) { checks.doubt(chunk, primary); }};
    CopyChecks checks{leader->chunkds, configs};
    int files = 0;
};

using Chunks = std::set<ChunkId>;

}  // namespace

TEST_CASE("who holds all that it should is not looked into") {
    CheckedCopies t;
    t.report(11, {0, 1, 2});
    CHECK(t.ordered().empty());
    CHECK(t.checks.pending() == 0);
}

TEST_CASE(
    "what is missing between the first and the last of a page is checked, the rest is not yet") {
    CheckedCopies t;
    t.report(11, {1}, ChunkId{}, false);
    CHECK(t.ordered() == Chunks{t.rows[0].id});
    t.report(11, {}, t.rows[1].id, true);  // nothing more: an empty last page
    CHECK(t.ordered() == Chunks{t.rows[0].id, t.rows[2].id});
    t.report(12, {});
    CHECK(t.ordered().size() == 3);
}

TEST_CASE("a former member keeps its replica until those of the members are checked") {
    CheckedCopies t;
    t.register_node(14);
    t.revive(14);
    const auto row = [&] { return *t.fs.sm->chunk(t.rows[0].id); };
    const auto reconfigure = [&](std::vector<uint64_t> members, uint64_t joiner) {
        wire::ConfigChangeT change = change_of(row());
        change.members = std::move(members);
        change.joiner = joiner;
        t.configs.change({change}, [](const auto&) {});
        t.run();
    };
    reconfigure({11, 12}, 14);
    reconfigure({11, 12, 14}, 0);
    t.configs.acknowledged(NodeId{13}, {row().id.value, row().epoch.value});
    const auto kept_later = [&] {
        t.loop.run_for(5 * kMinute);
        t.configs.tick();
        t.run();
        return row().absent.size();
    };
    CHECK(kept_later() == 1);
    for (const NodeId member : row().members)
        t.leader->chunkds.nodes.at(member).holdings_reported = true;
    t.report(14, {});
    CHECK(kept_later() == 1);
    REQUIRE(t.ordered() == Chunks{row().id});
    t.checks.done(
        NodeId{11}, row().id, t.leader->chunkds.nodes.at(NodeId{11}).orders.begin()->first);
    CHECK(kept_later() == 0);
}

TEST_CASE("the check of one chunk replaces the reports of its members for a moment") {
    CheckedCopies t;
    ChunkRow row = t.rows[0];
    LiveNode& primary = t.leader->chunkds.nodes.at(row.members[0]);
    t.checks.check_now(row);
    REQUIRE(t.ordered() == Chunks{row.id});
    CHECK(t.checks.awaits_check(row));
    t.checks.done(primary.node, row.id, primary.orders.begin()->first);
    CHECK(!t.checks.awaits_check(row));
    SUBCASE("another chunk") { row = t.rows[1]; }
    SUBCASE("another primary") { std::swap(row.members[0], row.members[1]); }
    SUBCASE("a restart") { ++primary.incarnation.value; }
    SUBCASE("a report without it") { t.report(12, {}); }
    SUBCASE("later") { t.loop.run_for(10 * kSecond); }
    t.checks.tick();
    CHECK(t.checks.awaits_check(row));
}

TEST_CASE("a new primary checks a chunk that the old one may have found lost") {
    CheckedCopies t;
    for (uint64_t id : {11, 12, 13})
        t.leader->chunkds.nodes.at(NodeId{id}).holdings_reported = true;
    const ChunkRow old = t.rows[0];
    LiveNode& primary = t.leader->chunkds.nodes.at(old.members[0]);
    Chunks expected{old.id};
    SUBCASE("named") { primary.lost = {old.id.value}; }
    SUBCASE("suspected") { primary.suspected_chunks = 1; }
    SUBCASE("healthy") { expected.clear(); }
    t.kill(primary.node.value);
    t.configs.change({t.configs.promotion(old).value()}, [](const auto&) {});
    t.run();
    CHECK(t.configs.members_have_data(*t.fs.sm->chunk(old.id)) == expected.empty());
    t.checks.tick();
    CHECK(t.ordered() == expected);
}

TEST_CASE("losses may be found while no member is known to have its replica") {
    CheckedCopies t;
    CHECK(t.checks.may_find_losses());
    for (uint64_t id : {11, 12, 13})
        t.leader->chunkds.nodes.at(NodeId{id}).holdings_reported = true;
    t.report(11, {});
    t.report(12, {});
    CHECK(!t.checks.may_find_losses());
    SUBCASE("the last one lacks it") { t.report(13, {0, 1}); }
    SUBCASE("the last one's digest differs") {
        wire::ChunkDigestT empty;
        empty.node = 13;
        empty.end = UINT64_MAX;
        compare_holdings(t.leader->chunkds, empty, [](const auto& reply) { CHECK(reply.differs); });
    }
    CHECK(t.checks.may_find_losses());
}

TEST_CASE("a copy that ends before what clients have committed counts as missing") {
    CheckedCopies t;
    wire::CommitWriteT op;
    op.ino = t.rows[1].owner.value;
    op.truncate_generation = t.fs.attr(op.ino).truncate_generation;
    op.written.emplace_back(t.rows[1].id.value, 1, wire::WriteName(1, 1, 7));
    REQUIRE(t.fs.mutate(std::move(op)).errc == 0);
    t.report(11, {0, 1, 2});  // as of a disk that was put back
    CHECK(t.ordered() == Chunks{t.rows[1].id});
}

TEST_CASE("a check stays until a primary has done it, or the node is no member any more") {
    CheckedCopies t;
    const ChunkRow& row = t.rows[0];
    t.report(row.members[2].value, {1, 2});
    LiveNode& primary = *t.leader->chunkds.nodes.find(row.members[0]);
    REQUIRE(primary.orders.size() == 1);
    t.checks.tick();
    CHECK(primary.orders.size() == 1);  // once
    primary.orders.clear();             // it has started anew, and knows nothing of it
    t.checks.tick();
    CHECK(primary.orders.size() == 1);

    wire::ApplyConfigChangesT op;  // another one takes over
    op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(row)));
    op.changes[0]->members = {row.members[1].value, row.members[2].value};
    REQUIRE(t.fs.command(op).changes == 1);
    t.checks.tick();
    CHECK(t.leader->chunkds.nodes.find(row.members[1])->orders.size() == 1);
    CHECK(t.checks.pending() == 1);
    const uint64_t order = t.leader->chunkds.nodes.find(row.members[1])->orders.begin()->first;
    t.checks.done(row.members[0], row.id, order);  // by whom it was asked before
    CHECK(t.checks.pending() == 1);
    t.report(row.members[1].value, {1, 2});  // after the members were asked
    t.checks.done(row.members[1], row.id, order);
    CHECK(t.checks.pending() == 1);
    t.leader->chunkds.nodes.find(row.members[1])->orders.clear();
    t.checks.tick();
    const uint64_t again = t.leader->chunkds.nodes.find(row.members[1])->orders.begin()->first;
    t.checks.done(row.members[1], row.id, again);
    CHECK(t.checks.pending() == 0);

    t.report(row.members[2].value, {1, 2});
    op.changes[0] = std::make_unique<wire::ConfigChangeT>(change_of(*t.fs.sm->chunk(row.id)));
    op.changes[0]->members = {row.members[1].value};
    REQUIRE(t.fs.command(op).changes == 1);
    t.checks.tick();
    CHECK(t.checks.pending() == 0);
}

TEST_CASE("a chunk whose primary is down gets another one, which is asked") {
    CheckedCopies t;
    const ChunkRow row = t.rows[0];
    t.kill(row.members[0].value);
    t.report(row.members[2].value, {1, 2});
    t.run();
    CHECK(t.fs.sm->chunk(row.id)->members[0] == row.members[1]);
    t.checks.tick();
    CHECK(t.ordered() == Chunks{row.id});
}

TEST_CASE("checks that a primary does not come to do not hold up those of others") {
    CheckedCopies t;
    size_t of_others = 0;
    for (int i = 0; i < 6000; ++i) t.another_chunk();
    for (const ChunkRow& row : t.fs.sm->chunks(ChunkId{}, 10'000)) {
        of_others += row.members[0] != NodeId{11} ? 1 : 0;
    }
    t.report(12, {});
    std::set<ChunkId> seen;
    for (int i = 0; i < 100; ++i) {
        for (const NodeId id : {NodeId{12}, NodeId{13}}) {
            for (auto& [number, order] :
                 std::exchange(t.leader->chunkds.nodes.find(id)->orders, {})) {
                seen.insert(ChunkId{order.grant->chunk});
                t.checks.done(id, ChunkId{order.grant->chunk}, number);
            }
        }
        t.checks.tick();
    }
    CHECK(of_others >= 4000);
    CHECK(seen.size() == of_others);
    CHECK(t.leader->chunkds.nodes.find(NodeId{11})->orders.size() <
          1000);  // nor is it given all at once
}

}  // namespace lumeofs::metad
