// SPDX-License-Identifier: Apache-2.0
// QuotaScope: the quotas that apply in a leased directory. The leader ends the lease before any
// further quota applies. Pure.
#pragma once

#include <memory>
#include <vector>

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

struct QuotaScope {
    std::vector<InodeId> directories;  // with a quota, the nearest first
    bool has_owner_quotas = false;
};
using QuotaScopePtr = std::shared_ptr<const QuotaScope>;  // null: no quota applies

inline QuotaScopePtr quota_scope_of(const wire::MetaReplyT& survey) {
    if (survey.quota_states.empty() && !survey.owner_quotas) return nullptr;
    auto scope = std::make_shared<QuotaScope>();
    scope->has_owner_quotas = survey.owner_quotas;
    for (const wire::QuotaState& state : survey.quota_states)
        scope->directories.emplace_back(state.room().root());
    return scope;
}

}  // namespace lumeofs::client
