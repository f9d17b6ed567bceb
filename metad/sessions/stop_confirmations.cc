// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/stop_confirmations.h"

#include <set>

#include "common/base/planted_bug.h"
#include "common/base/text.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kHoldingTextMax = 120;
constexpr size_t kConfirmationsPerTick = 1'000;

uint64_t stop_in_force(const LeaderCore& leader) {
    const auto stop = record::ClusterStop::load(leader.records());
    return stop ? stop->id() : 0;
}

// One that fails is proposed again at the next occasion.
void change_confirmation(Clients& clients, LiveSession& session, const RecordChange& change) {
    session.stop.is_recording = true;
    clients.leader.propose(change, [&clients, id = session.id](const Status&) {
        if (LiveSession* same = clients.sessions.find(id)) same->stop.is_recording = false;
    });
}

}  // namespace

uint64_t note_stop_report(Clients& clients, LiveSession& session, const wire::RenewT& renewal) {
    const uint64_t stop = stop_in_force(clients.leader);
    LiveSession::Stop& state = session.stop;
    const bool has_heard = renewal.stop == stop, holds = !renewal.holding.empty();
    state.claimed = has_heard && !holds ? stop : 0;
    state.holding = has_heard ? excerpt(renewal.holding, kHoldingTextMax) : "";
    if (stop != 0 && !(has_heard && holds)) return stop;
    if (!state.is_recording &&
        record::StopConfirmation::exists(clients.leader.records(), session.id))
        change_confirmation(clients, session, record::StopConfirmation{session.id}.erase());
    return stop;
}

void accept_stop_confirmations(Clients& clients) {
    const uint64_t stop = stop_in_force(clients.leader);
    const std::set<SessionId> writers = clients.leases.writers();
    size_t proposed = 0;
    for (auto& [id, session] : clients.sessions) {
        LiveSession::Stop& state = session.stop;
        const bool claims = state.claimed == stop || planted_bug("metad.stop_trusts_no_lease");
        if (!claims || session.ending || writers.contains(id)) continue;
        if (!state.is_recording &&
            !record::StopConfirmation::exists(clients.leader.records(), id)) {
            change_confirmation(clients, session, record::StopConfirmation{id}.save());
            if (++proposed == kConfirmationsPerTick) break;
        }
    }
}

bool has_confirmed_stop(const LeaderCore& leader, const LiveSession& session) {
    return session.stop.holding.empty() &&
           record::StopConfirmation::exists(leader.records(), session.id);
}

}  // namespace lumeofs::metad
