// SPDX-License-Identifier: Apache-2.0
// RetainedPages: which of the kernel's cached pages of one file are still right, as a state
// machine. It lets pages outlast the lease under which they were read.
//
//   unknown    filled                            -> current: they follow the file under its lease
//   current    lease_ended, with all committed   -> versioned
//   versioned  lease_began, and only appended to -> current
//
// Any other end of a lease, or change of the file, leads to `unknown`. In each state some ranges
// may be *outdated*: the file's new end, and writes of this mount that the kernel has not seen.
// They are dropped before a program can read them. Pure; guarded by its inode.
#pragma once

#include <optional>
#include <vector>

#include "client/base/types.h"

namespace lumeofs::client {

// Two equal `rewrites` mean equal bytes below the smaller size.
struct PageVersion {
    uint64_t rewrites = 0;  // the changes of the data that were not appends
    uint64_t size = 0;

    static PageVersion of(const Attr& attr) {
        return {attr.data_version - attr.appends, attr.size};
    }
    bool operator==(const PageVersion&) const = default;
};

class RetainedPages {
public:
    // --- events
    void restored(std::optional<PageVersion> version);
    void filled();  // requires: the kernel has no outdated page, and the file is leased
    void invalidated() { restored(std::nullopt); }
    void lease_began(PageVersion now);
    void lease_ended(std::optional<PageVersion> committed);  // unset: changes remain
    void written(DataRange range, uint64_t old_size);        // past the pages
    // `changes_then`: changes() when the ranges were taken.
    void outdated_dropped(uint64_t changes_then);

    // --- state
    bool is_current() const { return state_ == State::current; }
    bool is_unknown() const { return state_ == State::unknown; }
    std::vector<DataRange> outdated() const;
    bool has_outdated_before_end() const { return !overwritten_.empty(); }
    uint64_t changes() const { return changes_; }
    // For PageVersions. It ends before the first outdated byte. `leased`: of the present lease.
    std::optional<PageVersion> version(std::optional<PageVersion> leased) const;

private:
    enum class State : uint8_t { unknown, versioned, current };
    static constexpr size_t kRangesMax = 1'024;

    State state_ = State::unknown;
    PageVersion version_;  // in state `versioned`
    uint64_t outdated_from_ = kFileSizeLimit;
    std::vector<DataRange> overwritten_;  // below that
    uint64_t changes_ = 0;
};

}  // namespace lumeofs::client
