// SPDX-License-Identifier: Apache-2.0
// The clients of all volumes, with their releases and load.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/office.h"

namespace lumeofs::metad {

struct AllClients {
    std::vector<Json> items;           // as GET /sessions gives them, each with its `volume`
    std::vector<Json> silent_volumes;  // their clients are missing
};

// `then` comes within two seconds, possibly from inside.
void gather_clients(Office& at, std::function<void(const AllClients&)> then);
// The fields of GET /sessions that the client has reported itself.
Json traffic_json(const ClientTraffic& traffic, Nanos now);

}  // namespace lumeofs::metad
