// SPDX-License-Identifier: Apache-2.0
// A primary has lost members: these go on.
#include "metad/chunks/configs/config_service.h"

#include <optional>

#include "common/wire/write_name.h"
#include "tests/unit/metad/service/leader_fixture.h"

namespace lumeofs::metad {
namespace {

struct Fixture : LeaderFixture {
    Fixture() {
        ino = fs.big_file(kRoot, "f", 100);
        const ChunkRow now = row();
        primary = now.members[0];
        others = {now.members[1], now.members[2]};
    }
    ChunkRow row() { return *fs.sm->chunk_at(InodeId{ino}, 0); }
    void set_members(const std::vector<NodeId>& members) {
        wire::ApplyConfigChangesT op;
        op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(row())));
        op.changes[0]->members.clear();
        op.changes[0]->joiner = 0;
        for (NodeId node : members) op.changes[0]->members.push_back(node.value);
        REQUIRE(fs.command(op).changes == 1);
    }
    void set_joiner(NodeId node) {
        wire::ApplyConfigChangesT op;
        op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(row())));
        op.changes[0]->joiner = node.value;
        op.changes[0]->raise_epoch = false;
        REQUIRE(fs.command(op).changes == 1);
    }
    // The members after the primary's report.
    std::vector<NodeId> report(const std::vector<NodeId>& failed, Errc why) {
        wire::ReportMembersT report;
        report.node = row().members[0].value;
        auto failure = std::make_unique<wire::MemberFailureT>();
        failure->chunk = row().id.value;
        failure->epoch = row().epoch.value;
        for (NodeId node : failed) failure->failed.push_back(node.value);
        failure->errc = static_cast<uint16_t>(why);
        report.failures.push_back(std::move(failure));
        told.reset();
        configs.report_members(report, [this](const wire::ConfigReplyT& reply) {
            told = static_cast<Errc>(reply.errc);
        });
        run();
        return row().members;
    }
    void beat(NodeId id) { leader->chunkds.nodes.at(id).last_beat = loop.now(); }

    ConfigService configs{leader->chunkds};
    std::optional<Errc> told;  // ok: the configuration stands, and there is no room
    uint64_t ino = 0;
    NodeId primary;
    std::vector<NodeId> others;
};

using Nodes = std::vector<NodeId>;

}  // namespace

TEST_CASE(
    "a primary whose copy ends earlier than another one lets the next member lead, and stays") {
    Fixture t;
    for (NodeId node : {t.primary, t.others[0], t.others[1]}) t.beat(node);
    CHECK(t.report({t.primary}, Errc::gap) == Nodes{t.others[0], t.others[1], t.primary});
    CHECK(t.leader->chunkds.nodes.at(t.others[0]).orders_of(wire::OrderKind::adopt) == 1);
}

TEST_CASE("a copy that ends later is waited for while its node is away") {
    Fixture t;
    t.beat(t.primary);
    for (NodeId node : t.others) t.kill(node.value);
    const Nodes before = t.row().members;
    CHECK(t.report({t.primary}, Errc::gap) == before);
}

TEST_CASE("a joiner that has what all members have lost leads, unless a commit names more") {
    Fixture t;
    t.set_members({t.primary, t.others[0]});
    t.set_joiner(t.others[1]);
    wire::ReportMembersT report;
    report.node = t.primary.value;
    auto failure = std::make_unique<wire::MemberFailureT>();
    failure->chunk = t.row().id.value;
    failure->epoch = t.row().epoch.value;
    failure->errc = static_cast<uint16_t>(Errc::nodata);
    failure->left = to_wire_ptr(WriteName{t.row().epoch, Incarnation{1}, 7});
    failure->holder = t.others[1].value;
    report.failures.push_back(std::move(failure));
    t.configs.report_members(report, [](const wire::ConfigReplyT&) {});
    t.run();
    CHECK(t.row().members == Nodes{t.others[1], t.primary, t.others[0]});
    CHECK(!t.row().joiner);
    CHECK(t.row().went_on == t.row().epoch);  // what it has not is told to who commits it
}

TEST_CASE(
    "a primary that reaches nobody hands over to members that are heard, not to leases [37]") {
    Fixture t;
    t.loop.run_for(2500 * kMillisecond);  // both died at once; their leases run
    t.beat(t.primary);
    REQUIRE(t.leader->chunkds.nodes.usable(t.others[0]));
    CHECK(t.report(t.others, Errc::disconnected) == Nodes{t.primary, t.others[0], t.others[1]});
    t.beat(t.others[0]);
    CHECK(t.report(t.others, Errc::disconnected) == Nodes{t.primary, t.others[0], t.others[1]});
    t.beat(t.others[0]);
    t.beat(t.others[1]);
    CHECK(t.report(t.others, Errc::disconnected) == t.others);
}

TEST_CASE("who is cut off from one after the other hands over, and is taken out [37]") {
    Fixture t;
    const auto all_beat = [&] {
        for (NodeId node : {t.primary, t.others[0], t.others[1]}) t.beat(node);
    };
    all_beat();
    CHECK(t.report({t.others[1]}, Errc::disconnected) == Nodes{t.primary, t.others[0]});
    all_beat();
    CHECK(t.report({t.others[0]}, Errc::disconnected) == Nodes{t.others[0], t.primary});
    all_beat();
    CHECK(t.report({t.primary}, Errc::disconnected) ==
          Nodes{t.others[0], t.primary});  // until another is filled
    t.set_joiner(t.others[1]);
    t.set_members({t.others[0], t.primary, t.others[1]});
    all_beat();
    CHECK(t.report({t.primary}, Errc::disconnected) == t.others);
    for (const Candidate& one : t.leader->chunkds.candidates()) {
        CHECK(one.usable == (one.node != t.primary));
    }
    t.loop.run_for(20 * kSecond);
    all_beat();
    CHECK(t.leader->chunkds.complaints.about(t.primary, t.loop.now()) == 0);
}

TEST_CASE(
    "a cut through the middle of the chunkds leaves nobody cut off, and new chunks find a place") {
    Fixture t;
    t.register_node(14);
    t.revive(14);
    for (uint64_t left : {11, 12}) {
        for (uint64_t right : {13, 14}) {
            t.leader->chunkds.complaints.note(NodeId{left}, NodeId{right}, t.loop.now());
        }
    }
    for (const Candidate& one : t.leader->chunkds.candidates()) CHECK(one.usable);
}

TEST_CASE("a chunkd whose last disk has failed is not one without room") {
    Fixture t;
    LiveNode& node = t.leader->chunkds.nodes.at(t.primary);
    node.total_bytes = node.free_bytes = 0;
    for (const Candidate& one : t.leader->chunkds.candidates()) {
        CHECK(one.usable == (one.node != t.primary));
    }
}

TEST_CASE(
    "who is cut off hands over to a member that is there, and stays while too few others are") {
    Fixture t;
    t.register_node(14);
    t.revive(14);
    for (NodeId node : {t.primary, t.others[0], t.others[1], NodeId{14}}) t.beat(node);
    t.leader->chunkds.complaints.note(t.primary, NodeId{14}, t.loop.now());
    t.kill(t.others[0].value);  // nobody has noticed yet
    CHECK(t.report({t.others[1]}, Errc::disconnected) ==
          Nodes{t.others[1], t.others[0], t.primary});
}

TEST_CASE("a copy too many is kept until all members have shown that they have lost nothing") {
    Fixture t;
    t.register_node(14);
    t.revive(14);
    const NodeId surplus = t.others[1];
    t.set_members({t.primary, t.others[0]});
    t.set_joiner(NodeId{14});
    t.set_members({t.primary, t.others[0], NodeId{14}});
    REQUIRE(t.row().absent == Nodes{surplus});
    LiveNode& back = t.leader->chunkds.nodes.at(surplus);
    const uint64_t chunk = t.row().id.value, epoch = t.row().epoch.value;
    const auto acknowledge = [&] {
        back.removals[ChunkId{chunk}] = {t.row().epoch, 0};
        t.configs.acknowledged(surplus, {chunk, epoch});
    };
    const auto later = [&](Nanos time) {
        t.loop.run_for(time);
        t.configs.tick();
        t.run();
        return t.row().absent.size();
    };
    t.leader->chunkds.nodes.at(t.primary).here_since = t.loop.now();  // all were started just now
    acknowledge();
    CHECK(later(kSecond) == 1);
    t.leader->chunkds.nodes.at(t.primary).lost = {chunk};
    CHECK(later(300 * kSecond) == 1);  // it may be the last one
    t.leader->chunkds.nodes.at(t.primary).lost = {};
    t.leader->chunkds.nodes.at(t.primary).names_all_lost = false;
    CHECK(later(300 * kSecond) == 1);
    t.leader->chunkds.nodes.at(t.primary).names_all_lost = true;
    later(kSecond);
    CHECK(later(70 * kSecond) == 0);
}

TEST_CASE("a configuration is in force for nobody before it is noted whom it has removed [3]") {
    Fixture t;
    const Epoch before = t.row().epoch;
    wire::ConfigChangeT change = change_of(t.row());
    change.members.pop_back();
    std::vector<wire::ConfigChangeT> changes;
    changes.push_back(std::move(change));
    t.configs.change(std::move(changes), [](const auto&) {});
    REQUIRE(t.loop.run_until([&] { return t.row().epoch != before; }, kSecond));
    CHECK(!t.configs.in_force(t.row()));
    t.run();
    CHECK(!t.configs.in_force(t.row()));  // it may serve still
    t.kill(t.others[1].value);
    CHECK(t.configs.in_force(t.row()));
}

TEST_CASE("below min_write_replicas nobody is removed that has a copy") {
    Fixture t;
    t.set_members({t.primary, t.others[0]});
    t.kill(t.others[1].value);
    CHECK(t.report({t.others[0]}, Errc::disconnected) == Nodes{t.primary, t.others[0]});
    CHECK(t.told == Errc::ok);  // the leader has answered: nobody else is to be asked
    CHECK(t.report({t.others[0]}, Errc::io) == Nodes{t.primary, t.others[0]});
    CHECK(t.report({t.others[0]}, Errc::not_found) == Nodes{t.primary});
}

TEST_CASE("a primary without a copy is removed, and one that is there leads") {
    Fixture t;
    t.kill(t.others[0].value);
    CHECK(t.report({t.primary}, Errc::not_found) == Nodes{t.others[1], t.others[0]});
}

TEST_CASE("a primary without a copy stays while nobody else is there") {
    Fixture t;
    t.set_members({t.primary, t.others[0]});
    t.kill(t.others[0].value);
    CHECK(t.report({t.primary}, Errc::not_found) == Nodes{t.primary, t.others[0]});
}

TEST_CASE("a member without room goes at once while enough others are well") {
    Fixture t;
    SUBCASE("the primary") { CHECK(t.report({t.primary}, Errc::nospc) == t.others); }
    SUBCASE("another") {
        CHECK(t.report({t.others[0]}, Errc::nospc) == Nodes{t.primary, t.others[1]});
    }
    SUBCASE("not if one of them is dead") {
        t.kill(t.others[1].value);
        CHECK(t.report({t.primary}, Errc::nospc).size() == 3);
    }
    SUBCASE("not if all are full") {
        CHECK(t.report({t.primary, t.others[0]}, Errc::nospc).size() == 3);
        CHECK(!t.row().joiner);
    }
}

TEST_CASE("nobody is told that there is no room while a dead member may have some") {
    Fixture t;
    t.kill(t.others[1].value);
    SUBCASE("it died") {}
    SUBCASE("it was stopped") { t.leader->chunkds.nodes.at(t.others[1]).goodbye = true; }
    SUBCASE("it had none") {
        t.leader->chunkds.nodes.at(t.others[1]).full = true;
        t.report({t.primary}, Errc::nospc);
        CHECK(t.told == Errc::ok);
        return;
    }
    t.report({t.primary}, Errc::nospc);
    CHECK(t.told == Errc::busy);  // it asks again
    t.loop.run_for(t.leader->config().duration(setting::kNodeTimeout));
    t.report({t.primary}, Errc::nospc);
    CHECK(t.told == Errc::ok);
}

TEST_CASE("who reports a chunk that nobody can lead is answered in time, and not remembered") {
    Fixture t;
    for (NodeId node : t.row().members) t.kill(node.value);
    wire::ReportChunkT report;
    report.chunk = t.row().id.value;
    report.ino = t.ino;
    report.epoch = t.row().epoch.value;
    report.node = t.primary.value;
    std::optional<Errc> answer;
    t.configs.client_report(
        report, SessionId{1}, [&](const auto& reply) { answer = reply.status().code(); });
    t.configs.tick();
    CHECK(!answer);
    t.loop.run_for(8 * kSecond);
    t.configs.tick();
    CHECK(answer == Errc::unavailable);  // it asks again
}

TEST_CASE("where too few would be left another copy is filled first, on a node with room") {
    Fixture t;
    t.set_members({t.primary, t.others[0]});
    t.leader->chunkds.nodes.at(t.others[1]).removals.clear();
    SUBCASE("there is one") {
        CHECK(t.report({t.primary}, Errc::nospc).size() == 2);
        CHECK(t.row().joiner == t.others[1]);
        CHECK(t.report({t.primary}, Errc::nospc).size() == 2);  // it is being filled
        CHECK(t.row().joiner == t.others[1]);
    }
    SUBCASE("there is none") {
        t.leader->chunkds.nodes.at(t.others[1]).free_bytes = kChunkSize - 1;
        CHECK(t.report({t.primary}, Errc::nospc).size() == 2);
        CHECK(!t.row().joiner);
    }
}

TEST_CASE("a new leader tells a node of a removal whose replica was written off [3]") {
    Fixture t;
    t.set_members({t.primary, t.others[0]});
    wire::ApplyConfigChangesT op;
    op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(t.row())));
    op.changes[0]->written_off = {t.others[1].value};
    REQUIRE(t.fs.command(op).changes == 1);
    REQUIRE(t.row().absent.empty());
    LiveNode& node = t.leader->chunkds.nodes.at(t.others[1]);
    node.absent_known = false;
    t.configs.read_absent(&node);
    CHECK(node.removals.contains(t.row().id));
}

TEST_CASE("a member that a new leader has not heard yet goes on before a dead one") {
    Fixture t;
    t.kill(t.primary.value);
    t.leader->chunkds.nodes.at(t.others[1]).last_beat = 0;
    const auto change = t.configs.promotion(t.row());
    REQUIRE(change);
    CHECK(change->members == std::vector{t.others[0].value, t.others[1].value});
}

}  // namespace lumeofs::metad
