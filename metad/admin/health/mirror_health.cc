// SPDX-License-Identifier: Apache-2.0
// The facts and problems of a mirrored or read-only volume.
#include "common/base/volume_words.h"
#include "metad/admin/health/diagnose.h"
#include "metad/admin/health/gather.h"
#include "metad/leader/exports.h"
#include "metad/service/mirror_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kMirrorTroubleTold = 15 * kSecond;

}  // namespace

std::string volume_of(const Leader& leader) {
    return name_of_group(*leader.cluster, leader.settings.group);
}

std::optional<MirrorFacts> mirror_facts(const LeaderParts& at) {
    const wire::MirrorStateT mirror = at.leader.state.mirror();
    if (mirror.role == wire::MirrorRole::none) return std::nullopt;
    const bool is_heard = at.mirror.hears_program();
    const wire::MirrorReportT report = is_heard ? at.mirror.report() : wire::MirrorReportT();
    const Nanos since = mirror.common.number() != 0 ? mirror.common.taken_ns() : mirror.since_ns;
    MirrorFacts facts;
    facts.serves = mirror.role == wire::MirrorRole::serving;
    facts.is_deposed = mirror.role == wire::MirrorRole::deposed;
    facts.is_split = facts.is_deposed || (facts.serves && report.is_split);
    facts.every = mirror.every_ns;
    // Of a cut from the future, only a lower bound is known.
    const Nanos age = at.leader.loop.wall_now() - since;
    facts.lag = age < -kMinute ? at.mirror.silent_for() : std::max<Nanos>(0, age);
    facts.trouble = is_heard ? sentence_for_volume(report.trouble, volume_of(at.leader))
                             : "lumeofs-mirror is not reporting";
    if (!facts.trouble.empty() && mirror.common.snapshot() == 0 && mirror.common.number() != 0)
        facts.trouble += "; its snapshots were deleted to free space, so it will resync";
    facts.trouble_for = is_heard ? 0 : std::min(at.mirror.silent_for(), facts.lag);
    facts.left_bytes = report.left_bytes;
    facts.cut_stall = report.cut_stall_ns;
    return facts;
}

void diagnose_mirror(const Facts& facts, std::vector<Problem>& found) {
    const MirrorFacts mirror = facts.mirror.value_or(MirrorFacts());
    if (facts.fenced_for) {
        const bool follows = facts.mirror && !mirror.serves;
        found.push_back({"SYNCER_ONLY",
                         "",
                         follows ? "the other site is the primary for this volume"
                                 : "the volume is read-only for clients"});
        found.back().age = *facts.fenced_for;
        if (follows && !mirror.is_deposed)
            found.back().next = {{"no action is needed; to see the mirror", "lumeofs mirror"}};
        if (mirror.is_deposed)
            found.back().next = {{"see the recovery steps", "lumeofs explain MIRROR_SPLIT"}};
    }
    if (mirror.is_split) {
        found.push_back({"MIRROR_SPLIT",
                         "",
                         mirror.is_deposed ? "the other site was promoted to replace this one"
                                           : "the former primary site is back online"});
    } else if (!mirror.trouble.empty()) {
        found.push_back(
            {"MIRROR_STOPPED",
             "",
             fmt::format("the mirror is {} behind: {}", time_text(mirror.lag), mirror.trouble)});
        found.back().age = mirror.trouble_for;
        found.back().told_after = kMirrorTroubleTold;
    } else if (mirror.lag > 2 * mirror.every + kMinute) {
        found.push_back({"MIRROR_LATE",
                         "",
                         fmt::format("the mirror is {} behind, with up to {} to copy",
                                     time_text(mirror.lag),
                                     size_text(mirror.left_bytes))});
    }
}

}  // namespace lumeofs::metad
