// SPDX-License-Identifier: Apache-2.0
// Queries in views (common/wire/views.h): snapshots, the directories that list them, the control
// directory and the trash.
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <map>

#include "common/base/words.h"
#include "common/wire/footprint.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

namespace {

using wire::Control;

constexpr uint32_t kEntriesPerPage = 256;
constexpr auto kHourNanos = static_cast<uint64_t>(kHour);

// A name in a directory that is made up.
struct Shown {
    std::string name;
    uint64_t cookie = 0;
    wire::AttrT attr;
};

wire::AttrT in_view(const InodeRow& row, uint64_t view) {
    wire::AttrT attr = to_attr(row);
    attr.view = view;
    if (attr.nlink == 0) attr.nlink = row.is_dir() ? 2 : 1;
    return attr;
}

InodeRow made_up(uint64_t ino, uint32_t mode, Nanos time) {
    InodeRow row;
    row.ino = row.parent = InodeId{ino};
    row.mode = mode;
    row.nlink = 1;  // of a directory: the number of its sub-directories is not known
    row.atime = row.mtime = FileTime::of(time);
    row.ctime_ns = row.btime_ns = time;
    return row;
}

// --- DIR/.snap: its own snapshots, and those above that have it

std::vector<InodeId> roots_over(Tables& t, InodeId dir) {
    std::vector<InodeId> roots;
    for (uint32_t depth = 0; depth < kDirectoriesPassedMax; ++depth) {
        const std::optional<InodeRow> row = t.inodes.load(dir);
        if (row && row->has(InodeFlags::kSnapshots)) roots.push_back(dir);
        if (!row || dir == kRootInode) break;
        dir = row->parent;
    }
    return roots;
}

// NAME is the nearest of that name; NAME~INO that of the directory INO.
std::optional<SnapshotRow> snapshot_named(Tables& t, InodeId dir, std::string_view name) {
    const size_t tilde = std::min(name.rfind('~'), name.size());
    const auto root = parse_number(name.substr(std::min(tilde + 1, name.size())));
    for (InodeId above : roots_over(t, dir)) {
        std::optional<SnapshotRow> row = t.snapshots.named(above, name);
        if (!row && root == above.value) row = t.snapshots.named(above, name.substr(0, tilde));
        if (row && is_in_snapshot(t, dir, row->id)) return row;
    }
    return std::nullopt;
}

bool has_same_rights(const InodeRow& a, const InodeRow& b) {
    return a.mode == b.mode && a.uid == b.uid && a.gid == b.gid &&
           (a.acl ? a.acl->bytes() : Bytes()) == (b.acl ? b.acl->bytes() : Bytes());
}

using Directories = std::map<InodeId, InodeRow>;

// The live directories from `dir` up to `top`.
Directories directories_up_to(Tables& t, InodeId dir, InodeId top) {
    Directories found;
    for (auto row = t.inodes.load(dir); row && found.size() < kDirectoriesPassedMax &&
                                        found.emplace(row->ino, *row).second && row->ino != top;)
        row = t.inodes.load(row->parent);
    return found;
}

// DIR/.snap skips the directories between the snapshot's root and DIR, so no kernel checks their
// old rights. One that is still above DIR and unchanged is exempt: the caller has passed it, or
// came by a mount of a subdirectory. This returns the others.
std::vector<InodeRow> unchecked_directories(Tables& t,
                                            InodeId dir,
                                            uint64_t snapshot,
                                            const Directories& above_now) {
    const InodeId root = t.snapshots.load(snapshot).value_or(SnapshotRow()).root;
    const Moment then(t, snapshot);
    std::vector<InodeRow> found;
    std::optional<InodeRow> row = then.inode(dir);
    for (uint32_t depth = 0; row && row->ino != root && depth < kDirectoriesPassedMax; ++depth) {
        row = then.inode(row->parent);
        if (!row) break;
        const auto now = above_now.find(row->ino);
        if (now == above_now.end() || !has_same_rights(*row, now->second)) found.push_back(*row);
    }
    return found;
}

bool could_reach(Tables& t, wire::CallerT caller, InodeId dir, uint64_t snapshot) {
    caller.check = true;
    return caller.uid == 0 ||
           std::ranges::all_of(
               unchecked_directories(t, dir, snapshot, directories_up_to(t, dir, kRootInode)),
               [&caller](const InodeRow& row) { return may(caller, row, kMayExecute); });
}

Shown shown_in(Tables& t, InodeId dir, const SnapshotRow& snapshot) {
    const InodeRow row = Moment(t, snapshot.id).inode(dir).value_or(InodeRow());
    return {snapshot.name, snapshot.id, in_view(row, snapshot.id)};
}

std::vector<Shown> list_snapshots(Tables& t, InodeId dir, uint64_t after) {
    std::set<uint64_t> numbers;
    for (InodeId root : roots_over(t, dir))
        numbers.insert(t.snapshots.of(root).upper_bound(after), t.snapshots.of(root).end());
    std::vector<Shown> found;
    for (auto id = numbers.begin(); id != numbers.end() && found.size() < kEntriesPerPage; ++id) {
        const std::optional<SnapshotRow> row = t.snapshots.load(*id);
        if (!row || !is_in_snapshot(t, dir, *id)) continue;
        Shown one = shown_in(t, dir, *row);
        if (snapshot_named(t, dir, row->name).value_or(*row).id != *id)
            one.name += "~" + row->root.to_string();
        if (one.name.size() <= kMaxNameBytes) found.push_back(std::move(one));
    }
    return found;
}

// --- .lumeofs, and the trash by hours

Shown hour_of(uint64_t hour) {
    const auto begins = static_cast<Nanos>((hour - 1) * kHourNanos);
    const InodeRow row = made_up(hour, S_IFDIR | 0700, begins);
    return {date_text(begins).substr(0, 13), hour, in_view(row, wire::kTrashHourView)};
}

uint64_t hour_named(std::string_view name) {  // 0: it is none
    if (name.size() != 13) return 0;
    const auto part = [name](size_t at, size_t digits) {
        return static_cast<unsigned>(parse_number(name.substr(at, digits)).value_or(0));
    };
    const std::chrono::sys_days day = std::chrono::year(static_cast<int>(part(0, 4))) /
                                      std::chrono::month(part(5, 2)) / std::chrono::day(part(8, 2));
    const int64_t hour = int64_t{day.time_since_epoch().count()} * 24 + part(11, 2) + 1;
    return hour > 0 && hour < INT64_MAX / kHour ? static_cast<uint64_t>(hour) : 0;
}

std::vector<Shown> list_hours(Tables& t, uint64_t after, uint32_t limit) {
    std::vector<Shown> found;
    while (found.size() < limit && after < INT64_MAX / kHour) {
        const uint64_t from = std::max<uint64_t>(after * kHourNanos, 1) - 1;
        const auto first = t.trash.oldest_first(from, TrashTable::kEnd, 1);
        if (first.empty()) break;
        after = first.front().entry / kHourNanos + 1;
        found.push_back(hour_of(after));
    }
    return found;
}

InodeRow control_inode(Tables& t, uint64_t ino) {
    const uint32_t mode = ino == Control::kTrash    ? S_IFDIR | 0700
                          : ino >= Control::kStatus ? S_IFREG | 0400
                                                    : S_IFDIR | 0555;
    return made_up(ino, mode, t.inodes.load(kRootInode).value_or(InodeRow()).btime_ns);
}

std::vector<Shown> list_control(Tables& t, uint64_t dir, uint64_t after) {
    if (dir == Control::kTrash) return list_hours(t, after, kEntriesPerPage);
    std::vector<Shown> found;
    for (const auto& [name, ino] : {std::pair{"trash", Control::kTrash},
                                    {"status", Control::kStatus},
                                    {"mount", Control::kMount}}) {
        if (ino > after && (ino != Control::kTrash || dir == Control::kTop))
            found.push_back({name, ino, in_view(control_inode(t, ino), wire::kControlView)});
    }
    return found;
}

std::vector<Shown> shown_entries(Tables& t, const std::vector<TrashRow>& entries) {
    std::vector<Shown> found;
    for (const TrashRow& entry : entries) {
        const InodeRow row = t.inodes.load_any(entry.ino).value_or(InodeRow());
        found.push_back({(entry.ino.to_string() + "." + entry.name).substr(0, kMaxNameBytes),
                         entry.entry,
                         in_view(row, wire::kTrashedView)});
    }
    return found;
}

// --- all directories that are made up

std::optional<InodeRow> made_up_inode(Tables& t, uint64_t view, InodeId ino) {
    if (view == wire::kControlView) return control_inode(t, ino.value);
    if (view == wire::kTrashHourView) {
        if (!ino || ino.value >= INT64_MAX / kHour) return std::nullopt;
        return made_up(ino.value, S_IFDIR | 0700, hour_of(ino.value).attr.ctime_ns);
    }
    const std::optional<InodeRow> dir = t.inodes.load(ino);
    if (view != wire::kSnapshotsView || !dir || !dir->is_dir()) return std::nullopt;
    InodeRow row = made_up(ino.value, dir->mode & (S_IFMT | 0755), dir->ctime_ns);
    row.uid = dir->uid;
    row.gid = dir->gid;
    return row;
}

std::vector<Shown> list_made_up(Tables& t, uint64_t view, InodeId dir, uint64_t after) {
    if (view == wire::kSnapshotsView) return list_snapshots(t, dir, after);
    if (view == wire::kControlView) return list_control(t, dir.value, after);
    const uint64_t end = dir.value * kHourNanos, from = std::max(end - kHourNanos, uint64_t{1}) - 1;
    return shown_entries(t, t.trash.oldest_first(std::max(after, from), end, kEntriesPerPage));
}

// The entries among which the name is, if it is there.
std::vector<Shown> candidates_for(Tables& t, uint64_t view, InodeId dir, const std::string& name) {
    if (view == wire::kSnapshotsView) {
        const std::optional<SnapshotRow> row = snapshot_named(t, dir, name);
        if (!row) return {};
        return {{name, row->id, shown_in(t, dir, *row).attr}};
    }
    if (view == wire::kControlView && dir.value != Control::kTrash)
        return list_control(t, dir.value, 0);
    if (view == wire::kControlView) return list_hours(t, hour_named(name) - 1, 1);
    const InodeId ino{parse_number(std::string_view(name).substr(0, name.find('.'))).value_or(0)};
    const uint64_t end = dir.value * kHourNanos, from = std::max(end - kHourNanos, uint64_t{1}) - 1;
    return shown_entries(t, t.trash.of_inode(ino, from, end));
}

Reply answer_made_up(Tables& t, const wire::QueryT& query) {
    const std::optional<InodeRow> row = made_up_inode(t, query.view, wire::subject_of(query.op));
    if (!row) return reply_error(Errc::stale);
    const auto* find = query.op.AsLookup();
    const auto* list = query.op.AsReadDir();
    if (query.op.AsListXattr()) return Reply();
    if (!find && !list && !query.op.AsGetAttr())
        return reply_error(query.op.AsGetXattr() ? Errc::nodata : Errc::inval);
    if ((find || list) && !row->is_dir()) return reply_error(Errc::notdir);
    if ((find || list) && query.caller && !may(*query.caller, *row, find ? kMayExecute : kMayRead))
        return reply_error(Errc::acces);
    Reply reply;
    reply.attr = std::make_unique<wire::AttrT>(in_view(*row, query.view));
    if (find) {
        const std::vector<Shown> all = candidates_for(t, query.view, row->ino, find->name);
        const auto found = std::ranges::find(all, find->name, &Shown::name);
        if (found == all.end()) return reply_error(Errc::noent);
        if (query.view == wire::kSnapshotsView && query.caller &&
            !could_reach(t, *query.caller, row->ino, found->cookie))
            return reply_error(Errc::acces);
        *reply.attr = found->attr;
        reply.trash_entry = found->cookie;
    }
    if (!list) return reply;
    for (const Shown& one : list_made_up(t, query.view, row->ino, list->cookie)) {
        auto& entry = *reply.entries.emplace_back(std::make_unique<wire::DirEntryT>());
        entry.name = one.name;
        entry.ino = one.attr.ino;
        entry.type = static_cast<uint8_t>(one.attr.mode >> 12);
        entry.cookie = one.cookie;
        entry.view = one.attr.view;
        if (list->plus) entry.attr = std::make_unique<wire::AttrT>(one.attr);
    }
    reply.at_end = reply.entries.size() < kEntriesPerPage;
    return reply;
}

// --- inodes in a snapshot, or in the trash

Reply layout_in(const Moment& at, const wire::GetLayoutT& op, SessionId session) {
    const std::optional<InodeRow> row = at.inode(InodeId{op.ino});
    if (!row || !row->is_regular()) return reply_error(Errc::inval);
    Reply reply = reply_attr(*row);
    if (row->is_inline) {
        reply.data = at.inline_data(row->ino);
        reply.data.resize(std::min(row->size, kInlineMax));
    }
    if (row->is_inline || op.count == 0) return reply;
    const auto last = static_cast<uint32_t>(
        std::min<uint64_t>(uint64_t{op.first} + op.count - 1, kLastChunkIndex));
    for (const MapRow& map :
         at.pieces(*row, op.first, last, grants_per_reply(op.grants_max), &reply.next_index)) {
        const std::optional<ChunkRow> chunk = at.tables().chunks.load(map.chunk);
        if (!chunk) return reply_error(Errc::io);
        reply.grants.push_back(std::make_unique<wire::ChunkGrantT>(
            make_grant(at.tables(), *row, map, *chunk, session, false, false)));
    }
    return reply;
}

}  // namespace

Reply answer_in_view(Tables& t, const wire::QueryT& query) {
    const uint64_t view = query.view;
    if (!wire::is_snapshot(view) && view != wire::kTrashedView) return answer_made_up(t, query);
    const InodeId subject = wire::subject_of(query.op);
    const bool there =
        view == wire::kTrashedView ? t.trash.keeps(subject) : is_in_snapshot(t, subject, view);
    const auto* find = query.op.AsLookup();
    if (!there || query.op.AsGetPath() || (find && find->name == ".."))
        return reply_error(Errc::stale);
    const Moment at(t, view);
    const auto* layout = query.op.AsGetLayout();
    Reply reply = layout ? layout_in(at, *layout, SessionId{query.session}) : answer(at, query);
    if (reply.attr) {
        reply.attr->view = view;
        if (reply.attr->nlink == 0) reply.attr->nlink = S_ISDIR(reply.attr->mode) ? 2 : 1;
    }
    for (const auto& entry : reply.entries) {
        entry->view = view;
        if (entry->attr) entry->attr->view = view;
    }
    return reply;
}

std::vector<InodeId> FileReads::directories_covering(const wire::QueryT& query,
                                                     const wire::MetaReplyT& reply) {
    Tables& t = tables();
    const InodeId subject = wire::subject_of(query.op);
    const bool is_inside = wire::is_snapshot(query.view);
    if (!is_inside && (query.view != wire::kSnapshotsView || !reply.attr)) return {};
    if (!is_inside && query.op.AsGetAttr()) return {subject};
    if (!is_inside && !query.op.AsLookup()) return {};
    const auto snapshot = t.snapshots.load(is_inside ? query.view : reply.attr->view);
    // A mirror deletes its snapshots without a recall.
    if (!snapshot || is_mirror_cut(t, snapshot->id)) return {};
    if (is_inside) return {snapshot->root};
    const Directories way = directories_up_to(t, subject, snapshot->root);
    // Such an answer depends on the caller.
    if (!unchecked_directories(t, subject, snapshot->id, way).empty()) return {};
    std::vector<InodeId> directories;
    for (const auto& [ino, row] : way) directories.push_back(ino);
    return directories;
}

}  // namespace lumeofs::metad
