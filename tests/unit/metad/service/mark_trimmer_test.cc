// SPDX-License-Identifier: Apache-2.0
// Marks go when all copies have obeyed them; copies that are away do not hold them up for ever.
#include "metad/chunks/configs/mark_trimmer.h"

#include "tests/unit/metad/service/leader_fixture.h"

namespace lumeofs::metad {
namespace {

struct MarkedChunks : LeaderFixture {
    MarkedChunks() { ino = fs.big_file(kRoot, "f", 100); }
    ChunkRow row() { return *fs.sm->chunk_at(InodeId{ino}, 0); }
    // The chunkds that are there do what they were ordered.
    void obey() {
        for (uint64_t id : fs.nodes) {
            if (!leader->chunkds.nodes.usable(NodeId{id})) continue;
            auto orders = std::exchange(leader->chunkds.nodes.at(NodeId{id}).orders, {});
            for (const auto& [number, order] : orders) {
                if (order.kind == wire::OrderKind::check_copies) {
                    if (!does_checks) continue;
                    checks.done(NodeId{id}, ChunkId{order.grant->chunk}, number);
                    trimmer.checked(ChunkId{order.grant->chunk});
                    continue;
                }
                REQUIRE(order.kind == wire::OrderKind::adopt);
                ++obeyed;
                trimmer.adopted(NodeId{id}, ChunkId{order.grant->chunk}, Epoch{order.grant->epoch});
            }
        }
        run();
    }
    // A shrink to an offset above the last one: its mark replaces no older one.
    Errc shrink() {
        fs.truncate(ino, 1000);
        const Errc errc = metad::errc(fs.truncate(ino, ++offset));
        trimmer.tick();
        run();
        return errc;
    }
    ConfigService configs{leader->chunkds,
                          [this](const ChunkRow& row) { return checks.awaits_check(row); }};
    CopyChecks checks{leader->chunkds, configs};
    MarkTrimmer trimmer{leader->chunkds, configs, checks};
    bool does_checks = true;
    uint64_t ino = 0;
    uint64_t offset = 10;
    uint64_t obeyed = 0;
};

}  // namespace

TEST_CASE("forty shrinks of one chunk at rising offsets go on without waiting") {
    MarkedChunks t;
    for (int i = 0; i < 40; ++i) {
        REQUIRE(t.shrink() == Errc::ok);
        t.obey();
        REQUIRE(t.row().marks.size() <= kMarksToTrim);
    }
    CHECK(t.obeyed >= 12);
    CHECK(t.row().marks.back().epoch == t.row().epoch);  // the newest stays
    CHECK(t.row().members.size() == 3);
}

TEST_CASE("a mark stays until the last copy has it, also an absent one") {
    MarkedChunks t;
    wire::ApplyConfigChangesT op;
    op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(t.row())));
    op.changes[0]->members = {11, 12};
    REQUIRE(t.fs.command(op).changes == 1);
    REQUIRE(t.row().absent.size() == 1);
    for (int i = 0; i < 6; ++i) REQUIRE(t.shrink() == Errc::ok);
    const ChunkRow row = t.row();
    REQUIRE(row.marks.size() == 6);
    t.trimmer.adopted(NodeId{11}, row.id, row.epoch);
    t.trimmer.adopted(NodeId{12}, row.id, row.epoch);
    t.run();
    CHECK(t.row().marks.size() == 6);
    t.trimmer.adopted(NodeId{13}, row.id, row.marks[1].epoch);
    t.run();
    CHECK(t.row().marks.size() == 4);
    t.trimmer.adopted(NodeId{13}, row.id, row.epoch);
    t.run();
    CHECK(t.row().marks.size() == 1);
}

TEST_CASE("a chunkd that is away is taken out and its copy written off when marks press") {
    MarkedChunks t;
    t.kill(13);
    for (int i = 0; i < 40; ++i) {
        REQUIRE(t.shrink() == Errc::ok);
        t.obey();
    }
    CHECK(t.row().members == std::vector<NodeId>{NodeId{11}, NodeId{12}});
    CHECK(t.row().absent.empty());
    CHECK(t.leader->state.garbage_of_node(NodeId{13}, ChunkId{}, 9).size() == 1);
}

TEST_CASE("no replica of a lost chunk is written off when marks press") {
    MarkedChunks t;
    t.kill(13);
    t.leader->chunkds.nodes.at(t.row().members[0]).lost = {t.row().id.value};
    for (uint64_t i = 0; i < kMaxShrinkMarks - 1; ++i) {
        REQUIRE(t.shrink() == Errc::ok);
        t.obey();
    }
    CHECK(t.row().members.size() == 3);
    CHECK(t.leader->state.garbage_of_node(NodeId{13}, ChunkId{}, 9).empty());
}

TEST_CASE("marks cost a former member its replica only when the members have theirs") {
    MarkedChunks t;
    LiveNode& primary = t.leader->chunkds.nodes.at(t.row().members[0]);
    for (uint64_t id : {11, 12}) t.leader->chunkds.nodes.at(NodeId{id}).holdings_reported = true;
    SUBCASE("the check has not ended") { t.does_checks = false; }
    SUBCASE("the primary suspects a loss") { primary.suspected_chunks = 1; }
    SUBCASE("the primary has not named all lost chunks") { primary.names_all_lost = false; }
    t.kill(13);
    for (size_t i = 0; i < kMarksPressing + 4; ++i) {
        REQUIRE(t.shrink() == Errc::ok);
        t.obey();
    }
    CHECK(t.row().absent == std::vector{NodeId{13}});
    t.does_checks = primary.names_all_lost = true;
    primary.suspected_chunks = 0;
    t.trimmer.tick();
    t.obey();
    t.trimmer.tick();
    t.run();
    CHECK(t.row().absent.empty());
}

TEST_CASE("the tail of an ended session is cut when the marks that were in its way are gone") {
    MarkedChunks t;
    for (uint64_t i = 0; i < kMaxShrinkMarks; ++i) {
        t.fs.truncate(t.ino, 1000);
        REQUIRE(errc(t.fs.truncate(t.ino, ++t.offset)) == Errc::ok);
    }
    const uint64_t owner = t.fs.as;
    REQUIRE(t.fs.truncate(t.ino, 500).errc == 0);
    REQUIRE(t.fs.allocate(t.ino, 0, 1).errc == 0);  // may have written beyond 500
    t.fs.fence(owner);
    t.fs.end(owner);
    CHECK(t.leader->state.cleanup_pending());
    t.fs.as = t.fs.session(2);
    for (int i = 0; i < 4; ++i) {
        t.trimmer.tick();
        t.run();
        t.obey();
    }
    t.fs.cleanup();
    CHECK(!t.leader->state.cleanup_pending());
    CHECK(t.row().marks.back().truncate_to == 500);
}

TEST_CASE("chunks whose marks cannot go do not hold up others") {
    MarkedChunks t;
    t.kill(13);  // for good; it has a copy of each
    for (int i = 0; i < 200; ++i) {
        const uint64_t old = t.fs.big_file(kRoot, "old" + std::to_string(i), 100);
        for (uint64_t cut = 1; cut <= 5; ++cut) {
            t.fs.truncate(old, 1000);
            REQUIRE(errc(t.fs.truncate(old, cut)) == Errc::ok);
        }
    }
    t.ino = t.fs.big_file(kRoot, "new", 100);
    for (int i = 0; i < 40; ++i) {
        REQUIRE(t.shrink() == Errc::ok);
        t.obey();
    }
}

TEST_CASE("a checked chunk does not wait for its next turn") {
    MarkedChunks t;
    t.kill(13);
    t.does_checks = false;
    for (int i = 0; i < 200; ++i) {
        t.ino = t.fs.big_file(kRoot, "f" + std::to_string(i), 100);
        for (uint64_t cut = 1; cut <= kMarksPressing; ++cut) {
            t.fs.truncate(t.ino, 1000);
            REQUIRE(errc(t.fs.truncate(t.ino, cut)) == Errc::ok);
        }
    }
    for (int turn = 0; turn < 4; ++turn) {
        t.trimmer.tick();
        t.obey();
    }
    t.does_checks = true;
    t.trimmer.tick();
    const size_t ordered = t.checks.pending();
    REQUIRE(ordered > 0);
    t.obey();
    CHECK(t.leader->state.garbage_of_node(NodeId{13}, ChunkId{}, 999).size() == ordered);
}

TEST_CASE("a tail that cannot be cut yet does not hold up those of sessions that end later") {
    MarkedChunks t;
    const std::vector<uint64_t> files{t.ino, t.fs.big_file(kRoot, "other", 100)};
    const std::vector<uint64_t> owners{t.fs.as, t.fs.session(2)};
    for (size_t i : {0, 1}) {
        t.fs.as = owners[i];
        for (uint64_t cut = 1; cut <= kMaxShrinkMarks; ++cut) {
            t.fs.truncate(files[i], 1000);
            REQUIRE(errc(t.fs.truncate(files[i], cut)) == Errc::ok);
        }
        REQUIRE(t.fs.truncate(files[i], 500).errc == 0);
        REQUIRE(t.fs.allocate(files[i], 0, 1).errc == 0);
        t.fs.fence(owners[i]);
        t.fs.end(owners[i]);
        REQUIRE(t.fs.sm->grower(InodeId{files[i]}));
    }
    const ChunkRow other = *t.fs.sm->chunk_at(InodeId{files[1]}, 0);
    wire::ApplyTrimMarksT trim;
    trim.chunks = {other.id.value};
    trim.epochs = {other.epoch.value};
    REQUIRE(t.fs.command(trim).changes == 1);
    t.fs.cleanup();
    CHECK(t.fs.sm->grower(InodeId{files[0]}));
    CHECK(!t.fs.sm->grower(InodeId{files[1]}));
}

}  // namespace lumeofs::metad
