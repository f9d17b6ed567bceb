// SPDX-License-Identifier: Apache-2.0
// The quotas of directories, users and groups as the API and `lumeofs status` show them.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/diagnose.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

// The usage, limits and state of an account, which follow the fields of `subject`.
Json quota_json(Leader& leader, InodeId account, Json subject);
Json owner_quota_json(Leader& leader, InodeId account);

FullQuotas gather_full_quotas(Leader& leader);
void diagnose_quotas(const Facts& facts, std::vector<Problem>& found);  // pure

}  // namespace lumeofs::metad
