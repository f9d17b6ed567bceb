// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/restore/chunk_locator.h"

#include "metad/namespace/records/restore.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kOfflineNodePatience = 4 * kBeat;
constexpr Nanos kSearchAgain = 5 * kSecond;

}  // namespace

ChunkLocator::Nodes ChunkLocator::settled_nodes() const {
    Nodes nodes;
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        if (leader_.chunkds.nodes.usable(id) || leader_.is_removed(id))
            nodes[id] = node.incarnation;
    }
    return nodes;
}

bool ChunkLocator::is_busy() const {
    if (!record::UnlocatedChunks::exists(leader_.records())) return false;
    return search_ || !searched_ || !std::ranges::includes(*searched_, settled_nodes());
}

void ChunkLocator::tick() {
    if (parts_.old.stops_service()) {
        search_.reset();
        searched_.reset();
        start_at_ = 0;
        has_searched_ = found_all_ = false;
        return;
    }
    if (has_searched_ && !parts_.old.stops_clients()) end_first_search();  // they waited too long
    if (search_ || !is_busy()) return;
    const Nanos now = leader_.loop.now();
    if (start_at_ == 0) start_at_ = now + kBeat;  // for chunkds that the metadata does not know
    const Nodes nodes = settled_nodes();
    const bool has_all = std::ranges::all_of(
        leader_.chunkds.nodes, [&nodes](const auto& node) { return nodes.contains(node.first); });
    if (now < start_at_ + (has_all ? 0 : kOfflineNodePatience)) return;
    start_at_ = 0;
    searched_ = nodes;
    had_nodes_ = parts_.old.has_chunkd();
    const ChunkId last = record::UnlocatedChunks::load(leader_.records())->last_restored;
    search_ = std::make_shared<ChunkSearch>(asker_, parts_, last);
    search_->start([this](const ChunkSearch::Outcome& outcome) { ended(outcome); });
}

void ChunkLocator::ended(const ChunkSearch::Outcome& outcome) {
    search_.reset();
    if (parts_.old.stops_service()) return;
    if (outcome.relinked > 0) {
        LFS_LOG(info, "{} chunks were relinked after the restore", outcome.relinked);
        relinked_(outcome.newer);
    }
    is_undecided_ = outcome.undecided;
    has_searched_ |= outcome.failed ? !parts_.old.stops_clients() : had_nodes_ || outcome.found_all;
    found_all_ = !outcome.failed && outcome.found_all;
    if (outcome.failed) {
        searched_.reset();
        start_at_ = leader_.loop.now() + kSearchAgain;
    }
}

bool ChunkLocator::is_after_restore_point(ChunkId id) const {
    const auto unlocated = record::UnlocatedChunks::load(leader_.records());
    return unlocated && id > unlocated->last_restored;
}

void ChunkLocator::finish() {
    if (is_busy()) return;
    if (has_searched_ || !record::UnlocatedChunks::exists(leader_.records())) end_first_search();
    if (found_all_ && record::UnlocatedChunks::exists(leader_.records()))
        withdraw(record::UnlocatedChunks().erase());
}

void ChunkLocator::end_first_search() {
    if (record::FirstSearch::exists(leader_.records())) withdraw(record::FirstSearch::erase());
}

void ChunkLocator::withdraw(const RecordChange& erasure) {
    const auto done = [this](const Status& status) {
        if (!status.is_ok()) searched_.reset();
    };
    leader_.propose(erasure, done);
}

}  // namespace lumeofs::metad
