// SPDX-License-Identifier: Apache-2.0
// Members that are removed and filled again, with messages that are late or come twice.
#include "metad/chunks/configs/config_service.h"
#include "tests/unit/metad/service/one_chunk.h"

namespace lumeofs::metad {

TEST_CASE("the repeat of an old acknowledgement does not hide a newer removal [3]") {
    OneChunk t;
    auto first = t.report_lost();
    const std::vector<uint64_t> old = t.known();
    REQUIRE(t.node(t.lost)->beat().removals.size() == 1);  // told
    // It acknowledges. metad gets that heartbeat; its answer does not come back, so the chunkd will
    // say it again (MetadDuties::on_beat_lost).
    t.node(t.lost)->beat(old);
    REQUIRE(t.box.wait<wire::ConfigReply>(first).grants.size() == 1);
    // Meanwhile the primary fills it again, it is a member, and fails once more.
    REQUIRE(t.announced());
    t.tell(t.filled());
    REQUIRE(t.row().members.size() == 3);
    auto second = t.report_lost();
    const uint64_t removed_at = t.row().epoch.value;
    const auto reply = t.node(t.lost)->beat(old);
    const bool told =
        std::any_of(reply.removals.begin(), reply.removals.end(), [&](const auto& one) {
            return one->chunk == t.chunk && one->epoch == removed_at;
        });
    CHECK((told || reply.lease_ns == 0));  // never renewed without having been told
    t.box.run(10 * kMillisecond);
    CHECK(*second == nullptr);  // the primary may go on without it only when it knows
    t.node(t.lost)->beat(t.known());
    CHECK(t.box.wait<wire::ConfigReply>(second).grants.size() == 1);
}

TEST_CASE("a joiner that was given up becomes a member only by a later filling [11]") {
    OneChunk t;
    t.lose_and_announce();
    // The primary has filled it and says so. That frame is held up on its way.
    const wire::JoinDoneT late = t.filled();
    t.node(t.lost).reset();  // it dies with its disk
    for (int i = 0; i < 20 && t.row().joiner; ++i) {
        t.all_beat();
        t.box.run(500 * kMillisecond);
    }
    REQUIRE(!t.row().joiner);
    for (auto& one : t.nodes) {
        if (!one) one = std::make_unique<BoxChunkd>(t.box, t.lost);  // it comes back, empty
    }
    REQUIRE(t.announced());
    t.tell(late);
    CHECK(t.row().members.size() == 2);
    t.tell(t.filled());
    CHECK(t.row().members.size() == 3);
}

TEST_CASE("what an earlier start of the primary said makes no member [11]") {
    OneChunk t;
    t.lose_and_announce();
    const wire::JoinDoneT late = t.filled();
    t.restart(t.primary);
    t.tell(late);
    CHECK(t.row().members.size() == 2);
    CHECK(t.row().joiner.value == t.lost);
    REQUIRE(t.announced());
    t.tell(t.filled());
    CHECK(t.row().members.size() == 3);
}

TEST_CASE("nobody but the removed is told of a configuration that is not in force [3]") {
    OneChunk t;
    auto waiting = t.report_lost();
    const auto get = [&t] {
        wire::GetConfigsT op;
        op.node = t.primary;
        op.chunks = {t.chunk, 999};
        return t.box.wait<wire::ConfigReply>(
            t.node(t.primary)->ask<wire::ConfigReply>(std::move(op)));
    };
    const wire::ConfigReplyT early = get();  // it is told the rest, and holds up nobody
    CHECK(early.grants.empty());
    CHECK(early.unknown == std::vector<uint64_t>{999});
    wire::ChunkReportT report;
    report.node = t.primary;
    report.incarnation = t.node(t.primary)->incarnation;
    report.end = UINT64_MAX;
    report.chunks.push_back(std::make_unique<wire::HeldChunkT>());
    report.chunks[0]->chunk = t.chunk;
    report.chunks[0]->epoch = 1;
    CHECK(
        t.box.wait<wire::ConfigReply>(t.node(t.primary)->ask<wire::ConfigReply>(std::move(report)))
            .grants.empty());
    t.box.run(kSecond);
    CHECK(*waiting == nullptr);
    t.node(t.lost)->beat(t.known());
    CHECK(get().grants.size() == 1);
    CHECK(t.box.wait<wire::ConfigReply>(waiting).grants.size() == 1);
}

TEST_CASE("the order to remove a copy is withdrawn when the node is to have one again") {
    OneChunk t;
    const auto waiting = t.report_lost();
    auto change = [&](std::vector<uint64_t> written_off, uint64_t joiner) {
        wire::ApplyConfigChangesT op;
        op.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(t.row())));
        op.changes[0]->written_off = std::move(written_off);
        op.changes[0]->joiner = joiner;
        op.changes[0]->raise_epoch = joiner == 0;
        REQUIRE(t.box.fs.command(op).changes == 1);
    };
    auto is_ordered = [&] {
        const auto orders = t.node(t.lost)->beat().orders;
        return std::any_of(orders.begin(), orders.end(), [&](const auto& order) {
            return order->kind == wire::OrderKind::remove_chunk && order->grant->chunk == t.chunk;
        });
    };
    change({t.lost}, 0);
    CHECK(is_ordered());
    change({}, t.lost);
    CHECK(!is_ordered());
}

}  // namespace lumeofs::metad
