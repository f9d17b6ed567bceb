// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/history.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/planted_bug.h"
#include "common/base/thin_out.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kCoversRemembered = 64 * 1024;

struct Columns {
    const char* table;
    const char* key;      // a condition; its first value is the subject
    const char* subject;  // the inode that a snapshot must cover
    const char* bytes;    // of file data
    const char* chunk;
};
constexpr Columns kColumns[] = {
    {"inode", "ino=?", "ino", "0", "0"},
    {"dentry", "parent=? AND name=?", "parent", "0", "0"},
    {"xattr", "ino=? AND name=?", "ino", "0", "0"},
    {"inline_data", "ino=?", "ino", "length(data)", "0"},
    {"map", "ino=? AND idx=?", "ino", "blocks*4096", "chunk"},
};

std::string sql_for(size_t kind, const char* pattern) {
    const Columns& of = kColumns[kind];
    return fmt::format(fmt::runtime(pattern), of.table, of.key, of.subject, of.bytes, of.chunk);
}

// The newest in [from, to); 0: none.
uint64_t newest_in(const std::set<uint64_t>& snapshots, uint64_t from, uint64_t to) {
    const auto end = snapshots.lower_bound(to);
    return end == snapshots.begin() || *std::prev(end) < from ? 0 : *std::prev(end);
}

}  // namespace

History::Old::Old(Db& db, Kind kind)
    : live(db, sql_for(kind, "SELECT born, {3} FROM {0} WHERE {1}").c_str()),
      copy(db, sql_for(kind, "INSERT INTO old_{0} SELECT ?, ?, * FROM {0} WHERE {1}").c_str()),
      next(db,
           sql_for(kind,
                   "SELECT rowid, {2}, born, {3}, {4} FROM old_{0} WHERE keep=? ORDER BY rowid"
                   " LIMIT 1")
               .c_str()),
      hand_on(db, sql_for(kind, "UPDATE old_{0} SET keep=? WHERE rowid=?").c_str()),
      remove(db, sql_for(kind, "DELETE FROM old_{0} WHERE rowid=?").c_str()) {}

History::History(Db& db, const State& state, SnapshotTable& snapshots, InodeTable& inodes)
    : db_(db),
      state_(state),
      snapshots_(snapshots),
      inodes_(inodes),
      old_{{{db, kInodes}, {db, kDentries}, {db, kXattrs}, {db, kInlineData}, {db, kPieces}}},
      version_at_(db, "SELECT * FROM old_inode WHERE ino=?1 AND died>?2 ORDER BY died LIMIT 1"),
      version_before_(db,
                      "SELECT * FROM old_inode WHERE ino=?1 AND died<=?2 ORDER BY died DESC"
                      " LIMIT 1"),
      places_(db,
              "SELECT parent, born, ?3 FROM dentry INDEXED BY dentry_ino WHERE ino=?1 UNION"
              " SELECT parent, born, died FROM old_dentry WHERE ino=?1 AND died>?2"),
      hidden_since_(db,
                    "SELECT min(stamp) FROM cleanup WHERE ino=?1 AND kind=1"
                    " AND ?2 BETWEEN first AND last AND stamp>?3"),
      insert_rule_(db, "INSERT INTO old_xattr VALUES(?1, ?2, ?3, x'', ?4, 0)") {}

// --- keeping

template <typename... Key>
bool History::keep(Kind kind, uint64_t died, InodeId subject, const Key&... key) {
    if (snapshots_.all().empty()) return false;
    uint64_t born = kNever, bytes = 0;
    if (Statement::Cursor row = old_[kind].live.start(subject, key...); row.next())
        born = row.u64(0), bytes = row.u64(1);
    const uint64_t snapshot = cover(subject, born, died);
    if (snapshot == 0) return false;
    const uint64_t before = db_.changes();
    old_[kind].copy.run(died, snapshot, subject, key...);
    snapshots_.add_held(snapshot, bytes);
    changes_ += db_.changes() - before;
    return true;
}

void History::keep_inode(const InodeRow& row) {
    if (newest_in(snapshots_.all(), row.born, kNever) != 0) keep(kInodes, state_.applied, row.ino);
}
void History::keep_dentry(InodeId parent, std::string_view name) {
    keep(kDentries, state_.applied, parent, name);
}
void History::keep_xattr(InodeId ino, std::string_view name) {
    keep(kXattrs, state_.applied, ino, name);
}
void History::keep_inline(InodeId ino) { keep(kInlineData, state_.applied, ino); }

void History::keep_rule(InodeId ino, View encoded) {
    const uint64_t snapshot = cover(ino, 0, state_.applied);
    if (snapshot == 0) return;
    const uint64_t before = db_.changes();
    insert_rule_.run(state_.applied, snapshot, ino, encoded);
    changes_ += db_.changes() - before;
}

// A row that waits for its clean-up died when it was hidden [74 a late clean-up].
bool History::keep_piece(const MapRow& row) {
    if (snapshots_.all().empty()) return false;
    uint64_t died = state_.applied;
    if (Statement::Cursor hidden = hidden_since_.start(row.ino, row.index, row.born);
        hidden.next() && hidden.u64(0) != 0 && !planted_bug("ns.piece_dies_at_cleanup"))
        died = hidden.u64(0);
    return keep(kPieces, died, row.ino, row.index);
}

// --- who covers

std::optional<History::Version> History::version(InodeId ino, uint64_t at) {
    const std::optional<InodeRow> live = inodes_.load_any(ino);
    if (live && live->born <= at) return Version{*live};
    if (live && planted_bug("ns.no_past_places")) return Version{*live};
    for (Statement* old : {&version_at_, &version_before_}) {
        Statement::Cursor cursor = old->start(ino, at);
        if (!cursor.next()) continue;
        Version found{InodeTable::read(cursor, 2), cursor.u64(0)};
        if (found.row.born <= at) return found;
    }
    return std::nullopt;
}

// To the snapshots that are in it. False: there is none.
bool History::narrow(Span& span) const {
    const uint64_t last = newest_in(snapshots_.all(), span.from, span.to);
    if (last != 0) span = {span.ino, *snapshots_.all().lower_bound(span.from), last + 1};
    return last != 0;
}

// The directories in which it had names, and when. Those do not change within a version.
void History::add_places(const Version& version, const Span& span, std::vector<Span>* places) {
    const InodeRow& row = version.row;
    const uint64_t from = std::max(span.from, row.born), to = std::min(span.to, version.died);
    if (row.nlink == 0 || row.ino == kRootInode) return;
    if (row.is_dir() || row.nlink == 1 || planted_bug("ns.one_place_of_links"))
        return places->push_back({row.parent, from, to});
    for (Statement::Cursor name = places_.start(row.ino, from, kNever); name.next();) {
        places->push_back(
            {name.id<InodeId>(0), std::max(from, name.u64(1)), std::min(to, name.u64(2))});
    }
}

// The newest times first, so that mostly one way up is enough.
uint64_t History::cover_of_directory(Span whole) {
    if (!narrow(whole)) return 0;
    if (const auto known = covers_.find(whole); known != covers_.end()) {
        if (known->second == 0 || snapshots_.all().contains(known->second)) return known->second;
    }
    uint64_t best = 0;
    for (std::vector<Span> left{whole}; !left.empty();) {
        Span span = left.back();
        left.pop_back();
        best = std::max(best, newest_in(snapshots_.of(span.ino), span.from, span.to));
        span.from = std::max(span.from, best + 1);
        const std::optional<Version> last =
            narrow(span) ? version(span.ino, span.to - 1) : std::nullopt;
        if (!last) continue;
        left.push_back({span.ino, span.from, std::min(last->row.born, span.to - 1)});
        add_places(*last, span, &left);
    }
    thin_out_if_full(covers_, kCoversRemembered);
    return covers_[whole] = best;
}

uint64_t History::cover(InodeId ino, uint64_t from, uint64_t to) {
    for (Span span{ino, from, to}; narrow(span);) {
        const std::optional<Version> last = version(ino, span.to - 1);
        if (!last) break;
        if (last->row.is_dir()) return cover_of_directory(span);
        std::vector<Span> places;
        add_places(*last, span, &places);
        uint64_t best = 0;
        for (const Span& place : places) best = std::max(best, cover_of_directory(place));
        if (best != 0) return best;
        span.to = std::min(last->row.born, span.to - 1);
    }
    return 0;
}

// --- after a snapshot

// In any order: a row goes only if no snapshot covers it, and then no way up leads through it.
History::Step History::hand_on(uint64_t removed) {
    for (Old& old : old_) {
        uint64_t number = 0, born = 0, bytes = 0;
        InodeId subject;
        ChunkId chunk;
        if (Statement::Cursor row = old.next.start(removed); row.next()) {
            number = row.u64(0), subject = row.id<InodeId>(1), born = row.u64(2);
            bytes = row.u64(3), chunk = row.id<ChunkId>(4);
        } else {
            continue;
        }
        const uint64_t heir =
            planted_bug("ns.nothing_handed_on") ? 0 : cover(subject, born, removed);
        if (heir == 0) {
            old.remove.run(number);
            return {true, chunk};
        }
        old.hand_on.run(heir, number);
        snapshots_.add_held(heir, bytes);
        return {true};
    }
    return {};
}

uint64_t History::count() {
    uint64_t rows = 0;
    for (size_t kind = 0; kind < kKinds; ++kind) {
        Statement all(db_, sql_for(kind, "SELECT count(*) FROM old_{0}").c_str());
        if (Statement::Cursor row = all.start(); row.next()) rows += row.u64(0);
    }
    return rows;
}

std::vector<std::string> History::check() {
    std::vector<std::string> broken;
    for (size_t kind = 0; kind < kKinds; ++kind) {
        Statement all(db_, sql_for(kind, "SELECT {2}, born, died, keep FROM old_{0}").c_str());
        for (Statement::Cursor row = all.start(); row.next();) {
            const uint64_t keep = row.u64(3);
            if (snapshots_.removed().contains(keep)) continue;
            if (keep != 0 && cover(row.id<InodeId>(0), row.u64(1), row.u64(2)) == keep) continue;
            broken.push_back(
                fmt::format("I19: an old row of {} {} is kept for snapshot {}, which "
                            "is not the newest that covers it",
                            kColumns[kind].table,
                            row.u64(0),
                            keep));
        }
    }
    return broken;
}

}  // namespace lumeofs::metad
