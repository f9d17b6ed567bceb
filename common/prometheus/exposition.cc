// SPDX-License-Identifier: Apache-2.0
#include "common/prometheus/exposition.h"

#include <prometheus/text_serializer.h>

#include <cmath>
#include <map>

#include "common/base/histogram.h"
#include "common/base/text.h"

namespace lumeofs {
namespace {

prometheus::ClientMetric sample_of(const Json& metric) {
    prometheus::ClientMetric sample;
    for (const std::string& key : metric["labels"].keys()) {
        sample.label.push_back({key, escape_controls(metric["labels"][key].text())});
    }
    auto& histogram = sample.histogram;
    sample.gauge.value = sample.counter.value = histogram.sample_sum = metric["value"].real();
    for (const Json& count : metric["buckets"].items()) {
        const size_t at = histogram.bucket.size();
        const double bound = at < Histogram::kBounds
                                 ? static_cast<double>(Histogram::bound(at)) / kSecond
                                 : HUGE_VAL;
        histogram.sample_count += count.number();
        histogram.bucket.push_back({histogram.sample_count, bound});
    }
    return sample;
}

}  // namespace

std::string exposition(const std::vector<Json>& metrics) {
    using prometheus::MetricType;
    std::vector<prometheus::MetricFamily> families;
    std::map<std::string, size_t> places;
    for (const Json& metric : metrics) {
        const auto [place, fresh] = places.emplace(metric["name"].text(), families.size());
        if (fresh) {
            const std::string type = metric["type"].text();
            families.push_back({place->first,
                                metric["help"].text(),
                                type == "gauge"     ? MetricType::Gauge
                                : type == "counter" ? MetricType::Counter
                                                    : MetricType::Histogram,
                                {}});
        }
        families[place->second].metric.push_back(sample_of(metric));
    }
    return prometheus::TextSerializer().Serialize(families);
}

}  // namespace lumeofs
