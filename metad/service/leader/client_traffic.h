// SPDX-License-Identifier: Apache-2.0
// ClientTraffic: the release and the load that a client reports with each renewal of its session.
// Plain value; thread-compatible.
#pragma once

#include <string>

#include "common/wire/messages.h"
#include "metad/service/leader/reported_rate.h"

namespace lumeofs::metad {

struct ClientTraffic {
    struct Counter {
        uint64_t total = 0;  // since the mount started
        ReportedRate rate;
    };

    bool has_reported = false;  // to this leader
    std::string release;        // empty: 3cbf8ef or older, which sends no counters either
    Counter read, written, operations;
    uint64_t open_files = 0;  // by programs

    void note(const wire::RenewT& renewal, Nanos now) {
        constexpr size_t kReleaseMax = 64;
        const auto advance = [now](Counter& counter, uint64_t total) {
            counter.rate.note(total, now);
            counter.total = total;
        };
        advance(read, renewal.bytes_read);
        advance(written, renewal.bytes_written);
        advance(operations, renewal.operations);
        open_files = renewal.open_files;
        release = renewal.release.substr(0, kReleaseMax);
        has_reported = true;
    }
};

}  // namespace lumeofs::metad
