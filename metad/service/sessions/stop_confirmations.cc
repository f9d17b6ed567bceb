// SPDX-License-Identifier: Apache-2.0
#include "metad/service/sessions/stop_confirmations.h"

#include <set>

#include "common/base/planted_bug.h"
#include "common/base/text.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kHoldingTextMax = 120;
constexpr size_t kConfirmationsPerTick = 1'000;

uint64_t stop_in_force(const Leader& leader) {
    const auto stop = record::ClusterStop::load(leader.records());
    return stop ? stop->id() : 0;
}

// One that fails is proposed again at the next occasion.
void change_confirmation(Leader& leader, LiveSession& session, const RecordChange& change) {
    session.stop.is_recording = true;
    leader.propose(change, [&leader, id = session.id](const Status&) {
        if (LiveSession* same = leader.sessions.find(id)) same->stop.is_recording = false;
    });
}

}  // namespace

uint64_t note_stop_report(Leader& leader, LiveSession& session, const wire::RenewT& renewal) {
    const uint64_t stop = stop_in_force(leader);
    LiveSession::Stop& state = session.stop;
    state.can_confirm = renewal.confirms_stops;
    const bool has_heard = !state.can_confirm || renewal.stop == stop;
    const bool holds = state.can_confirm ? !renewal.holding.empty() : renewal.unwritten_bytes > 0;
    state.claimed = has_heard && !holds ? stop : 0;
    state.holding = has_heard ? excerpt(renewal.holding, kHoldingTextMax) : "";
    if (stop != 0 && !(has_heard && holds)) return stop;
    state.confirmed = 0;
    if (!state.is_recording && record::StopConfirmation::exists(leader.records(), session.id))
        change_confirmation(leader, session, record::StopConfirmation{session.id}.erase());
    return stop;
}

void accept_stop_confirmations(Leader& leader) {
    const uint64_t stop = stop_in_force(leader);
    const std::set<SessionId> writers = leader.leases.writers();
    size_t proposed = 0;
    for (auto& [id, session] : leader.sessions) {
        LiveSession::Stop& state = session.stop;
        const bool claims = state.claimed == stop || planted_bug("metad.stop_trusts_no_lease");
        if (!claims || session.ending || writers.contains(id)) continue;
        if (!state.can_confirm) {
            if (session.lapse == Lapse::none) state.confirmed = stop;
        } else if (!leader.format().has(Feature::confirmed_stops)) {
            state.confirmed = stop;
        } else if (!state.is_recording && !record::StopConfirmation::exists(leader.records(), id)) {
            change_confirmation(leader, session, record::StopConfirmation{id}.save());
            if (++proposed == kConfirmationsPerTick) break;
        }
    }
}

bool has_confirmed_stop(const Leader& leader, const LiveSession& session) {
    if (!session.stop.holding.empty()) return false;
    return record::StopConfirmation::exists(leader.records(), session.id) ||
           (session.stop.confirmed != 0 && session.stop.confirmed == stop_in_force(leader));
}

}  // namespace lumeofs::metad
