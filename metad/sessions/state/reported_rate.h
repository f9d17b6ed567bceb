// SPDX-License-Identifier: Apache-2.0
// ReportedRate: the growth per second of a total that is reported at irregular times, over about
// the last ten seconds. The first report, and a lower total than before, only set the baseline.
// Plain value; thread-compatible.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "common/base/limits.h"

namespace lumeofs::metad {

class ReportedRate {
public:
    void note(uint64_t total, Nanos now) {
        if (!reports_.empty() && total < reports_.back().total) reports_.clear();
        if (reports_.size() > 1 && reports_.back().at - reports_.end()[-2].at < kSecond / 2)
            reports_.pop_back();
        reports_.push_back({now, total});
        // Idle time before the first growth does not count, so that new load shows at once.
        while (reports_.size() > 1 &&
               (reports_[1].at <= now - kWindow || reports_[1].total == reports_[0].total))
            reports_.erase(reports_.begin());
    }
    double per_second(Nanos now) const {
        if (reports_.empty() || now - reports_.back().at >= kWindow) return 0;
        const Report &first = reports_.front(), &last = reports_.back();
        return static_cast<double>(last.total - first.total) * kSecond /
               static_cast<double>(std::max(last.at - first.at, kSecond));
    }

private:
    static constexpr Nanos kWindow = 10 * kSecond;
    struct Report {
        Nanos at = 0;
        uint64_t total = 0;
    };

    std::vector<Report> reports_;  // the oldest first
};

}  // namespace lumeofs::metad
