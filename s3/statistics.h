// SPDX-License-Identifier: Apache-2.0
// Statistics: the gateway's metrics. No label comes from a request's text. thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <string>

#include "common/base/histogram.h"

namespace lumeofs::s3 {

class Statistics {
public:
    // `operation` is a literal. Status 0: the client left before the reply.
    void count_request(std::string_view operation, int http_status, Nanos duration);
    std::string prometheus_text() const;

    std::atomic<uint64_t> active_requests = 0, received_bytes = 0, sent_bytes = 0;
    std::atomic<uint64_t> expired_uploads = 0;
    std::atomic<bool> is_cluster_reachable = false;
    std::atomic<Nanos> certificate_expiry = 0;  // of the one in use; 0: none

private:
    struct Operation {
        std::map<int, uint64_t> by_status;
        Histogram durations;
    };
    mutable std::mutex mutex_;
    std::map<std::string_view, Operation> operations_;
};

}  // namespace lumeofs::s3
