// SPDX-License-Identifier: Apache-2.0
// BulkChange: recognizes a thread that changes or removes one existing entry after another, as
// `chown -R` and `rm -r` do. With `sole_writer`, it pays to take directory leases ahead of such a
// thread, and to recall other hosts' readers by the page. A wrong guess costs only time. Pure.
#pragma once

#include <cstdint>
#include <utility>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace lumeofs::client {

class BulkChange {
public:
    bool is_active(Nanos now) const { return changes_ >= kChangesMin && now < until_; }

    // `directory`: the leader has committed the change, and this lease would have saved that.
    void changed(int32_t thread, Nanos now, InodeId directory) {
        changes_ = now < until_ ? changes_ + 1 : 1;
        until_ = now + kPauseMax;
        thread_ = thread;
        listings_ = 0;
        if (directory || changes_ == 1) missed_ = directory;
    }
    void added_name(int32_t thread) {
        if (thread == thread_) changes_ = 0;
    }
    InodeId take_missed_directory() { return std::exchange(missed_, {}); }

    // Counts a listing. A search that seldom changes anything must not lease all that it passes.
    bool expects_changes_after_listing(int32_t thread, Nanos now) {
        return is_active(now) && thread == thread_ && ++listings_ <= kListingsMax;
    }

private:
    static constexpr uint64_t kChangesMin = 3;
    static constexpr uint64_t kListingsMax = 4;  // between two changes
    static constexpr Nanos kPauseMax = 250 * kMillisecond;

    uint64_t changes_ = 0;
    uint64_t listings_ = 0;
    Nanos until_ = 0;
    int32_t thread_ = 0;
    InodeId missed_;
};

}  // namespace lumeofs::client
