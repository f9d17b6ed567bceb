// SPDX-License-Identifier: Apache-2.0
// ViewNumbers: the inode numbers under which this mount shows snapshots, the trash and the control
// directory (common/wire/views.h). They are of group 1023, which no metad gives.
//
// A number is a hash, so it is the same on each mount, and never that of the live file: `cp` would
// refuse to copy a file onto itself [80 the same number in a snapshot]. A directory can be reached
// through more than one `.snap`, and a kernel has it in one place only. So the way counts, too.
// A mount whose root is in a snapshot has no live files, and shows programs the original numbers.
// A number is dropped some time after the kernel and the name cache have forgotten it.
// single-thread: the loop.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <unordered_map>

#include "common/base/ids.h"
#include "common/env/loop.h"
#include "common/wire/messages.h"
#include "common/wire/views.h"

namespace lumeofs::client {

struct Seen {
    uint64_t view = wire::kLiveView;
    InodeId ino;
    InodeId via;  // the directory that is made up, and through which it was reached
    bool operator==(const Seen&) const = default;
};

class ViewNumbers {
public:
    // The upper half of the group is left to fuse/nodes/known_nodes.h.
    static constexpr uint64_t kFirst = make_id(1023, 0, 0), kCount = uint64_t{1} << 53;
    static bool is_view(InodeId number) { return number.value - kFirst < kCount; }

    explicit ViewNumbers(const Loop& loop) : loop_(loop) {}

    InodeId number(const Seen& seen);
    std::optional<Seen> find(InodeId number) const;
    bool is_in_snapshot(InodeId number) const;
    void set_root(InodeId number);  // of the mount; it is never dropped
    bool is_snapshot_mount() const { return is_snapshot_mount_; }
    InodeId shown(InodeId number) const;  // as st_ino
    // The inodes of the answer to a query about `asked` get their numbers.
    void rename(const Seen& asked, wire::MetaReplyT* reply);

    void count(InodeId number, int64_t more);         // as the kernel counts its look-ups
    void count_cached(InodeId number, int64_t more);  // the references from the name cache
    void drop_unused();
    size_t size() const { return known_.size(); }

    // For a successor process.
    int64_t lookups(InodeId number) const;
    void visit(const std::function<void(InodeId, const Seen&, int64_t lookups)>& each) const;
    void restore(InodeId number, const Seen& seen, int64_t lookups);

private:
    struct Known {
        Seen seen;
        int64_t in_kernel = 0;
        Nanos used = 0;
        int64_t in_cache = 0;
    };
    InodeId place_of(const Seen& seen) const;

    const Loop& loop_;
    std::unordered_map<InodeId, Known> known_;
    std::deque<std::pair<Nanos, InodeId>> maybe_unused_;
    InodeId root_;
    bool is_snapshot_mount_ = false;
    bool has_kernel_ = false;  // nobody else says what he has forgotten
};

}  // namespace lumeofs::client
