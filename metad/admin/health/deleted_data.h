// SPDX-License-Identifier: Apache-2.0
// DeletedDataWatch: finds the sessions that hold unlinked files, for DELETED_DATA_HELD.
//
// Each report reads one more page of the orphans, so its totals can lag by a few reports.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <vector>

#include "metad/admin/health/diagnose.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

class DeletedDataWatch {
public:
    explicit DeletedDataWatch(Leader& leader) : leader_(leader) {}

    std::vector<DeletedDataHolder> gather();  // the largest first

private:
    using Totals = std::map<SessionId, DeletedDataHolder>;

    bool count_page();  // true: it was the last one

    Leader& leader_;
    InodeId cursor_;
    Totals counting_;  // up to the cursor
    Totals counted_;   // in the last complete pass
};

void diagnose_deleted_data(const Facts& facts, std::vector<Problem>& found);  // pure

}  // namespace lumeofs::metad
