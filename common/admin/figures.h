// SPDX-License-Identifier: Apache-2.0
// What a program has counted, as answers: the times of its requests, and its metrics.
//
// A daemon only copies its numbers. The asker makes Prometheus' text of them (common/prometheus).
// A metric whose labels name clients, owners or paths covers a bounded number of them.
// single-thread: the loop.
#pragma once

#include "common/admin/api.h"
#include "common/env/request_stats.h"

namespace lumeofs {

// A mount gives its figures as this attribute of any of its files, without asking the cluster.
inline constexpr const char* kStatsAttribute = "system.lumeofs.stats";
// It answers for this one when all that it has answered before is durable.
inline constexpr const char* kSyncAttribute = "system.lumeofs.sync";
// Reading this one ends the fences of the caller's user, or all if that is root. Its value lists
// them, as the figures do. A read without room for the value fails with ERANGE and ends none.
inline constexpr const char* kAcceptLossAttribute = "system.lumeofs.accept_loss";

// Counts, buckets and parts are since the start; p50, p99 and max are of the last minute.
Json stats_json(const RequestStats& requests);
Json slow_json(const RequestStats::Slow& slow);  // with `path` and `client` left null

class Metrics {
public:
    explicit Metrics(std::string node);
    // With what every daemon has.
    Metrics(std::string node, const RequestStats& requests);

    // Names get "lumeofs_" in front, labels get node_id.
    void gauge(std::string_view name, std::string_view help, const Json& value, Json labels = {});
    void counter(std::string_view name, std::string_view help, uint64_t value, Json labels = {});
    void histogram(std::string_view name,
                   std::string_view help,
                   const Histogram& times,
                   Json labels = {});
    ApiAnswer answer() const { return api_list(items_); }

private:
    void add(std::string_view name, std::string_view help, Json labels, const Json& value);

    const std::string node_;
    std::vector<Json> items_;
};

}  // namespace lumeofs
