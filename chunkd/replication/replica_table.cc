// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/replica_table.h"

#include <algorithm>
#include <utility>

namespace lumeofs::replication {
namespace {

constexpr Nanos kTick = kCommitPointDelay / 2;
constexpr Nanos kJoinerTick = kJoinerPatience / 20;
constexpr size_t kBackgroundPerTick = 64;

}  // namespace

void ReplicaTable::clear() {
    open_ = false;
    timer_.stop();
    joiner_timer_.stop();
    const auto loaded = std::exchange(loaded_, {});
    auto replicas = std::exchange(replicas_, {});
    active_.clear();
    resting_joiners_.clear();
    background_.clear();
    for (ChunkId chunk : loaded) replicas[chunk]->drop(Errc::shutting_down);
}

Result<ReplicaTable::Replica> ReplicaTable::get(ChunkId chunk) {
    if (Replica known = find(chunk)) return known;
    if (!open_) return Status(Errc::unavailable, "this chunkd is not registered yet");
    if (group_of(chunk) != host_.group()) return Status(Errc::inval, "a chunk of another volume");
    if (replicas_.size() >= idle_max_) sweep();
    auto made = std::make_shared<ChunkReplica>(host_, chunk);
    // Known before it is loaded: entering its role may already ask others.
    replicas_.emplace(chunk, made);
    loaded_.insert(chunk);
    if (Status status = made->load(); !status.is_ok()) {
        replicas_.erase(chunk);
        loaded_.erase(chunk);
        return status;
    }
    return made;
}

ReplicaTable::Replica ReplicaTable::find(ChunkId chunk) const {
    const auto it = replicas_.find(chunk);
    return it == replicas_.end() ? nullptr : it->second;
}

std::vector<ReplicaTable::Replica> ReplicaTable::all() const {
    std::vector<Replica> found;
    found.reserve(loaded_.size());
    for (ChunkId chunk : loaded_) found.push_back(replicas_.at(chunk));
    return found;
}

void ReplicaTable::forget(ChunkId chunk, Errc why) {
    const Replica gone = find(chunk);
    if (!gone) return;
    gone->drop(why);
    replicas_.erase(chunk);
    loaded_.erase(chunk);
    active_.erase(chunk);
}

// A node without a copy has no record of its removal there either: a primary that stood still
// meanwhile must not make it a member again [3].
void ReplicaTable::sweep() {
    const Nanos now = host_.loop().now();
    if (now - swept_at_ < kSecond) return;
    swept_at_ = now;
    for (const Replica& one : all()) {
        const ChunkId chunk = one->copy().chunk();
        if (active_.contains(chunk) || !one->idle() || one->is_fresh(now)) continue;
        const Epoch epoch = one->config().epoch;
        if (!one->copy().has() && one->role() == Role::outside && epoch) {
            removed_.add(chunk, Epoch{epoch.value - 1});
        }
        replicas_.erase(chunk);
        loaded_.erase(chunk);
    }
}

// -------------------------------------------------------------------------------------------- time

void ReplicaTable::wake(ChunkId chunk) {
    active_.insert(chunk);
    start_timer();
}

void ReplicaTable::settle_later(const std::vector<ChunkId>& chunks) {
    background_.insert(chunks.begin(), chunks.end());
    settle_some();
}

void ReplicaTable::start_timer() {
    if (open_ && !timer_.running()) timer_.start(kTick, [this] { tick(); });
}

void ReplicaTable::settle(ChunkId chunk) {
    if (!host_.prepare({chunk}, [this, chunk] { settle(chunk); })) return;
    ignore(get(chunk), "its disk was taken out; nothing to settle");
}

void ReplicaTable::settle_some() {
    for (size_t i = 0; i < kBackgroundPerTick && !background_.empty(); ++i) {
        const ChunkId chunk = *background_.begin();
        background_.erase(background_.begin());
        settle(chunk);
    }
    if (!background_.empty()) start_timer();
}

void ReplicaTable::tick() {
    settle_some();
    const Nanos now = host_.loop().now();
    for (ChunkId chunk : std::vector<ChunkId>(active_.begin(), active_.end())) {
        const Replica one = find(chunk);
        if (!one || !one->tick(now)) {
            active_.erase(chunk);
        } else if (one->role() == Role::joiner && one->requests().idle()) {
            rest_joiner(chunk);
        }
    }
    if (!active_.empty()) start_timer();
}

// A joiner only watches for a long silence of its primary, and repair makes hundreds at a time.
void ReplicaTable::rest_joiner(ChunkId chunk) {
    resting_joiners_.insert(active_.extract(chunk));
    if (joiner_timer_.running()) return;
    joiner_timer_.start(kJoinerTick, [this] {
        for (const ChunkId joiner : std::exchange(resting_joiners_, {})) wake(joiner);
    });
}

bool ReplicaTable::any_active(const std::function<bool(const ChunkReplica&)>& is) const {
    return std::any_of(active_.begin(), active_.end(), [&](ChunkId chunk) {
        const Replica one = find(chunk);
        return one && is(*one);
    });
}

}  // namespace lumeofs::replication
