// SPDX-License-Identifier: Apache-2.0
#include "s3/statistics.h"

#include "common/admin/figures.h"
#include "common/env/daemon.h"
#include "common/prometheus/exposition.h"

namespace lumeofs::s3 {

void Statistics::count_request(std::string_view operation, int http_status, Nanos duration) {
    const std::lock_guard lock(mutex_);
    Operation& counts = operations_[operation];
    ++counts.by_status[http_status];
    counts.durations.add(duration);
}

std::string Statistics::prometheus_text() const {
    Metrics out("s3-" + host_name());
    out.gauge("s3_cluster_reachable",
              "The leader accepted the last report",
              is_cluster_reachable ? 1 : 0);
    out.gauge("s3_active_requests", "Requests in progress", active_requests.load());
    out.counter("s3_received_bytes_total", "Bytes of request bodies", received_bytes);
    out.counter("s3_sent_bytes_total", "Bytes of reply bodies", sent_bytes);
    out.counter("s3_expired_uploads_total", "Abandoned uploads removed", expired_uploads);
    std::unique_lock lock(mutex_);
    const auto operations = operations_;
    lock.unlock();
    for (const auto& [name, counts] : operations) {
        for (const auto& [status, count] : counts.by_status)
            out.counter("s3_requests_total",
                        "Finished requests",
                        count,
                        {{"op", name}, {"status", status}});
        out.histogram("s3_request_duration_seconds",
                      "Time until the reply was sent",
                      counts.durations,
                      {{"op", name}});
    }
    return exposition(out.answer().json["items"].items());
}

}  // namespace lumeofs::s3
