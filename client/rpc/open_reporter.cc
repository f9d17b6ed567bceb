// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/open_reporter.h"

#include <algorithm>
#include <iterator>

namespace lumeofs::client {

void OpenReporter::restart(uint64_t attach, const std::vector<wire::OpenRecordT>& declared) {
    attach_ = attach;
    reported_.clear();
    unacknowledged_.clear();
    for (const wire::OpenRecordT& open : declared) {
        if (open.readers + open.writers > 0) reported_.insert(open.ino);
    }
}

std::unique_ptr<wire::OpenReportT> OpenReporter::report(const std::vector<uint64_t>& in_use) {
    constexpr size_t kFilesPerReport = 32'768;
    // Closes go first, because the leader limits the number of open files.
    std::vector<uint64_t> changed;
    std::ranges::set_difference(reported_, in_use, std::back_inserter(changed));
    std::ranges::set_difference(in_use, reported_, std::back_inserter(changed));
    for (const uint64_t ino : changed) {
        if (unacknowledged_.size() == kFilesPerReport && !unacknowledged_.contains(ino)) continue;
        unacknowledged_.insert(ino);
        if (reported_.erase(ino) == 0) reported_.insert(ino);
    }
    if (unacknowledged_.empty()) return nullptr;
    auto changes = std::make_unique<wire::OpenReportT>();
    changes->attach = attach_;
    changes->number = ++number_;
    for (const uint64_t ino : unacknowledged_)
        (reported_.contains(ino) ? changes->opened : changes->closed).push_back(ino);
    return changes;
}

void OpenReporter::acknowledge(uint64_t number) {
    if (number == number_) unacknowledged_.clear();
}

}  // namespace lumeofs::client
