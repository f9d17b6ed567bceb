// SPDX-License-Identifier: Apache-2.0
// When the format of the cluster rises, and which commands wait for it.
#include "metad/admin/health/upgrade.h"

#include "common/base/release.h"
#include "tests/unit/metad/service/one_chunk.h"

namespace lumeofs::metad {

TEST_CASE("the format rises only when each node is known to have it, and to keep it") {
    const ReleaseReply ready{{"2", 2}};
    const auto hindrance = [&](uint64_t format, const std::optional<ReleaseReply>& last) {
        return judge_format(format, {{"master-1", ready}, {"datanode-1", last}}).hindrance;
    };
    CHECK(judge_format(1, {{"master-1", ready}}).newest == 2);
    CHECK(hindrance(1, ready) == "");
    CHECK(hindrance(1, std::nullopt).starts_with("datanode-1 does not say"));
    CHECK(hindrance(2, std::nullopt) == "");
    CHECK(hindrance(1, ReleaseReply{{"1", 1}}).ends_with("has no format 2"));
    CHECK(hindrance(1, ReleaseReply{{"2", 2, true}}).ends_with("is installed"));
}

TEST_CASE("the ten minutes of the format begin anew after each hindrance") {
    FormatClock clock;
    clock.note(true, kMinute);
    clock.note(true, 10 * kMinute);
    CHECK(clock.left(10 * kMinute) == kMinute);
    clock.note(false, 10 * kMinute);
    CHECK(!clock.left(11 * kMinute));
    clock.note(true, 12 * kMinute);
    CHECK(clock.left(21 * kMinute) == kMinute);
    CHECK(clock.left(23 * kMinute) == 0);
}

TEST_CASE("a leader proposes no command that the format lacks") {
    OneChunk t;
    const LogIndex before = t.box.fs.sm->applied();
    Status answer;
    const auto later =
        static_cast<wire::DirectiveKind>(static_cast<int>(wire::DirectiveKind::MAX) + 1);
    t.box.service->leader()->propose(RecordChange({.kind = later}),
                                     [&](const Status& status) { answer = status; });
    t.box.run(kMillisecond);
    CHECK(answer.code() == Errc::nosys);
    CHECK(t.box.fs.sm->applied() == before);
}

}  // namespace lumeofs::metad
