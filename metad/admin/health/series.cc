// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/series.h"

#include "common/admin/api.h"

namespace lumeofs::metad {
namespace {

// A point has a list of numbers for each server, in this order: an hour of objects would be large.
constexpr const char* kServerFigures[] = {
    "read_mbps", "write_mbps", "io_latency_ms", "request_p99_ms", "free_bytes"};

Json server_figures(Json status) {
    if (!status["disks"].is_null()) {
        uint64_t free = 0;
        for (const Json& disk : status["disks"].items()) free += disk["free_bytes"].number();
        status.set("free_bytes", free);
    }
    std::vector<Json> figures;
    for (const char* key : kServerFigures) figures.push_back(status[key]);
    return figures;
}

}  // namespace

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
    Json servers = Json::object();
    for (const auto& [name, status] : reading.servers) servers.set(name, server_figures(status));
    add({{"clock_ms", reading.wall / kMillisecond},
         {"ops_per_s", static_cast<double>(step.count) * 1e3 / as_ms(took)},
         {"p50_ms", time(0.5)},
         {"p99_ms", time(0.99)},
         {"read_mbps", reading.read_mbps},
         {"write_mbps", reading.write_mbps},
         {"servers", servers}});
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

std::vector<Json> Series::of_cluster(uint64_t clock_ms) const {
    std::vector<Json> found;
    for (const Json& point : after(clock_ms)) {
        Json& brief = found.emplace_back();
        for (const std::string& key : point.keys()) {
            if (key != "servers") brief.set(key, point[key]);
        }
    }
    return found;
}

std::vector<Json> Series::of_server(const std::string& name, uint64_t clock_ms) const {
    std::vector<Json> found;
    for (const Json& point : after(clock_ms)) {
        std::vector<Json> figures = point["servers"][name].items();
        if (figures.empty()) continue;
        figures.resize(std::size(kServerFigures));
        Json& own = found.emplace_back().set("clock_ms", point["clock_ms"]);
        for (size_t i = 0; i < figures.size(); ++i) own.set(kServerFigures[i], figures[i]);
    }
    return found;
}

}  // namespace lumeofs::metad
