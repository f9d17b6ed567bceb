// SPDX-License-Identifier: Apache-2.0
// ClientTraffic: the release, load and write-back state that a client reports with each renewal.
// Plain value; thread-compatible.
#pragma once

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/base/text.h"
#include "common/wire/activity.h"
#include "metad/sessions/state/reported_rate.h"

namespace lumeofs::metad {

struct ClientTraffic {
    static constexpr size_t kFencesMax = 16;
    static constexpr size_t kInodesMax = 10;  // of a fence, and marked ones

    struct Counter {
        uint64_t total = 0;  // since the mount started
        ReportedRate rate;
    };

    bool has_reported = false;   // to this leader
    std::string release;         // empty until it has reported
    std::string kernel;          // escaped; empty: not a mount
    bool restarts = false;       // after a crash
    std::string ignores_syncfs;  // the cause, escaped
    bool is_host_stopping = false;
    Counter read, written, operations;
    uint64_t open_files = 0;  // by programs
    uint64_t unwritten_bytes = 0;
    Nanos stalled = 0;           // the write-back of some file has made no progress for so long
    std::string stalled_on;      // escaped
    uint64_t lost_in_crash = 0;  // files and directories
    Nanos loss_reported_at = 0;  // first, to this leader
    std::vector<wire::LossFenceT> fences;     // with escaped groups
    Nanos fenced_at = 0;                      // first reported, to this leader
    std::vector<uint64_t> marked;             // files whose mark the cluster lacks
    std::optional<wire::WatchReportT> watch;  // of a mount with `-o inotify`
    Nanos activity_wanted_until = 0;
    std::optional<wire::ActivityT> activity;  // of the last renewal, while it is wanted

    void note(const wire::RenewT& renewal, Nanos now) {
        constexpr size_t kReleaseMax = 64;
        constexpr size_t kCauseMax = 120;
        const auto advance = [now](Counter& counter, uint64_t total) {
            counter.rate.note(total, now);
            counter.total = total;
        };
        advance(read, renewal.bytes_read);
        advance(written, renewal.bytes_written);
        advance(operations, renewal.operations);
        open_files = renewal.open_files;
        unwritten_bytes = std::min(renewal.unwritten_bytes, kCountMax);
        stalled = std::clamp<Nanos>(renewal.stalled_ns, 0, 365 * kDay);
        stalled_on = excerpt(renewal.stalled_on, kCauseMax);
        note_losses(renewal, now);
        release = renewal.release.substr(0, kReleaseMax);
        kernel = excerpt(renewal.kernel, kReleaseMax);
        restarts = renewal.restarts;
        ignores_syncfs = excerpt(renewal.ignores_syncfs, kCauseMax);
        is_host_stopping = renewal.is_host_stopping;
        watch.reset();
        if (renewal.watch) {
            watch = *renewal.watch;
            watch->lag_ns = std::clamp<Nanos>(watch->lag_ns, 0, 365 * kDay);
            watch->gap_age_ns = std::clamp<Nanos>(watch->gap_age_ns, 0, 365 * kDay);
        }
        has_reported = true;
        activity.reset();
        if (renewal.activity && now < activity_wanted_until && is_bounded(*renewal.activity))
            activity = *renewal.activity;
    }

private:
    static constexpr uint64_t kCountMax = uint64_t{1} << 48;  // sums over sessions cannot overflow

    void note_losses(const wire::RenewT& renewal, Nanos now) {
        constexpr size_t kGroupMax = 256;
        const auto first = [](const std::vector<uint64_t>& inodes) {
            const auto kept = std::span(inodes).first(std::min(inodes.size(), kInodesMax));
            return std::vector<uint64_t>(kept.begin(), kept.end());
        };
        const uint64_t lost = std::min(renewal.lost_in_crash, kCountMax);
        if (lost != lost_in_crash) loss_reported_at = now;
        lost_in_crash = lost;
        marked = first(renewal.marked);
        if (fences.empty()) fenced_at = now;
        fences.clear();
        for (const auto& sent : renewal.fences) {
            if (fences.size() == kFencesMax) break;
            wire::LossFenceT fence = *sent;
            fence.group = excerpt(sent->group, kGroupMax);
            fence.inodes = first(sent->inodes);
            fence.count = std::min(sent->count, kCountMax);
            fences.push_back(fence);  // a copy has no spare capacity
        }
    }
};

}  // namespace lumeofs::metad
