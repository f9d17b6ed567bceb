// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/pace.h"

#include <algorithm>
#include <utility>

#include "common/base/thin_out.h"

namespace lumeofs::metad {

namespace {

constexpr Nanos kStarvedAfter = 5 * kSecond;
constexpr uint64_t kPlaceBytes = uint64_t{4} << 20;  // a primary has no more of a chunk in flight
constexpr uint64_t kCopiesPerPlace = 32, kGentleCopiesPerPlace = 8;
constexpr size_t kSmallCopiesMax = 1'024;  // in a volume: the leader checks each one in turn
constexpr size_t kOverdraftCopies = 2;
constexpr uint32_t kFailuresWithPriority = 3;
constexpr size_t kFailuresRemembered = 65'536;

bool is_local_move(const Pace::Copy& copy) {
    return copy.from == copy.to && copy.purpose.kind == Purpose::conversion;
}

uint64_t& places_for(const Pace::Copy& copy, CopyBudget::Node& target) {
    return is_local_move(copy) ? target.local_bytes : target.in_flight_bytes;
}

}  // namespace

Pace::~Pace() {
    while (!copies_.empty()) end(copies_.begin(), 1);
}

void Pace::set_speed(Speed speed) {
    if (std::exchange(speed_, speed) == speed) return;
    for (auto& [id, node] : nodes_) node.free_at = 0;
}

void Pace::set_rate(uint64_t bytes_per_second) {
    if (std::exchange(rate_, bytes_per_second) == bytes_per_second) return;
    for (auto& [id, node] : nodes_) node.free_at = 0;
}

void Pace::note_disks(NodeId id, Nanos p99, Nanos now) {
    Node& node = nodes_[id];
    if (now - node.free_at > kMinute) node.p99_at_rest = p99;
    node.strained = node.p99_at_rest > 0 && p99 / 2 > node.p99_at_rest;
}

bool Pace::uses(NodeId id, Nanos now) const {
    const auto node = nodes_.find(id);
    return node != nodes_.end() && (node->second.in_flight_bytes + node->second.local_bytes > 0 ||
                                    node->second.free_at > now - 2 * kBeat);
}

void Pace::note_repair(Nanos now, ChunkId chunk) {
    const auto failed = failed_repairs_.find(chunk);
    if (failed == failed_repairs_.end() || failed->second < kFailuresWithPriority)
        budget_->repairs_until = now + 2 * kBeat;
}

// For urgent repairs, which must not wait for the copies of other volumes.
bool Pace::has_place(NodeId to) const {
    const auto goes_there = [to](const auto& one) {
        return one.second.to == to && !is_local_move(one.second);
    };
    const Copy copy{{}, to};
    return has_place(copy, 0) ||
           (has_place(copy, kOverdraftCopies) && std::ranges::none_of(copies_, goes_there));
}

bool Pace::has_place(const Copy& copy, size_t extra) const {
    const auto node = nodes_.find(copy.to);
    return node == nodes_.end() ||
           places_for(copy, node->second) <
               (std::max<size_t>(at_once_ / node->second.metads, 1) + extra) * kPlaceBytes;
}

// The lower bound stands for the seeks and messages of a chunk of any size.
uint64_t Pace::in_flight_bytes(const Copy& copy) {
    if (copy.length == 0 || copies_.size() >= kSmallCopiesMax) return kPlaceBytes;
    const bool is_strained = nodes_[copy.from].strained || nodes_[copy.to].strained;
    const bool is_gentle = speed_ == Speed::slow || (is_strained && speed_ != Speed::fast);
    const uint64_t least = kPlaceBytes / (is_gentle ? kGentleCopiesPerPlace : kCopiesPerPlace);
    return std::clamp(copy.length, least, kPlaceBytes);
}

// The overdraft grows with the wait, so the volume that has waited longest goes first.
bool Pace::allows(const Copy& copy, Nanos now) {
    if (now - std::exchange(asked_at_, now) > 3 * kBeat) waits_since_ = now;
    const Nanos waited = now - waits_since_;
    const bool is_starved = waited > kStarvedAfter && budget_->begun != last_begun_;
    const Nanos overdraft = is_starved ? waited / 10 : 0;
    const auto is_free = [&](NodeId id) {
        const auto node = nodes_.find(id);
        return node == nodes_.end() || node->second.free_at <= now + overdraft;
    };
    return has_place(copy, is_starved ? kOverdraftCopies : 0) && is_free(copy.from) &&
           is_free(copy.to);
}

// The planners may look only once a beat: so much time that was not used counts.
Nanos Pace::charge(NodeId id, uint64_t bytes, Nanos now) {
    Node& node = nodes_[id];
    const uint64_t rate =
        rate_ / (speed_ == Speed::slow ? 4 : 1) / (node.strained ? 2 : 1) / node.metads;
    const bool free = rate == 0 || speed_ == Speed::fast;
    const auto debt = static_cast<Nanos>(free ? 0 : bytes * kSecond / rate);
    node.free_at = std::max(node.free_at, now - kBeat) + debt;
    return debt;
}

void Pace::begin(ChunkId chunk, Copy copy, Nanos now) {
    give_up(chunk);
    waits_since_ = now;
    last_begun_ = ++budget_->begun;
    copy.from_debt = charge(copy.from, copy.bytes, now);
    copy.to_debt = charge(copy.to, copy.bytes, now);
    copy.in_flight_bytes = in_flight_bytes(copy);
    places_for(copy, nodes_[copy.to]) += copy.in_flight_bytes;
    copies_.emplace(chunk, copy);
    const auto [tally, fresh] = tallies_.try_emplace(copy.purpose);
    if (fresh) tally->second.began = tally->second.moved = now;
}

void Pace::finish(ChunkId chunk, uint64_t copied, Nanos now) {
    failed_repairs_.erase(chunk);
    const auto copy = copies_.find(chunk);
    if (copy == copies_.end()) return;
    if (const auto found = tallies_.find(copy->second.purpose); found != tallies_.end()) {
        Tally& tally = found->second;
        ++tally.done;
        tally.moved = now;
        tally.copies.add(1, now);
        tally.bytes.add(copied, now);
    }
    const uint64_t size = copy->second.bytes;
    end(copy, copied >= size ? 0 : 1 - static_cast<double>(copied) / static_cast<double>(size));
}

void Pace::give_up(ChunkId chunk) {
    const auto copy = copies_.find(chunk);
    if (copy == copies_.end()) return;
    thin_out_if_full(failed_repairs_, kFailuresRemembered);
    if (copy->second.purpose.kind == Purpose::repair) ++failed_repairs_[chunk];
    end(copy, 1);
}

void Pace::end(std::map<ChunkId, Copy>::iterator at, double unsent_share) {
    const Copy& copy = at->second;
    const auto unused = [=](Nanos debt) {
        return static_cast<Nanos>(static_cast<double>(debt) * unsent_share);
    };
    nodes_[copy.from].free_at -= unused(copy.from_debt);
    nodes_[copy.to].free_at -= unused(copy.to_debt);
    places_for(copy, nodes_[copy.to]) -= copy.in_flight_bytes;
    copies_.erase(at);
}

bool Pace::is_under_way(Purpose purpose) const {
    return std::any_of(copies_.begin(), copies_.end(), [&](const auto& copy) {
        return copy.second.purpose == purpose;
    });
}

Pace::Tally Pace::tally(Purpose purpose) const {
    const auto found = tallies_.find(purpose);
    return found == tallies_.end() ? Tally() : found->second;
}

}  // namespace lumeofs::metad
