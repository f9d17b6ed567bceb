// SPDX-License-Identifier: Apache-2.0
// TreeReads of state_reads.h.
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/quotas/quotas.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

Sums TreeReads::sums_below(InodeId dir) { return tables().tree.below(dir); }

// Inodes without a name count as where they had their last one.
bool TreeReads::is_below(InodeId ino, InodeId top, std::map<InodeId, bool>* known) {
    Tables& t = tables();
    const auto leads_to_top = [&](InodeId dir) {
        std::vector<InodeId> way;
        while (dir != top && !known->contains(dir)) {
            const std::optional<InodeRow> row = t.inodes.load_any(dir);
            way.push_back(dir);
            if (!row || dir == kRootInode) break;
            dir = row->parent;
        }
        const bool below = dir == top || (*known)[dir];
        for (InodeId step : way) (*known)[step] = below;
        return below;
    };
    if (ino == top || top == kRootInode) return true;
    const std::optional<InodeRow> row = t.inodes.load_any(ino);
    if (!row || leads_to_top(row->parent)) return row.has_value();
    if (row->is_dir() || row->nlink < 2) return false;
    for (auto name = t.dentries.place_of(ino); name;
         name = t.dentries.place_of(ino, name->parent)) {
        if (leads_to_top(name->parent)) return true;
    }
    return false;
}

bool TreeReads::was_below(InodeId ino, InodeId top, uint64_t snapshot) {
    const Moment at(tables(), snapshot);
    for (uint32_t depth = 0; ino != top && depth < kDirectoriesPassedMax; ++depth) {
        // A snapshot keeps no rows of the directories above its root.
        if (std::map<InodeId, bool> known; tables().snapshots.of(ino).contains(snapshot))
            return is_below(ino, top, &known);
        const std::optional<InodeRow> row = ino == kRootInode ? std::nullopt : at.inode(ino);
        if (!row) break;
        ino = row->parent;
    }
    return ino == top;
}

RuleRow TreeReads::rule(InodeId ino) { return tables().rules.in_force(ino); }
std::vector<RuleRow> TreeReads::policies(InodeId after, uint32_t limit) {
    return tables().rules.page_of_policies(after, limit);
}
std::vector<RuleRow> TreeReads::trash_times(InodeId after, uint32_t limit) {
    return tables().rules.page_of_trash_times(after, limit);
}
bool TreeReads::has_counted_holes() { return tables().tree.has_counted_holes(); }
std::optional<Nanos> TreeReads::trash_time_of(InodeId dir) { return tables().rules.trash_of(dir); }
std::vector<RuleRow> TreeReads::quotas_over(InodeId dir) { return tables().rules.quotas_over(dir); }
std::vector<RuleRow> TreeReads::quotas(InodeId after, uint32_t limit) {
    return tables().rules.page_of_quotas(after, limit);
}

std::vector<SnapshotRow> TreeReads::snapshots(uint64_t after, uint32_t limit, InodeId root) {
    SnapshotTable& table = tables().snapshots;
    const std::set<uint64_t>& numbers = root ? table.of(root) : table.all();
    std::vector<SnapshotRow> found;
    for (auto id = numbers.upper_bound(after); id != numbers.end() && found.size() < limit; ++id)
        found.push_back(table.load(*id).value_or(SnapshotRow()));
    return found;
}

size_t TreeReads::snapshot_count() { return tables().snapshots.all().size(); }
uint64_t TreeReads::old_rows() { return tables().history.count(); }

std::vector<FileVersion> TreeReads::files_with(const std::set<ChunkId>& chunks,
                                               PieceWalk* walk,
                                               uint32_t limit) {
    Tables& t = tables();
    const bool is_live = walk->stage == PieceWalk::live;
    Statement::Cursor row =
        is_live ? t.past.live_pieces.start(walk->ino, walk->index, limit, History::kNever)
                : t.past.old_pieces.start(walk->old_row, limit);
    std::vector<FileVersion> found;
    for (; row.next(); --limit) {
        *walk = {walk->stage, row.id<InodeId>(0), row.u32(1), row.u64(5)};
        if (!chunks.contains(row.id<ChunkId>(2))) continue;
        if (is_live) found.push_back({0, walk->ino});
        for (uint64_t before = row.u64(4);
             (before = t.history.cover(walk->ino, row.u64(3), before)) != 0;) {
            found.push_back({before, walk->ino});
        }
    }
    if (limit > 0) walk->stage = is_live ? PieceWalk::old : PieceWalk::ended;
    return found;
}

std::optional<std::string> TreeReads::path_in(const SnapshotRow& snapshot, InodeId ino) {
    const auto places_of = [&](InodeId one) {
        std::vector<Place> places;
        for (Statement::Cursor row = tables().past.places.start(one, snapshot.id); row.next();)
            places.push_back({row.id<InodeId>(0), row.text(1)});
        return places;
    };
    for (auto [dir, path] : places_of(ino)) {
        while (dir != snapshot.root && path.size() < kMaxPathBytes) {
            const std::vector<Place> above = places_of(dir);
            if (above.empty()) break;
            path = above[0].name + "/" + path;
            dir = above[0].parent;
        }
        if (dir == snapshot.root) return path;
        if (path.size() >= kMaxPathBytes) return "…/" + path;
    }
    return std::nullopt;
}

Sums TreeReads::in_trash() { return tables().tree.below(kTrashAccount); }
std::vector<TrashRow> TreeReads::trash_before(uint64_t entry, uint32_t limit) {
    return tables().trash.newest_first(entry, limit);
}
std::vector<TrashRow> TreeReads::trash_after(uint64_t entry, uint32_t limit) {
    return tables().trash.oldest_first(entry, TrashTable::kEnd, limit);
}
std::vector<TrashRow> TreeReads::young_trash(uint64_t before, uint32_t limit) {
    return tables().trash.oldest_young(before, limit);
}
std::vector<TrashRow> TreeReads::trash_entries_of(InodeId ino) {
    return tables().trash.of_inode(ino, 0, TrashTable::kEnd);
}
std::vector<TrashRow> TreeReads::trash_of_name(const TrashRow& newest, uint32_t limit) {
    return tables().trash.of_name(newest, limit);
}
std::vector<TrashRow> TreeReads::trash_in_directory(const TrashRow& after, uint32_t limit) {
    return tables().trash.next_in_directory(after, limit);
}
uint64_t TreeReads::young_trash_before_newest(uint64_t count) {
    return tables().trash.young_before_newest(count);
}
std::optional<TrashRow> TreeReads::last_trashed(InodeId parent, std::string_view name) {
    return tables().trash.last_named(parent, name);
}
std::optional<TrashRow> TreeReads::last_trashed_of(uint32_t uid,
                                                   InodeId parent,
                                                   std::string_view name) {
    return tables().trash.last_owned(uid, parent, name);
}

std::optional<wire::AttrT> TreeReads::any_inode(InodeId ino) {
    const std::optional<InodeRow> row = tables().inodes.load_any(ino);
    return row ? std::optional(to_attr(*row)) : std::nullopt;
}

std::optional<Place> TreeReads::last_place_of(InodeId ino) {
    if (std::optional<Place> place = tables().dentries.place_of(ino)) return place;
    const std::vector<TrashRow> entries = tables().trash.of_inode(ino, 0, TrashTable::kEnd);
    if (entries.empty()) return std::nullopt;
    return Place{entries.front().parent, entries.front().name};
}

}  // namespace lumeofs::metad
