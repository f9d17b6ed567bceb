// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/headroom.h"

namespace lumeofs::store {

bool Headroom::prepare(const Access& write, const Task& retry) {
    if (!has_room(std::min(write.length, kChunkSize))) {
        waiting_.push(write.owner, files_.keep_fetched(retry));
        return false;
    }
    last_owner_ = write.owner;
    if (write.priority == IoPriority::user) files_.queue().note_user();
    if (write.priority == IoPriority::user || std::exchange(has_turn_, false)) return true;
    await_turn(write.length, files_.keep_fetched(retry));
    return false;
}

// A turn lasts until the log is synced, so small writes share one.
void Headroom::await_turn(uint64_t bytes, Task write) {
    constexpr uint64_t kTurnBytes = 512 << 10;
    bytes = std::max<uint64_t>(bytes, kUnitBytes);
    if (!next_turn_ || next_turn_->bytes + bytes > kTurnBytes) {
        next_turn_ = std::make_shared<SharedTurn>();
        files_.queue().when_turn([this, shared = next_turn_](const DiskQueue::Turn& turn) {
            if (next_turn_ == shared) next_turn_.reset();
            for (const Task& one : shared->writes) {
                has_turn_ = true;
                one();
            }
            has_turn_ = false;
            if (health_.ok()) log_.wait([turn](const Status&) {});
        });
    }
    next_turn_->bytes += bytes;
    next_turn_->writes.push_back(std::move(write));
}

void Headroom::note_write(ChunkId chunk, uint64_t offset, uint64_t length) {
    constexpr uint64_t kStreamBytes = 256 << 10;
    if (length >= kStreamBytes && streams() < kStreamsMax) streams_[chunk] = loop_.now();
    if (offset + length == kChunkSize) streams_.erase(chunk);
}

size_t Headroom::streams() {
    std::erase_if(streams_,
                  [now = loop_.now()](const auto& one) { return now - one.second > kSecond; });
    return streams_.size();
}

void Headroom::wake() {
    FairQueue<Task> waiting = std::exchange(waiting_, {});
    waiting.resume_after(last_owner_);
    while (!waiting.empty()) waiting.pop()();
}

bool Headroom::has_room(uint64_t bytes) {
    constexpr uint64_t kEdges = 4 * kUnitBytes;
    const uint64_t segments =
        log_.segments_wanted(std::min<uint64_t>(bytes, kMaxIoBytes) + kEdges, false);
    if (segments > wal_.free_segments() && !checkpoints_.lacks_space()) {
        checkpoints_.start();
        return false;
    }
    const bool lacks_log = grow_log(segments, false);
    const bool lacks_units = home_.free_units() * kUnitBytes < bytes + kEdges;
    const bool lacks_home = grow_home(bytes, lacks_units) && lacks_units;
    // A background write has queued before its turn, and users would always refill the queue.
    const uint64_t queued = has_turn_ ? 0 : files_.queue().write_bytes() + log_.gathered_bytes();
    return !lacks_log && !lacks_home && queued < DiskQueue::kWriteBytesMax;
}

bool Headroom::grow_log(uint64_t segments, bool fill) {
    const std::optional<Allocation> planned = wal_.plan_segment(segments);
    if (planned)
        grow(*planned, &log_growth_, [=, this] { return wal_.add_segment(*planned, fill); });
    return planned && log_growth_.running;
}

bool Headroom::grow_home(uint64_t bytes, bool is_needed) {
    const std::optional<Home::Growth> planned =
        home_growth_.running ? std::nullopt : home_.plan_growth(bytes, is_needed);
    if (planned)
        grow(planned->allocation, &home_growth_, [=, this] {
            return home_.finish_growth(*planned);
        });
    return home_growth_.running;
}

void Headroom::grow(const Allocation& allocation, Growth* growth, std::function<Status()> finish) {
    if (loop_.now() < growth->full_until || std::exchange(growth->running, true)) return;
    files_.preallocate(allocation, [this, growth, finish = std::move(finish)](bool allocated) {
        growth->running = false;
        if (!allocated || !health_.ok() || !health_.check(finish()).is_ok())
            growth->full_until = loop_.now() + kSecond;
        loop_.post([this] { wake(); });
    });
}

bool Headroom::use_idle_time() {
    if (grow_log(GroupCommit::kReserve + 1, true)) return true;
    const uint64_t wanted = home_.bytes_to_fill();
    if (home_.free_units() * kUnitBytes < wanted && grow_home(wanted, false)) return true;
    const Result<bool> filled = home_.fill_step();
    return health_.check(filled.status()).is_ok() && *filled;
}

}  // namespace lumeofs::store
