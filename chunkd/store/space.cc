// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/space.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::store {
namespace {

constexpr Nanos kAnswerAge = 100 * kMillisecond;
constexpr Nanos kPatience = 5 * kSecond;

}  // namespace

// A question that fails once is no full disk: the last answer counts. A disk that never answers, or
// whose directory is gone, has failed; it is taken out by a task of its own, since who asks may be
// in the middle of a change.
DiskSpace Space::file_system() {
    const Nanos now = loop_.now();
    const uint64_t taken = home_.grown_bytes() + wal_.allocated_bytes();
    if (answer_ && now - answered_at_ < kAnswerAge && taken == taken_) return *answer_;
    auto asked = fs_.space(health_.dir());
    for (const char* part : {"/home", "/index", "/wal"}) {  // somebody may delete these alone
        const auto there = fs_.exists(health_.dir() + part);
        if (there && !*there) asked = Status(Errc::noent, health_.dir() + part + " was deleted");
    }
    if (asked.is_ok()) {
        answer_ = *asked;
        answered_at_ = now;
        taken_ = taken;
        silent_since_.reset();
        return *answer_;
    }
    if (planted_bug("store.no_answer_is_no_room")) return {};
    if (!silent_since_) silent_since_ = now;
    if (asked.code() == Errc::noent || now - *silent_since_ >= kPatience) {
        loop_.post([this, why = asked.status()] { health_.take_out(DiskState::failed, why); });
    }
    return answer_.value_or(DiskSpace{});
}

// Bytes that growing must leave to the file system: the configured reserve and the log's right to
// grow.
uint64_t Space::reserve() {
    const uint64_t share = file_system().total_bytes / 100 * options_.reserve_percent;
    const uint64_t log =
        options_.wal_max_size - std::min(options_.wal_max_size, wal_.allocated_bytes());
    const uint64_t kept = std::max(share, options_.reserve_min_bytes);
    return (reserve_open_ ? kept / 2 : kept) + log;
}

uint64_t Space::growing_room() {
    const uint64_t free = file_system().free_bytes;
    return std::min(free - std::min(free, reserve()), home_.most_bytes() - home_.grown_bytes());
}

DiskSpaceInfo Space::info() {
    DiskSpaceInfo info;
    if (!health_.ok()) return info;
    info.total_bytes = file_system().total_bytes;
    info.reserved_bytes = reserve();
    info.free_bytes =
        growing_room() + (home_.free_units() + home_.reclaimable_units()) * kUnitBytes;
    info.used_bytes = (home_.used_units() - home_.garbage_units()) * kUnitBytes;
    return info;
}

void Space::warn_if_small() {
    const uint64_t total = file_system().total_bytes;
    const uint64_t kept = reserve() + wal_.allocated_bytes();
    if (total == 0 || total >= kept + kChunkSize) return;
    LFS_LOG(warn,
            "disk {} ({}) of {} MiB is too small for chunks: {} MiB are reserved for its log and "
            "as free space, and a chunk needs {}. Use a larger disk or a smaller wal_max_size",
            health_.disk(),
            health_.dir(),
            total >> 20,
            kept >> 20,
            kChunkSize >> 20);
}

}  // namespace lumeofs::store
