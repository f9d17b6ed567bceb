// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/reads/tree_diff.h"

#include <sys/stat.h>

#include <algorithm>

#include "metad/namespace/files/file_data.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {
namespace {

constexpr int kDiffRowsPerStep = 400;
constexpr uint32_t kDiffEntriesAtOnce = 32;
constexpr uint32_t kDiffPiecesAtOnce = 256;

// One of the two trees, for one step.
class DiffSide : public Moment {
public:
    DiffSide(Tables& t, uint64_t view, InodeId top) : Moment(t, view), id_(view), top_(top) {}

    bool is_before(const DiffSide& other) const {
        return !is_live() && (other.is_live() || id_ <= other.id_);
    }
    bool has_row(const InodeRow& later) const { return later.born <= id_; }
    int lookups() const { return lookups_; }

    std::optional<Place> place(InodeId ino) {
        ++lookups_;
        if (is_live()) return tables().dentries.place_of(ino);
        Statement::Cursor row = tables().past.places.start(ino, id_);
        if (!row.next()) return std::nullopt;
        return Place{row.id<InodeId>(0), row.text(1)};
    }
    // Of an inode with one name. Nothing: it is not below the top.
    std::optional<std::string> path(InodeId ino) {
        std::vector<std::string> names;
        while (ino != top_) {
            std::optional<Place> above = place(ino);
            if (!above || names.size() == kDirectoriesPassedMax) return std::nullopt;
            ino = above->parent;
            names.push_back(std::move(above->name));
        }
        std::string text;
        for (; !names.empty(); names.pop_back()) text.append("/").append(names.back());
        return text;
    }
    // Its path here, if the other tree's `row` has one name in both.
    std::optional<std::string> only_path(const InodeRow& row) {
        if (!row.is_dir() && row.nlink != 1) return std::nullopt;
        const std::optional<InodeRow> own = inode(row.ino);
        return own && (own->is_dir() || own->nlink == 1) ? path(row.ino) : std::nullopt;
    }
    std::map<std::string, Bytes> xattrs(InodeId ino) {
        std::map<std::string, Bytes> all;
        for (const std::string& name : xattr_names(ino, kMaxXattrListBytes)) {
            all[name] = xattr(ino, name).value_or(Bytes());
            ++lookups_;
        }
        return all;
    }

private:
    const uint64_t id_;
    const InodeId top_;
    int lookups_ = 0;
};

class DiffStep {
public:
    DiffStep(Tables& t, TreeDiff& diff)
        : diff_(diff),
          finds_removals_(diff.pass == TreeDiff::Pass::old_tree),
          walked_(t, finds_removals_ ? diff.from : diff.to, diff.top),
          other_(t, finds_removals_ ? diff.to : diff.from, diff.top) {}

    void run() {
        if (diff_.levels.empty()) return end_pass();
        if (std::exchange(diff_.lacks_levels, false)) find_levels();
        do {
            walk_page();
        } while (!diff_.levels.empty() && has_budget());
    }

private:
    struct Directory {
        std::string path;
        bool is_in_both = false;
        bool has_same_names = false;
    };

    bool has_budget() const {
        return rows_ + walked_.lookups() + other_.lookups() < kDiffRowsPerStep &&
               diff_.changes.size() < diff_.limit;
    }

    void end_pass() {
        diff_.pass = finds_removals_ ? TreeDiff::Pass::new_tree : TreeDiff::Pass::ended;
        if (!finds_removals_) return;
        diff_.levels = {{diff_.top}};
        const auto before = walked_.inode(diff_.top), now = other_.inode(diff_.top);
        if (!before || !now) return;
        TreeChange change{"modified", "", now->ino, now->mode, now->size};
        compare_attributes(*before, *now, &change);
        if (!change.fields.empty()) diff_.changes.push_back(change);
    }

    // Between the last two. If the live tree has changed there, the upper one starts over.
    void find_levels() {
        std::vector<TreeDiff::Level> below{diff_.levels.back()};
        diff_.levels.pop_back();
        while (below.size() < kDirectoriesPassedMax) {
            const std::optional<Place> place = walked_.place(below.back().dir);
            const auto entry = place ? walked_.dentry(place->parent, place->name) : std::nullopt;
            if (!entry) break;
            if (entry->parent == diff_.levels.back().dir) {
                diff_.levels.insert(diff_.levels.end(), below.rbegin(), below.rend());
                return;
            }
            below.push_back({entry->parent, entry->cookie});
        }
        diff_.levels.back().cookie = diff_.piece = 0;
    }

    // Every change of an inode, its names, data or xattrs writes a new row (tables/history.h).
    bool is_unchanged(const InodeRow& row) const {
        if (other_.is_before(walked_)) return other_.has_row(row);
        const std::optional<InodeRow> later = other_.inode(row.ino);
        return later && walked_.has_row(*later);
    }

    void walk_page() {
        const TreeDiff::Level level = diff_.levels.back();
        const std::optional<InodeRow> row = walked_.inode(level.dir);
        const std::optional<std::string> path = walked_.path(level.dir);
        if (!row || !path) return leave_directory();
        Directory dir{*path, other_.path(level.dir).has_value()};
        if (dir.is_in_both && diff_.changed && !diff_.changed->may_differ(level.dir))
            return leave_directory();
        dir.has_same_names = dir.is_in_both && is_unchanged(*row);
        const bool only_descends = finds_removals_ && dir.has_same_names;
        if (only_descends && row->nlink == 2) return leave_directory();
        const auto page = walked_.page(*row, level.cookie, kDiffEntriesAtOnce, false);
        rows_ += static_cast<int>(page.size() / 2);
        for (const DentryTable::Entry& entry : page) {
            ++rows_;
            if (!only_descends) compare_entry(dir, entry.dentry);
            if (diff_.piece != 0) return;
            diff_.levels.back().cookie = entry.dentry.cookie;
            if (S_ISDIR(entry.dentry.type << 12)) return diff_.levels.push_back({entry.dentry.ino});
            if (!has_budget()) return;
        }
        if (page.size() < kDiffEntriesAtOnce) leave_directory();
    }

    void leave_directory() {
        diff_.levels.pop_back();
        diff_.piece = 0;
        rows_ += 2;
    }

    // A new file under an old name, as an editor saves it, counts as a modification.
    std::optional<InodeRow> replaced_file(const InodeRow& row, const DentryRow& counterpart) {
        std::optional<InodeRow> file = row.is_dir() ? std::nullopt : other_.inode(counterpart.ino);
        if (!file || ((file->mode ^ row.mode) & S_IFMT) != 0 || walked_.only_path(*file))
            return std::nullopt;
        return file;
    }

    void compare_entry(const Directory& dir, const DentryRow& entry) {
        const uint32_t first_piece = std::exchange(diff_.piece, 0);
        const std::optional<DentryRow> counterpart = dir.has_same_names ? entry
                                                     : dir.is_in_both
                                                         ? other_.dentry(entry.parent, entry.name)
                                                         : std::nullopt;
        const bool stays = counterpart && counterpart->ino == entry.ino;
        if (stays && finds_removals_) return;
        const std::optional<InodeRow> row = walked_.inode(entry.ino);
        if (!row || (stays && is_unchanged(*row))) return;
        rows_ += 4;
        const auto other_path = stays ? std::nullopt : other_.only_path(*row);
        const std::optional<InodeRow> other = stays || other_path ? other_.inode(row->ino)
                                              : counterpart ? replaced_file(*row, *counterpart)
                                                            : std::nullopt;
        TreeChange change{finds_removals_ ? "removed" : "added",
                          dir.path + "/" + entry.name,
                          row->ino,
                          row->mode,
                          row->size};
        if (!other) return diff_.changes.push_back(change);
        if (finds_removals_) return;
        change.kind = other_path ? "renamed" : "modified";
        change.old_path = other_path.value_or("");
        if (differs_in_data(*row, *other, first_piece)) change.fields.push_back("data");
        if (diff_.piece != 0) return;
        compare_attributes(*row, *other, &change);
        if (other_path || !change.fields.empty()) diff_.changes.push_back(change);
    }

    // Sets diff_.piece if more chunks remain to be compared.
    bool differs_in_data(const InodeRow& row, const InodeRow& other, uint32_t first) {
        if (row.is_dir()) return false;
        if (row.size != other.size || row.rdev != other.rdev) return true;
        if (row.size == 0) return false;
        if (row.is_inline != other.is_inline) return true;
        if (row.is_inline || row.is_symlink()) {
            Bytes data = walked_.inline_data(row.ino), other_data = other_.inline_data(other.ino);
            data.resize(std::max(data.size(), other_data.size()));
            other_data.resize(data.size());
            return data != other_data;
        }
        const auto last = static_cast<uint32_t>((row.size - 1) / kChunkSize);
        uint32_t next = 0, other_next = 0;
        auto pieces = walked_.pieces(row, first, last, kDiffPiecesAtOnce, &next);
        auto others = other_.pieces(other, first, last, kDiffPiecesAtOnce, &other_next);
        rows_ += static_cast<int>(pieces.size() + others.size());
        if (next == 0 || (other_next != 0 && other_next < next)) next = other_next;
        for (auto* list : {&pieces, &others})
            std::erase_if(*list,
                          [next](const MapRow& one) { return next != 0 && one.index >= next; });
        const auto identity = [&row](const MapRow& one) {
            const uint64_t visible = std::min(one.valid_to, row.size - one.index * kChunkSize);
            return std::tuple(one.index, one.chunk, visible);
        };
        if (!std::ranges::equal(pieces, others, {}, identity, identity)) return true;
        diff_.piece = next;
        return false;
    }

    void compare_attributes(const InodeRow& row, const InodeRow& other, TreeChange* change) {
        const std::pair<const char*, bool> fields[] = {
            {"inode", row.ino != other.ino},
            {"mode", row.mode != other.mode},
            {"owner", row.uid != other.uid || row.gid != other.gid},
            {"mtime", row.mtime != other.mtime},
            {"flags", ((row.flags ^ other.flags) & InodeFlags::kOfChattr) != 0},
            {"xattrs", walked_.xattrs(row.ino) != other_.xattrs(other.ino)}};
        for (const auto& [name, differs] : fields) {
            if (differs) change->fields.push_back(name);
        }
    }

    TreeDiff& diff_;
    const bool finds_removals_;
    DiffSide walked_, other_;
    int rows_ = 0;
};

}  // namespace

void TreeReads::advance(TreeDiff* diff) { DiffStep(tables(), *diff).run(); }

}  // namespace lumeofs::metad
