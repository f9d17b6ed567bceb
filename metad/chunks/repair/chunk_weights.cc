// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/chunk_weights.h"

#include "metad/chunks/configs/families.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kSharesMax = size_t{1} << 20;
constexpr Nanos kMeasurePatience = 10 * kSecond;  // without any answer
constexpr double kDivergedShare = 0.9;

}  // namespace

bool ChunkWeights::measure(const std::vector<ChunkRow>& rows) {
    const bool is_overdue = leader_.loop.now() - progress_at_ > kMeasurePatience;
    for (auto next = asked_.begin(); next != asked_.end();) {
        const auto one = next++;
        if (one->second.has_failed(chunkds_) || is_overdue)
            measured(one->first, Status(Errc::timeout));
    }
    if (!asked_.empty()) return false;
    progress_at_ = leader_.loop.now();
    if (shares_.size() >= kSharesMax) return true;
    for (const ChunkRow& row : rows) {
        if (asked_.size() == LiveNode::kOrdersMax) break;
        const NodeId holder = row.holders().front();
        if (shares_.contains(row.id) || !chunkds_.nodes.usable(holder) ||
            leader_.state.relatives(row, 1).empty())
            continue;
        asked_[row.id].give(chunkds_, holder, wire::OrderKind::measure_sharing, row, {});
    }
    return asked_.empty();
}

void ChunkWeights::measured(ChunkId chunk, const Result<uint32_t>& millionths) {
    if (asked_.erase(chunk) == 0) return;
    progress_at_ = leader_.loop.now();
    shares_[chunk] = millionths ? std::optional(std::min(1.0, *millionths / 1e6)) : std::nullopt;
}

void ChunkWeights::clear() {
    shares_.clear();
    asked_.clear();
}

std::optional<double> ChunkWeights::share(ChunkId chunk) const {
    const auto found = shares_.find(chunk);
    return found == shares_.end() ? std::nullopt : found->second;
}

std::vector<ChunkRow> ChunkWeights::companions(const ChunkRow& row, uint32_t per_side) const {
    const auto has_diverged = [this](const ChunkRow& one) {
        return share(one.id).value_or(0) >= kDivergedShare;
    };
    if (has_diverged(row)) return {};
    std::vector<ChunkRow> found = leader_.state.relatives(row, per_side);
    std::erase_if(found, [&](const ChunkRow& other) {
        return has_diverged(other) || !have_same_holders(row, other);
    });
    return found;
}

// The next version usually decides it, which saves reading the whole family.
bool ChunkWeights::has_newer_companion(const ChunkRow& row) const {
    const auto is_among = [&](uint32_t per_side) {
        const std::vector<ChunkRow> found = companions(row, per_side);
        return !found.empty() && found.back().id > row.id;
    };
    return is_among(1) || is_among(4 * kNearRelatives);
}

// Without a measurement, companions are taken to be equal.
uint64_t ChunkWeights::stored_bytes(const ChunkRow& row) const {
    if (const auto part = share(row.id))
        return static_cast<uint64_t>(*part * double(row.bytes_per_holder()));
    return has_newer_companion(row) ? 0 : row.bytes_per_holder();
}

uint64_t ChunkWeights::moved_bytes(const ChunkRow& row) const {
    if (has_newer_companion(row)) return 0;
    uint64_t bytes = stored_bytes(row);
    for (const ChunkRow& other : companions(row, kAllRelatives))
        bytes += share(other.id) ? stored_bytes(other) : 0;
    // A chunk takes all its blocks along, even if their other owners stay.
    return std::max(bytes, row.bytes_per_holder());
}

}  // namespace lumeofs::metad
