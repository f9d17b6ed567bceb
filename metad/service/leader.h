// SPDX-License-Identifier: Apache-2.0
// Leader: the core of a leadership with its two halves, for the code that needs both.
// single-thread: the metad loop.
#pragma once

#include "metad/chunks/state/chunkds.h"
#include "metad/service/change_waits.h"
#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

struct Leader final : LeaderCore {
    Leader(Loop& loop_in,
           Consensus& consensus_in,
           StateMachine& state_in,
           const ServiceSettings& settings_in,
           Prng prng_in)
        : LeaderCore(loop_in, consensus_in, state_in, settings_in, prng_in) {
        chunkds.clients = &clients;
    }

    Chunkds chunkds{*this};
    Clients clients{*this, chunkds};
    ChangeWaits change_waits{*this};
};

}  // namespace lumeofs::metad
