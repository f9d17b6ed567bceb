// SPDX-License-Identifier: Apache-2.0
// Tree jobs are started, cancelled and listed (metad/namespace/records/tree_job.h).
//
// A client sees and cancels only the jobs of the same key, export and user.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// A loaded job has its request, client and caller.
std::optional<wire::TreeJobT> load_tree_job(Tables& t, uint64_t id);
void save_tree_job(Tables& t, const wire::TreeJobT& job);
// Clones that have ended since `fenced_ns` run again, to remove their unfinished copies.
void reopen_unfinished_clones(Tables& t, Nanos fenced_ns);
Reply get_tree_jobs(Tables& t, const wire::CallerT& caller, const wire::GetTreeJobsT& op);

}  // namespace lumeofs::metad
