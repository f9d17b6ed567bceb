// SPDX-License-Identifier: Apache-2.0
#include "common/admin/figures.h"

#include <absl/strings/ascii.h>

#include <cctype>

#include "common/base/absl_view.h"
#include "common/base/release.h"
#include "common/base/words.h"

namespace lumeofs {
namespace {

// Messages are named "SetAttr", people know "setattr".
std::string operation_name(std::string_view name) { return absl::AsciiStrToLower(to_absl(name)); }

Json parts_json(const TimeParts& parts) {
    return {{"queue_ms", as_ms(parts.queue)},
            {"recall_ms", as_ms(parts.recall)},
            {"disk_ms", as_ms(parts.disk)},
            {"peers_ms", as_ms(parts.peers)}};
}

Json buckets_json(const Histogram& times) {
    return std::vector<Json>(times.buckets.begin(), times.buckets.end());
}

Json times_json(const Timings& times, Nanos now) {
    const Histogram lately = times.lately(now);
    return {{"count", times.ever().count},
            {"total_ms", as_ms(times.ever().sum)},
            {"p50_ms", as_ms(lately.quantile(0.5))},
            {"p99_ms", as_ms(lately.quantile(0.99))},
            {"max_ms", as_ms(lately.max)},
            {"buckets", buckets_json(times.ever())}};
}

}  // namespace

Json stats_json(const RequestStats& requests) {
    const Loop& loop = requests.loop();
    std::vector<Json> operations;
    for (const auto& [name, one] : requests.operations()) {
        Json item = {{"name", operation_name(name)}, {"errors", one.errors}, {"bytes", one.bytes}};
        item.merge(times_json(one.times, loop.now())).set("parts", parts_json(one.parts));
        operations.push_back(item);
    }
    return {{"window_seconds", Timings::kWindow / kSecond},
            {"operations", operations},
            {"loop", times_json(loop.turns() ? *loop.turns() : Timings(), loop.now())}};
}

Json slow_json(const RequestStats::Slow& slow) {
    const Trace& trace = slow.trace;
    return {{"request_id", "req-" + std::to_string(slow.number)},
            {"method", operation_name(trace.operation)},
            {"inode", trace.ino ? Json(trace.ino.to_string()) : Json()},
            {"path", Json()},
            {"duration_ms", as_ms(trace.marked - trace.began)},
            {"timestamp", date_text(slow.wall)},
            {"client", Json()},
            {"parts", parts_json(trace.parts)}};
}

Metrics::Metrics(std::string node) : node_(std::move(node)) {
    gauge("build_info", "Running release", 1, {{"release", own_release().name}});
}

Metrics::Metrics(std::string node, const RequestStats& requests) : Metrics(std::move(node)) {
    uint64_t errors = 0;
    for (const auto& [name, one] : requests.operations()) {
        const std::string op = operation_name(name);
        const char* help = "Completed client requests";
        const uint64_t good = one.times.ever().count - one.errors;
        counter("requests_total", help, good, {{"op", op}, {"result", "ok"}});
        counter("requests_total", help, one.errors, {{"op", op}, {"result", "error"}});
        histogram("request_duration_seconds",
                  "Time from a request to its response",
                  one.times.ever(),
                  {{"op", op}});
        errors += one.errors;
    }
    counter("rpc_errors_total", "Requests that this daemon could not serve", errors);
    if (const Timings* turns = requests.loop().turns()) {
        histogram("loop_turn_duration_seconds", "Duration of an event loop task", turns->ever());
    }
}

void Metrics::add(std::string_view name, std::string_view help, Json labels, const Json& value) {
    labels.set("node_id", node_);
    Json item = {{"name", "lumeofs_" + std::string(name)}, {"help", help}, {"labels", labels}};
    items_.push_back(item.merge(value));
}

void Metrics::gauge(std::string_view name, std::string_view help, const Json& value, Json labels) {
    add(name, help, labels, {{"type", "gauge"}, {"value", value}});
}

void Metrics::counter(std::string_view name, std::string_view help, uint64_t value, Json labels) {
    add(name, help, labels, {{"type", "counter"}, {"value", value}});
}

void Metrics::histogram(std::string_view name,
                        std::string_view help,
                        const Histogram& times,
                        Json labels) {
    add(name,
        help,
        labels,
        {{"type", "histogram"},
         {"value", as_ms(times.sum) / 1e3},
         {"buckets", buckets_json(times)}});
}

}  // namespace lumeofs
