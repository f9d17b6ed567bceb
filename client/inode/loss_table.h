// SPDX-License-Identifier: Apache-2.0
// LossTable: the records of Losses (losses.h). A watcher hears of each change at once, and so can
// keep a copy that survives a crash. single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <ranges>
#include <utility>

#include "client/base/types.h"

namespace lumeofs::client {

// The numbers are stored for other releases.
enum class LossKind : uint8_t {
    // Exposures: acknowledged changes that are not durable yet.
    names = 1,  // of a directory, or of attributes
    data = 2,
    appends = 3,  // or attributes that go with the data
    // Consequences of a loss.
    fence = 4,
    mark = 5,
    sync_error = 6,     // for the next fsync of an inode, through a handle, or by a thread
    write_error = 7,    // for the next write through a handle
    open_error = 8,     // for the next open of a file
    barrier_error = 9,  // for each user's next barrier
    barrier_told = 10,  // this user has had it
    // Release 0.4.0 has used 11.
};

constexpr bool is_exposure(LossKind kind) { return kind <= LossKind::appends; }

// The fields that a kind does not use are zero.
struct LossKey {
    LossKind kind = LossKind::names;
    InodeId ino = {};
    HandleId handle = 0;  // of an exposure or a fence: a call through it can report the loss
    int32_t thread = 0;
    Author author = {};

    auto operator<=>(const LossKey&) const = default;
};

struct LossEntry {
    static constexpr uint8_t kWriteOnly = 1;  // exposure: its handle is, and its loss would fence
    static constexpr uint8_t kOfNames = 2;    // fence, sync_error: a directory operation was lost
    static constexpr uint8_t kReported = 4;   // fence of release 0.4.0: the last write has failed
    static constexpr uint8_t kOfWriter = 8;   // sync_error: its handle can still write
    static constexpr uint8_t kKeepsPending = 16;  // mark: InodeFlags::kDataPending stays too
    static constexpr uint8_t kOutput = 32;        // exposure, mark: see L5

    uint8_t flags = 0;
    Errc error = Errc::io;
    // Exposure: the change, or the position in the name log, whose commit ends it.
    // Fence: counts the losses. Mark: the first data version that is not ours; 0: unknown.
    uint64_t number = 0;

    bool has(uint8_t flag) const { return (flags & flag) != 0; }
};

class LossTable {
public:
    using Records = std::map<LossKey, LossEntry>;
    using Range = std::ranges::subrange<Records::const_iterator>;
    // A null entry: the record is gone.
    using Watcher = std::function<void(const LossKey&, const LossEntry*)>;

    // The watcher first hears of all records. Null ends it.
    void watch(Watcher watcher) {
        watcher_ = std::move(watcher);
        if (!watcher_) return;
        for (const auto& [key, entry] : records_) watcher_(key, &entry);
    }

    void put(const LossKey& key, const LossEntry& entry) {
        const auto [record, is_new] = records_.try_emplace(key, entry);
        const bool has_new_flags = std::exchange(record->second, entry).flags != entry.flags;
        ++changes_;
        // The number of an exposure means nothing to another process.
        if (watcher_ && (is_new || has_new_flags || !is_exposure(key.kind)))
            watcher_(key, &record->second);
    }
    void erase(LossKey key) {
        if (records_.erase(key) == 0) return;
        ++changes_;
        if (watcher_) watcher_(key, nullptr);
    }
    template <typename Predicate>
    void erase_if(const Range& range, Predicate is_over) {
        for (auto next = range.begin(); next != range.end();) {
            const auto& [key, entry] = *next++;
            if (is_over(key, entry)) erase(key);
        }
    }

    const LossEntry* find(const LossKey& key) const {
        const auto found = records_.find(key);
        return found == records_.end() ? nullptr : &found->second;
    }
    Range from(LossKind kind, InodeId ino) const { return between(kind, ino, InodeId{UINT64_MAX}); }
    Range of(LossKind kind) const { return from(kind, {}); }
    Range of(LossKind kind, InodeId ino) const {
        return between(kind, ino, InodeId{ino.value + 1});
    }
    const Records& all() const { return records_; }
    uint64_t changes() const { return changes_; }

private:
    Range between(LossKind kind, InodeId first, InodeId end) const {
        return {records_.lower_bound({kind, first, 0, INT32_MIN}),
                records_.lower_bound({kind, end, 0, INT32_MIN})};
    }

    Records records_;
    Watcher watcher_;
    uint64_t changes_ = 0;
};

}  // namespace lumeofs::client
