// SPDX-License-Identifier: Apache-2.0
// QuotaWatch: which quotas this metad has seen full or refusing, for `lumeofs status`.
// It is not replicated, so apply only writes it. single-thread: the metad loop.
#pragma once

#include <map>
#include <set>

#include "common/base/limits.h"
#include "metad/namespace/tables/owner.h"

namespace lumeofs::metad {

struct QuotaWatch {
    static constexpr size_t kRememberedMax = 1'000;

    struct Refusal {
        Nanos time = 0;
        bool of_bytes = false;
        uint64_t room = 0;  // that was too little
    };

    void refused(InodeId account, const Refusal& refusal) {
        if (refusals.size() >= kRememberedMax && !refusals.contains(account))
            refusals.erase(refusals.begin());
        refusals[account] = refusal;
    }

    std::map<InodeId, Refusal> refusals;  // the latest of each account
    std::set<InodeId> full;
    bool saw_forfeit = false;                // of a loan
    InodeId scanned = kBeforeOwners;         // the next page of quotas follows this one
    InodeId owners_scanned = kBeforeOwners;  // likewise, of the owners under a default quota
};

}  // namespace lumeofs::metad
