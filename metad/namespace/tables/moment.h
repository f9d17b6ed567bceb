// SPDX-License-Identifier: Apache-2.0
// Moment: the rows of the tree as they are now, or as a snapshot shows them (history.h). Queries
// read through it, and so are the same for both. In the view of the trash it also has the inodes
// that only the trash keeps. single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/wire/views.h"
#include "metad/namespace/tables/dentry_table.h"

namespace lumeofs::metad {

struct MapRow;
struct Tables;

// The questions about the past. In each, ?2 is the snapshot.
struct PastStatements {
    explicit PastStatements(Db& db);
    Statement dentry;
    Statement page;
    Statement by_name;
    Statement xattr;
    Statement xattr_names;
    Statement inline_data;
    Statement pieces;
    Statement places;
    // Pages of all pieces, of any time: ino, idx, chunk, born, died, and the number of an old row.
    Statement live_pieces;
    Statement old_pieces;
    // The highest `keep` of old inodes below ?1; and those with one `keep`, descending.
    Statement previous_keep;
    Statement old_inodes;
};

bool is_in_snapshot(Tables& t, InodeId ino, uint64_t snapshot);

class Moment {
public:
    Moment(Tables& t, uint64_t view = wire::kLiveView) : t_(t), view_(view) {}  // NOLINT

    Tables& tables() const { return t_; }
    bool is_live() const { return view_ == wire::kLiveView; }

    std::optional<InodeRow> inode(InodeId ino) const;
    std::optional<DentryRow> dentry(InodeId parent, std::string_view name) const;
    // As DentryTable::page().
    std::vector<DentryTable::Entry> page(const InodeRow& dir,
                                         uint64_t after_cookie,
                                         uint32_t limit,
                                         bool plus) const;
    // As DentryTable::by_name().
    Statement::Cursor by_name(InodeId dir, const std::string& from) const;
    std::optional<Bytes> xattr(InodeId ino, std::string_view name) const;
    std::vector<std::string> xattr_names(InodeId ino, uint32_t limit) const;
    Bytes inline_data(InodeId ino) const;
    // As live_range() of live_map.h.
    std::vector<MapRow> pieces(
        const InodeRow& file, uint32_t first, uint32_t last, uint32_t limit, uint32_t* next) const;

private:
    bool is_past() const { return wire::is_snapshot(view_); }

    Tables& t_;
    const uint64_t view_;
};

}  // namespace lumeofs::metad
