// SPDX-License-Identifier: Apache-2.0
// Counts the files under an erasure-coding policy that stay replicated because they are too small.
// It walks the tree for the time of one request. single-thread: the metad loop.
#pragma once

#include "metad/admin/routes/user_scope.h"

namespace lumeofs::metad {

// `done` gets the field `too_small` of GET /policy, for the directories that `scope` may list.
void count_small_files(Leader& leader,
                       const UserScope& scope,
                       InodeId top,
                       const std::function<void(Json)>& done);

}  // namespace lumeofs::metad
