// SPDX-License-Identifier: Apache-2.0
// What every daemon answers about its own process: who it is, its profiles, whom it reaches.
// single-thread: the loop.
#pragma once

#include "common/admin/router.h"
#include "common/env/http_companion.h"

namespace lumeofs {

// The fields of GET /status that metads and chunkds share. `http` may be null.
Json process_json(const std::string& name,
                  const Loop& loop,
                  const Transport& transport,
                  const HttpCompanion* http);
// `loop` and `transport` outlive the daemon.
void add_process_routes(Router& router, const std::string& name, Loop& loop, Transport& transport);

}  // namespace lumeofs
