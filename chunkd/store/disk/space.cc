// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/space.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/env/shortage.h"

namespace lumeofs::store {
namespace {

constexpr Nanos kAnswerAge = 100 * kMillisecond;
constexpr Nanos kPatience = 5 * kSecond;
constexpr Nanos kSampleEvery = kSecond / 2;

Result<DiskSpace> query_space(FileSystem& fs, const std::string& dir) {
    for (const char* part : {"/home", "/index", "/wal"}) {  // somebody may delete these alone
        const auto there = fs.exists(dir + part);
        if (there && !*there) return Status(Errc::noent, dir + part + " was deleted");
    }
    return fs.space(dir);
}

}  // namespace

void Space::start() {
    timer_.repeat(kSampleEvery, [this] {
        if (!sampling_for_) return sample();
        *sampling_for_ += kSampleEvery;
        if (*sampling_for_ >= DiskQueue::kFailedAfter)
            health_.take_out(DiskState::failed,
                             Status(Errc::io, "the disk has not responded for two minutes"));
    });
}

void Space::sample() {
    if (!timer_.running()) return note(query_space(fs_, health_.dir()));
    if (sampling_for_ || !health_.ok()) return;
    sampling_for_ = 0;
    const auto result = std::make_shared<Result<DiskSpace>>(DiskSpace());
    const auto query = [result, &fs = fs_, dir = health_.dir()] {
        *result = query_space(fs, dir);
        return false;
    };
    files_.queue().workers().run(query, [this, result, before = taken()] {
        sampling_for_.reset();
        // Growth during the sample could be counted twice.
        const bool is_exact = before == taken() && !files_.is_preallocating();
        if (is_exact || loop_.now() - answered_at_ >= 2 * kSampleEvery) note(*result);
    });
}

DiskSpace Space::file_system() {
    if (!answer_ || loop_.now() - answered_at_ >= kAnswerAge || taken() != taken_) sample();
    if (!answer_) return {};
    DiskSpace space = *answer_;
    space.free_bytes += taken_;
    space.free_bytes -= std::min(space.free_bytes, taken());
    return space;
}

// A question that fails once is no full disk: the last answer counts. A disk that never answers, or
// whose directory is gone, has failed; it is taken out by a task of its own, since who asks may be
// in the middle of a change.
void Space::note(const Result<DiskSpace>& sampled) {
    const Nanos now = loop_.now();
    if (sampled.is_ok()) {
        if (!answer_) detected_class_ = sampled->is_flash ? kSsd : kHdd;
        answer_ = *sampled;
        answered_at_ = now;
        taken_ = taken();
        return silent_since_.reset();
    }
    if (is_shortage(sampled.code())) return;
    if (!silent_since_) silent_since_ = now;
    if (sampled.code() == Errc::noent || now - *silent_since_ >= kPatience) {
        loop_.post([this, why = sampled.status()] { health_.take_out(DiskState::failed, why); });
    }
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
    info.unallocated_bytes = growing_room();
    info.free_bytes =
        info.unallocated_bytes + (home_.free_units() + home_.reclaimable_units()) * kUnitBytes;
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
