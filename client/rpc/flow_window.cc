// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/flow_window.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {
namespace {

constexpr Nanos kBaseLatencyAge = 30 * kSecond;
constexpr uint64_t kTurnBytesMax = 4 << 20;

}  // namespace

void FlowWindow::submit(Transfer transfer) {
    waiting_.push_back(std::move(transfer));
    start_waiting();
}

std::list<FlowWindow::Transfer>::iterator FlowWindow::next_to_start() {
    const bool turn_lasts = turn_bytes_ < std::min(kTurnBytesMax, limit_ / 8);
    auto best = waiting_.end();
    using Load = std::pair<uint64_t, uint64_t>;  // bytes in flight of a user, and of a chunk
    Load least{UINT64_MAX, UINT64_MAX};
    for (auto next = waiting_.begin(); next != waiting_.end(); ++next) {
        const bool has_turn = turn_lasts && next->chunk == turn_chunk_;
        if (least.second == 0 && next->user == best->user && !has_turn) continue;
        const auto found = by_chunk_.find(next->chunk);
        const ChunkFlights sent = found == by_chunk_.end() ? ChunkFlights{} : found->second;
        if (sent.overtaken > 0 || (sent.bytes > 0 && is_full())) continue;
        if (has_turn) return next;
        const Load load{by_user_.of(next->user), sent.bytes};
        if (load < least) best = next;
        least = std::min(least, load);
    }
    if (best != waiting_.end()) {
        turn_chunk_ = best->chunk;
        turn_bytes_ = 0;
    }
    return best;
}

void FlowWindow::start_waiting(bool stalled) {
    while (stalled || !is_full()) {
        const auto next = next_to_start();
        if (next == waiting_.end()) break;
        if (next->start(++last_ticket_)) {
            flights_[last_ticket_] = {
                next->chunk, next->bytes, delivered_, loop_.now(), next->user};
            by_user_.add(next->user, next->bytes);
            by_chunk_[next->chunk].bytes += next->bytes;
            counted_bytes_ += next->bytes;
            turn_bytes_ += next->bytes;
        }
        waiting_.erase(next);
    }
    if (!waiting_.empty() && !stall_timer_.running())
        stall_timer_.start(kStallTime, [this] { start_waiting(true); });
}

void FlowWindow::finish(Ticket ticket, const Status& status, bool awaited_commits) {
    const Flight flight = flights_.extract(ticket).mapped();
    if (!flight.overtaken) {
        counted_bytes_ -= flight.bytes;
        by_user_.remove(flight.user, flight.bytes);
    }
    ChunkFlights& of_chunk = by_chunk_.at(flight.chunk);
    if (flight.overtaken) --of_chunk.overtaken;
    of_chunk.bytes -= flight.bytes;
    if (of_chunk.bytes == 0) by_chunk_.erase(flight.chunk);
    if (status.is_ok()) {
        stall_timer_.stop();
        if (!flight.overtaken) measure(flight, (awaited_commits ? 2 : 1) * kQueueTime);
        const Nanos overtaken_after = (awaited_commits ? 4 : 1) * kQueueTime;
        for (auto& [number, older] : flights_) {
            if (flight.sent - older.sent < overtaken_after) break;
            if (std::exchange(older.overtaken, true)) continue;
            counted_bytes_ -= older.bytes;
            by_user_.remove(older.user, older.bytes);
            ++by_chunk_.at(older.chunk).overtaken;
        }
    } else if (status.code() == Errc::timeout || status.code() == Errc::disconnected) {
        std::erase_if(waiting_, [&](const Transfer& transfer) {
            if (transfer.chunk == flight.chunk) transfer.fail(status);
            return transfer.chunk == flight.chunk;
        });
    }
    start_waiting();
}

// The rate is what was delivered while this transfer was in flight.
void FlowWindow::measure(const Flight& flight, Nanos queue_time) {
    const Nanos now = loop_.now();
    const Nanos latency = std::max(now - flight.sent, kMicrosecond);
    if (base_latency_ == 0 || latency < base_latency_ || now - base_latency_at_ > kBaseLatencyAge) {
        // Bounded, or a standing queue would count as latency and grow with each period.
        base_latency_ = std::min(latency, kQueueTime);
        base_latency_at_ = now;
    }
    delivered_ += flight.bytes;
    const Nanos target = base_latency_ + queue_time;
    const double rate = double(delivered_ - flight.delivered_before) / double(latency);
    const auto fitting = static_cast<uint64_t>(rate * double(target));
    // A quick transfer in a half-empty window understates the rate, so only a late one shrinks it.
    limit_ = latency > target ? std::min(limit_, fitting) : std::clamp(fitting, limit_, 2 * limit_);
    limit_ = std::clamp(limit_, kMinBytes, kMaxBytes);
}

void FlowWindow::clear() {
    waiting_.clear();
    flights_.clear();
    by_chunk_.clear();
    by_user_ = {};
    counted_bytes_ = 0;
    stall_timer_.stop();
}

}  // namespace lumeofs::client
