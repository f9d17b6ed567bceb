// SPDX-License-Identifier: Apache-2.0
// The status of a cluster without a leader: nobody knows it, so it is made from what each metad
// says of itself. `lumeofs` and a metad that is asked for the health judge alike. Pure.
#pragma once

#include "common/admin/api.h"

namespace lumeofs {

// `metads`: the answers to GET /raft/status, also the failed ones, each with its "address" added.
Json judge_group(const std::vector<ApiAnswer>& metads);

// The command that starts the installed daemon at `address`. `role`: "metad" or "chunkd".
std::string start_command(std::string_view role, const std::string& address);

}  // namespace lumeofs
