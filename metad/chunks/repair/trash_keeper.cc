// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/trash_keeper.h"

#include "common/base/inode_flags.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/chunks/state/cluster_space.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kFreePercentBeforeTrash = 5;
constexpr uint64_t kDatabaseBytesPerInode = 512;
constexpr uint64_t kPurgedPerBeat = 2'000;

bool is_purge(const wire::ApplyCleanupT& op) {
    return op.trash_bytes >= 0 || op.trash_before != 0 || op.young_before != 0;
}

}  // namespace

void TrashKeeper::tick(bool may_purge) {
    clock_.tick();
    if (leader_.loop.now() - purged_at_ > kDay) chunkds_.pressure.purged_inodes = 0;
    changes_bytes_ = -1;
    if (may_purge && !std::exchange(is_purging_surplus_, true)) purge_surplus();
    if (!may_purge || is_purge(next_cleanup())) return;
    inodes_ = leader_.state.in_trash().inodes();
    is_only_young_ = true;
    relieve_chunkds();
    relieve_metads();
}

wire::ApplyCleanupT TrashKeeper::next_cleanup() {
    if (is_purge(early_)) {
        const Sums held = leader_.state.in_trash();
        if (!is_only_young_) {
            chunkds_.pressure.purged_inodes += inodes_ - std::min(inodes_, held.inodes());
            purged_at_ = leader_.loop.now();
        }
        inodes_ = held.inodes();
        chunkds_.pressure.requested = false;
        chunkds_.pressure.freeing.reset();
        if (held.bytes <= static_cast<uint64_t>(early_.trash_bytes)) early_.trash_bytes = -1;
        if (leader_.state.trash_before(early_.trash_before, 1).empty()) early_.trash_before = 0;
        if (leader_.state.young_trash(early_.young_before, 1).empty()) early_.young_before = 0;
    }
    wire::ApplyCleanupT op = early_;
    op.changes_bytes = changes_bytes_;
    op.trash_time_ns = clock_.now();
    return op;
}

// Takes steps until nothing is left, or a purge is refused. The next beat continues.
void TrashKeeper::purge_surplus() {
    const Task again = leader_.guarded([this] { purge_surplus(); });
    const Nanos now = leader_.cluster_time();
    TrashSurplus next = surplus_;
    wire::PurgeT purge;
    bool has_more = true;
    const auto step = [&] {
        purge.entries = next.next_batch();
        if (purge.entries.empty()) has_more = next.search(now);
    };
    if (!leader_.state.try_read(step, again)) return;
    surplus_ = std::move(next);
    const auto go_on = [this, again](bool more) {
        is_purging_surplus_ = more;
        if (more) leader_.loop.after(kPurgeEvery, again);
    };
    if (purge.entries.empty()) return go_on(has_more);
    wire::ApplyMutationT command;
    command.mutation = std::make_unique<wire::MutationT>();
    command.mutation->op.Set(std::move(purge));
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [go_on](const Result<wire::MetaReplyT>& reply) {
        go_on(reply && reply->errc == 0);
    });
}

// A lower bound.
uint64_t TrashKeeper::young_bytes(uint64_t enough) const {
    uint64_t bytes = 0;
    std::set<InodeId> seen;
    for (const TrashRow& entry : leader_.state.young_trash(INT64_MAX, kPurgedPerBeat)) {
        const auto file = leader_.state.any_inode(entry.ino);
        if (file && (file->flags & InodeFlags::kTrashed) != 0 && seen.insert(entry.ino).second)
            bytes += std::max(file->size, file->reserved_end);
        if (bytes >= enough) break;
    }
    return bytes;
}

void TrashKeeper::relieve_chunkds() {
    const bool is_requested = std::exchange(chunkds_.pressure.requested, false);
    const uint64_t held = leader_.state.in_trash().bytes;
    if (held == 0) return;
    // An outage alone is no reason to purge.
    const ClusterSpace space = cluster_space(chunkds_, leader_.state.policy_of({}), true);
    const bool is_known = std::ranges::all_of(chunkds_.nodes, [this](const auto& one) {
        return one.second.total_bytes != 0 || leader_.is_removed(one.first);
    });
    const uint64_t wanted = (space.used + space.free) / 100 * kFreePercentBeforeTrash;
    uint64_t lacking = is_known ? wanted - std::min(wanted, space.free) : 0;
    if (is_requested) lacking = std::max({lacking, wanted / 5, kChunkSize});
    lacking = std::min(lacking, held);
    if (lacking == 0 || awaits_freed_space(chunkds_)) return;
    // Young files get a round of their own, unless a trickle of them would stall the purge.
    const uint64_t young = young_bytes(lacking);
    is_only_young_ = young > lacking / 4;
    if (is_only_young_) lacking = std::min(lacking, young);
    LFS_LOG(warn,
            "the chunkds are nearly full: purging the oldest {} of the trash{}",
            size_text(lacking),
            is_only_young_ ? "'s young files" : "");
    early_.trash_bytes = static_cast<int64_t>(std::min<uint64_t>(held - lacking, INT64_MAX));
}

// A purge frees only pages inside the database. If that cannot be enough, as when another program
// has filled the disk, the change log and the trash are kept.
void TrashKeeper::relieve_metads() {
    const DiskRoom& disk = leader_.disk;
    if (leader_.consensus.has_room() || disk.free_bytes < disk.ballast_bytes()) return;
    const uint64_t margin = disk.kept_bytes / 64;
    // Followers report only that they are full.
    const uint64_t lacking = disk.low() ? disk.kept_bytes - disk.usable() : margin;
    const Sums held = leader_.state.in_trash();
    const uint64_t inline_bytes =
        std::min({held.bytes, held.files * kInlineMax, leader_.state.totals().inline_bytes});
    const uint64_t occupied = held.inodes() * kDatabaseBytesPerInode + inline_bytes;
    const uint64_t logged = leader_.state.change_log_head().bytes;
    if (occupied + logged <= lacking) return;
    if (logged > 0) {
        changes_bytes_ = static_cast<int64_t>(logged - std::min(logged, lacking + margin));
        if (changes_bytes_ > 0 || occupied <= lacking) return;
    }
    const uint64_t count =
        std::min((lacking + margin) / (occupied / held.inodes()) + 1, kPurgedPerBeat);
    const auto young = leader_.state.young_trash(INT64_MAX, static_cast<uint32_t>(count));
    if (!young.empty()) {
        LFS_LOG(warn,
                "the metadata disks are full: purging {} from the trash",
                count_text(young.size(), "young item"));
        early_.young_before = young.back().entry + 1;
        if (young.size() > count / 4) return;
    }
    is_only_young_ = false;
    const auto oldest = leader_.state.trash_after(0, static_cast<uint32_t>(count));
    if (oldest.empty()) return;
    LFS_LOG(warn,
            "the metadata disks are full: purging the oldest {} of the trash",
            count_text(oldest.size(), "item"));
    early_.trash_before = oldest.back().entry + 1;
}

}  // namespace lumeofs::metad
