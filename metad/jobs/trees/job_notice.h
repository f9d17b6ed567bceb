// SPDX-License-Identifier: Apache-2.0
// The description of a tree job for the audit log and the events.
// single-thread: the metad loop.
#pragma once

#include "common/admin/json.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

// The arguments of POST /login/job. The paths come from the job's inodes, not from its client.
Json job_notice(Leader& leader, const wire::TreeJobT& job);

}  // namespace lumeofs::metad
