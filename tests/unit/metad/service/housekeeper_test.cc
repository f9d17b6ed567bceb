// SPDX-License-Identifier: Apache-2.0
// Repair: as many copies at a time as a node may be filled with, the next when one is done, and
// chunks that have to wait do not hold up the others.
#include "metad/chunks/repair/housekeeper.h"

#include "metad/chunks/configs/join_commits.h"
#include "metad/sessions/session_service.h"
#include "tests/unit/metad/service/leader_fixture.h"

namespace lumeofs::metad {
namespace {

struct KeptHouse : LeaderFixture {
    // A chunk whose members are these.
    ChunkId chunk(const std::vector<uint64_t>& members) {
        const uint64_t ino = fs.big_file(kRoot, "f" + std::to_string(++files), file_size);
        const ChunkRow row = *fs.sm->chunk_at(InodeId{ino}, 0);
        wire::ApplyConfigChangesT op;
        op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(row)));
        op.changes[0]->members = members;
        REQUIRE(fs.command(op).changes == 1);
        return row.id;
    }
    size_t joiners() {
        size_t count = 0;
        for (const ChunkRow& row : fs.sm->chunks(ChunkId{}, 10'000)) count += row.joiner ? 1 : 0;
        return count;
    }
    // Dead for longer than node_timeout.
    void lose(uint64_t id) {
        LiveNode& node = leader->chunkds.nodes.at(NodeId{id});
        node.lease_until = loop.now();
        node.last_beat = loop.now() - leader->config().duration(setting::kNodeTimeout);
    }
    // Beats of the leader; joiners are filled at once.
    void beats(int count) {
        for (int i = 0; i < count; ++i) {
            loop.run_for(kSecond);
            for (auto& [id, node] : leader->chunkds.nodes) {
                if (node.lease_until > loop.now()) node.last_beat = loop.now();
            }
            housekeeper.tick();
            configs.tick();
            run();
            finish_one();
        }
    }
    bool has(ChunkId chunk, uint64_t node) {
        const auto members = fs.sm->chunk(chunk)->members;
        return std::find(members.begin(), members.end(), NodeId{node}) != members.end();
    }
    void joined() {
        housekeeper.joined();
        run();
    }
    void finish_one() { finish(1); }
    void finish(size_t count) {
        for (const ChunkRow& row : fs.sm->chunks(ChunkId{}, 10'000)) {
            if (!row.joiner) continue;
            wire::JoinDoneT done;
            done.node = row.members[0].value;
            done.chunk = row.id.value;
            done.epoch = row.epoch.value;
            done.joiner = row.joiner.value;
            done.incarnation = leader->chunkds.nodes.at(row.members[0]).incarnation.value;
            done.ok = true;
            joins.report(done, [](const wire::ConfigReplyT&) {});
            if (--count == 0) break;
        }
        run();
    }
    ConfigService configs{leader->chunkds};
    JoinCommits joins{leader->chunkds, configs};
    SessionService sessions{leader->clients,
                            std::bind_front(&ConfigService::client_report, &configs)};
    Housekeeper housekeeper{
        leader->chunkds, configs, [this] { return sessions.recovery().is_running(); }};
    int files = 0;
    uint64_t file_size = 100;
};

}  // namespace

TEST_CASE("a node is filled with a few chunks at a time, and with the next when one is done") {
    KeptHouse t;
    t.file_size = kChunkSize;
    for (int i = 0; i < 40; ++i) t.chunk({11, 12});
    t.joined();
    const size_t most = t.leader->settings.joins_per_node;
    CHECK(t.joiners() == most);
    CHECK(t.leader->chunkds.nodes.find(NodeId{11})->orders.size() == most);
    t.joined();
    CHECK(t.joiners() == most);
    t.finish_one();
    CHECK(t.joiners() == most - 1);
    t.joined();
    CHECK(t.joiners() == most);
}

TEST_CASE("the copies to a node are bounded by their bytes") {
    using Case = std::pair<uint64_t, size_t>;
    for (const Case& one : {Case{8'192, 256}, Case{1 << 20, 32}}) {
        KeptHouse t;
        t.file_size = one.first;
        for (size_t i = 0; i < one.second + 10; ++i) t.chunk({11, 12});
        t.joined();
        t.loop.run_for(kSecond / 2);
        CHECK(t.joiners() == one.second);
    }
}

TEST_CASE("the small chunks of a dead node are repaired in batches, within one beat") {
    KeptHouse t;
    t.register_node(14);
    t.revive(14);
    for (int i = 0; i < 600; ++i) t.chunk({11, 12, 13});
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    t.lose(13);
    t.housekeeper.tick();
    for (int i = 0; i < 8; ++i) {
        t.loop.run_for(100 * kMillisecond);
        t.finish(SIZE_MAX);
        t.joined();
    }
    CHECK(t.fs.sm->chunks_of_node(NodeId{14}, {}, 1'000).size() == 600);
    CHECK(t.fs.sm->totals().under_replicated == 0);
    CHECK(t.leader->chunkds.pace.under_way().empty());
    CHECK(t.consensus.proposed <= 30);
    const uint64_t read = t.fs.sm->rows_read();
    t.loop.run_for(10 * kSecond);
    CHECK(t.fs.sm->rows_read() - read < 2'000);  // the rounds end
}

TEST_CASE("one command removes a dead member and names its replacement") {
    KeptHouse t;
    t.register_node(14);
    t.revive(14);
    const std::vector chunks{t.chunk({11, 12, 13}), t.chunk({13, 11, 12})};
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    t.lose(13);
    const auto before = t.consensus.proposed;
    t.joined();
    t.loop.run_for(100 * kMillisecond);
    CHECK(t.consensus.proposed == before + 1);
    for (const ChunkId chunk : chunks) {
        CHECK(!t.has(chunk, 13));
        CHECK(t.fs.sm->chunk(chunk)->joiner == NodeId{14});
    }
    CHECK(t.leader->chunkds.nodes.at(NodeId{11}).orders_of(wire::OrderKind::fill_joiner) == 2);
}

TEST_CASE("repair refills an old replica only if no other server is better spread") {
    for (const bool has_free_zone : {true, false}) {
        KeptHouse t;
        const ChunkId chunk = t.chunk({11, 12});  // 13 has an old replica
        for (const uint64_t id : {12, 13, 14}) {
            wire::ApplyNodeT node;
            node.node = node.uuid_low = id;
            node.role = static_cast<uint8_t>(Role::chunkd);
            node.new_incarnation = true;
            node.attempt = 100 + id;
            node.zone = id == 14 && has_free_zone ? "b" : "a";
            REQUIRE(t.fs.command(node).errc == 0);
            t.revive(id);
        }
        t.joined();
        CHECK(t.fs.sm->chunk(chunk)->joiner.value == (has_free_zone ? 14 : 13));
    }
}

TEST_CASE("every chunkd that dies for good is replaced, not only the first") {
    KeptHouse t;
    for (uint64_t id : {14, 15, 16}) {
        t.register_node(id);
        t.revive(id);
    }
    const ChunkId a = t.chunk({11, 12, 13});
    t.fs.nodes = {12, 13, 14};
    const ChunkId b = t.chunk({12, 13, 14});
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    t.lose(11);
    t.beats(10);
    CHECK(!t.has(a, 11));
    CHECK(t.fs.sm->chunk(a)->members.size() == 3);
    t.lose(12);
    t.beats(40);
    CHECK(!t.has(a, 12));
    CHECK(!t.has(b, 12));
    CHECK(t.fs.sm->chunk(b)->members.size() == 3);
}

TEST_CASE("a chunkd that was stopped cleanly keeps its chunks for ten minutes") {
    KeptHouse t;
    t.register_node(14);
    t.revive(14);
    const ChunkId chunk = t.chunk({11, 12, 13});
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    t.lose(13);
    t.leader->chunkds.nodes.at(NodeId{13}).last_beat = t.loop.now();
    t.leader->chunkds.nodes.at(NodeId{13}).goodbye = true;
    t.beats(590);
    CHECK(t.has(chunk, 13));
    t.beats(20);
    CHECK(!t.has(chunk, 13));
}

TEST_CASE(
    "a primary hears of its chunk without a member only when that may not serve any more [3]") {
    KeptHouse t;
    for (uint64_t id : {14, 15}) {  // to fill instead of the one that is lost
        t.register_node(id);
        t.revive(id);
    }
    const ChunkId chunk = t.chunk({11, 12, 13});
    wire::ReportMembersT report;
    report.node = 11;
    report.failures.push_back(std::make_unique<wire::MemberFailureT>());
    report.failures[0]->chunk = chunk.value;
    report.failures[0]->epoch = t.fs.sm->chunk(chunk)->epoch.value;
    report.failures[0]->failed.push_back(13);
    report.failures[0]->errc = static_cast<uint16_t>(Errc::disconnected);
    bool told = false;
    t.configs.report_members(report, [&](const wire::ConfigReplyT&) { told = true; });
    t.run();
    for (int i = 0; i < 3; ++i) t.joined();
    REQUIRE(!told);  // its lease runs, and it has not acknowledged
    CHECK(t.leader->chunkds.nodes.at(NodeId{11}).orders.empty());
    t.configs.acknowledged(NodeId{13}, {chunk.value, t.fs.sm->chunk(chunk)->epoch.value});
    CHECK(told);
    for (int i = 0; i < 3; ++i) t.joined();
    CHECK(t.leader->chunkds.nodes.at(NodeId{11}).orders.size() == 1);
}

TEST_CASE(
    "nobody is filled from a lost chunk; who was taken out of it is asked whether he has it") {
    KeptHouse t;
    t.register_node(14);
    t.revive(14);
    const ChunkId two = t.chunk({11, 12});  // 13 was taken out
    const ChunkId three = t.chunk({11, 12, 13});
    t.leader->chunkds.nodes.at(NodeId{11}).lost = {two.value, three.value};
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    t.lose(12);
    std::set<uint64_t> joiners;
    for (int i = 0; i < 20; ++i) {
        t.loop.run_for(kSecond);
        t.housekeeper.tick();
        t.run();
        joiners.insert(t.fs.sm->chunk(two)->joiner.value);
    }
    CHECK(joiners == std::set<uint64_t>{0, 13});  // not for ever: others may have it
    CHECK(t.has(three, 12));                      // it may have what the others lost
    t.leader->chunkds.nodes.at(NodeId{11}).lost = {};
    t.beats(10);
    CHECK(t.fs.sm->chunk(two)->members.size() == 3);
}

TEST_CASE("a chunk whose only member is dead begins elsewhere, if nothing was promised of it") {
    KeptHouse t;
    const ChunkId empty = t.chunk({11});
    const ChunkId committed = t.chunk({11});
    const ChunkId answered = t.chunk({11, 12});  // min_write_replicas: may hold uncommitted writes
    wire::CommitWriteT commit;
    commit.ino = t.fs.sm->chunk(committed)->owner.value;
    commit.size = 100;
    commit.written.emplace_back(
        committed.value, t.fs.sm->chunk(committed)->epoch.value, wire::WriteName(1, 11, 1));
    REQUIRE(t.fs.mutate(commit).errc == 0);
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    for (uint64_t id : {11, 12}) {
        t.leader->chunkds.nodes.at(NodeId{id}).last_beat = t.loop.now();
        t.kill(id);
    }
    t.beats(10);
    CHECK(t.fs.sm->chunk(empty)->members == std::vector{NodeId{11}});  // it may come back soon
    t.lose(11);
    t.lose(12);
    t.beats(10);
    CHECK(t.fs.sm->chunk(empty)->members[0] == NodeId{13});
    CHECK(t.fs.sm->chunk(committed)->members == std::vector{NodeId{11}});
    CHECK(t.fs.sm->chunk(answered)->members == std::vector{NodeId{11}, NodeId{12}});
}

TEST_CASE("chunks that nothing can be done for do not hold up the others") {
    KeptHouse t;
    for (int i = 0; i < 150; ++i) t.chunk({11});
    const ChunkId last = t.chunk({12});
    t.kill(11);
    for (int i = 0; i < 3; ++i) t.joined();
    CHECK(t.fs.sm->chunk(last)->joiner == NodeId{13});
}

TEST_CASE("nobody is given a file that is being freed") {
    KeptHouse t;
    const InodeId ino{t.fs.file(kRoot, "f")};
    t.fs.opened = {ino.value};
    REQUIRE(t.fs.unlink(kRoot, "f").errc == 0);
    t.sessions.orphans().tick();
    t.loop.run_for(2 * kSecond);
    t.sessions.orphans().tick();
    bool answered = false;
    t.leader->clients.leases.claim(SessionId{99}, ino, Claim::data, t.loop.now(), [&] {
        answered = true;
        CHECK(!t.fs.sm->inode(ino));
    });
    CHECK(!answered);
    t.run();
    CHECK(answered);
}

TEST_CASE("a dead node's chunks are copied, however many lost ones are sought meanwhile") {
    KeptHouse t;
    t.register_node(14);
    t.revive(14);
    const ChunkId cold = t.chunk({11, 12, 13});
    for (int i = 0; i < 1000; ++i) {
        t.leader->chunkds.nodes.at(NodeId{11}).lost.push_back(t.chunk({11, 12}).value);
    }
    t.loop.run_for(2 * t.leader->config().duration(setting::kNodeTimeout));
    t.lose(12);
    for (int i = 0; i < 10; ++i) {
        t.loop.run_for(kSecond);
        t.housekeeper.tick();
        t.run();
    }
    CHECK(!t.has(cold, 12));
}

}  // namespace lumeofs::metad
