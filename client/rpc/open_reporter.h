// SPDX-License-Identifier: Apache-2.0
// OpenReporter: tells the leader, with each renewal, which files are open and not merely cached
// (metad/sessions/open_file_register.h). It sends only changes.
// single-thread: the loop.
#pragma once

#include <memory>
#include <set>
#include <vector>

#include "common/wire/messages.h"

namespace lumeofs::client {

class OpenReporter {
public:
    // The leader takes the files that an Attach declares as open.
    void restart(uint64_t attach, const std::vector<wire::OpenRecordT>& declared);
    // Null if the leader is up to date. Requires: `in_use` ascends.
    std::unique_ptr<wire::OpenReportT> report(const std::vector<uint64_t>& in_use);
    void acknowledge(uint64_t number);

private:
    uint64_t attach_ = 0;
    uint64_t number_ = 0;
    std::set<uint64_t> reported_;        // as open
    std::set<uint64_t> unacknowledged_;  // opened or closed
};

}  // namespace lumeofs::client
