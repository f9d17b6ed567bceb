// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/series.h"

#include "common/admin/api.h"

namespace lumeofs::metad {

void Series::measure(const Reading& reading) {
    if (!begun_) begun_ = reading;
    const Nanos took = reading.now - begun_->now;
    if (took < kStep - kBeat / 2) return;
    Histogram step = reading.requests;
    step.count -= begun_->requests.count;
    for (size_t i = 0; i < step.buckets.size(); ++i) step.buckets[i] -= begun_->requests.buckets[i];
    const auto time = [&step](double share) {
        return step.count == 0 ? Json() : Json(as_ms(step.quantile(share)));
    };
    add({{"clock_ms", reading.wall / kMillisecond},
         {"ops_per_s", static_cast<double>(step.count) * 1e3 / as_ms(took)},
         {"p50_ms", time(0.5)},
         {"p99_ms", time(0.99)},
         {"read_mbps", reading.read_mbps},
         {"write_mbps", reading.write_mbps}});
    begun_ = reading;
}

void Series::add(const Json& point) {
    while (!points_.empty() && newest_ms() >= point["clock_ms"].number()) points_.pop_back();
    points_.push_back(point);
    if (points_.size() > kPointsKept) points_.pop_front();
}

std::vector<Json> Series::after(uint64_t clock_ms) const {
    std::vector<Json> found;
    for (const Json& point : points_) {
        if (point["clock_ms"].number() > clock_ms || &point == &points_.back())
            found.push_back(point);
    }
    return found;
}

}  // namespace lumeofs::metad
