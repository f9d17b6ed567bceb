// SPDX-License-Identifier: Apache-2.0
// The difference between two snapshots of the root, at a cost that follows the difference.
//
// Every change of a name, an xattr or a piece changes the row of its inode too, and the history
// keeps the row of before. So the inodes of the older snapshot that differ are those with an old
// row that died between the two. An inode that only the newer one has is found by its name, which
// is new in a directory that differs, or is new itself. A directory gives no cookie twice: names
// that differ have an old row, or a cookie above the last one of before.
//
// The walk keeps its place in a MirrorWalk, and so the leader keeps nothing. An inode may come
// twice, if a snapshot between the two is removed meanwhile.
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kLooksPerPage = 1'000;
constexpr uint32_t kPiecesAtOnce = 16;

class Difference {
public:
    Difference(Tables& t, uint64_t from, uint64_t to, const wire::MirrorWalkT& walk)
        : t_(t),
          from_(from),
          to_(to),
          older_(std::min(from, to)),
          newer_(std::max(from, to)),
          walk_(walk) {}

    wire::MirrorPageT page() {
        if (walk_.keep == 0) {
            walk_.keep = newer_;
            if (from_ == 0) push(kRootInode);
        }
        for (uint32_t looks = 0; looks < kLooksPerPage && !is_full(); ++looks) {
            if (!walk_.visits.empty()) {
                step(*walk_.visits.back());
            } else if (!find_changed()) {
                return std::move(page_);
            }
        }
        page_.rest = std::make_unique<wire::MirrorWalkT>(std::move(walk_));
        return std::move(page_);
    }

private:
    using Row = std::optional<InodeRow>;

    bool is_full() const {
        return wire::rows_of(page_) >= wire::kMirrorRowsPerPage ||
               page_.pieces.size() >= wire::kMirrorPiecesPerPage ||
               page_.bytes >= wire::kMirrorDataPerPage || bytes_ >= wire::kMirrorPageBytes;
    }
    template <typename T>
    static T& add(std::vector<std::unique_ptr<T>>& rows) {
        return *rows.emplace_back(std::make_unique<T>());
    }
    void push(InodeId ino) { add(walk_.visits).ino = ino.value; }
    Row named(InodeId ino, uint64_t snapshot) const {
        const Row row = snapshot == 0 ? Row() : Moment(t_, snapshot).inode(ino);
        return row && row->nlink > 0 ? row : Row();
    }

    bool find_changed();
    void step(wire::MirrorVisitT& visit);
    void add_inode(const Row& before, const Row& after);
    bool next_xattr(wire::MirrorVisitT& visit, bool was_there);
    std::map<uint32_t, MapRow> pieces(const Row& file,
                                      uint64_t snapshot,
                                      uint32_t first,
                                      uint32_t* last);
    bool next_pieces(wire::MirrorVisitT& visit, const Row& before, const Row& after);
    std::optional<DentryRow> name_at(Row dir, uint64_t snapshot, uint64_t cookie);
    bool next_name(wire::MirrorVisitT& visit, const Row& before, const Row& after);
    bool is_first_name(const DentryRow& name);

    Tables& t_;
    const uint64_t from_, to_, older_, newer_;
    wire::MirrorWalkT walk_;
    wire::MirrorPageT page_;
    size_t bytes_ = 0;
    Statement same_keep_{t_.db,
                         "SELECT keep, rowid, ino, born, died FROM old_inode WHERE keep=?1"
                         " AND rowid<?2 ORDER BY rowid DESC LIMIT 1"};
    Statement lower_keep_{t_.db,
                          "SELECT keep, rowid, ino, born, died FROM old_inode WHERE keep<?1"
                          " AND keep>=?2 ORDER BY keep DESC, rowid DESC LIMIT 1"};
    Statement old_name_{t_.db,
                        "SELECT cookie FROM old_dentry WHERE parent=?1 AND cookie>?2 AND born<=?3"
                        " AND died>?3 AND died<=?4 ORDER BY cookie LIMIT 1"};
    Statement first_name_{t_.db,
                          "SELECT parent, name FROM dentry INDEXED BY dentry_ino WHERE ino=?1"
                          " AND born<=?2 UNION ALL SELECT parent, name FROM old_dentry WHERE ino=?1"
                          " AND born<=?2 AND died>?2 ORDER BY 1, 2 LIMIT 1"};
    Statement xattr_after_{t_.db,
                           "SELECT name FROM xattr WHERE ino=?1 AND name>?2 UNION ALL SELECT name"
                           " FROM old_xattr WHERE ino=?1 AND name>?2 ORDER BY 1 LIMIT 1"};
};

// Downwards: a row is only ever handed on to an older snapshot, so none is missed.
bool Difference::find_changed() {
    const auto take = [this](Statement::Cursor row) {
        if (!row.next()) return false;
        walk_.keep = row.u64(0), walk_.row = row.u64(1);
        const InodeId ino = row.id<InodeId>(2);
        if (row.u64(3) <= older_ && row.u64(4) <= newer_ && named(ino, older_)) push(ino);
        return true;
    };
    return older_ != 0 && (take(same_keep_.start(walk_.keep, walk_.row)) ||
                           take(lower_keep_.start(walk_.keep, older_)));
}

void Difference::step(wire::MirrorVisitT& visit) {
    const Row before = named(InodeId{visit.ino}, from_), after = named(InodeId{visit.ino}, to_);
    if (!before && !after) return walk_.visits.pop_back();
    if (visit.part == wire::MirrorPart::inode) {
        add_inode(before, after);
        visit.part = wire::MirrorPart::xattrs;
    } else if (visit.part == wire::MirrorPart::xattrs) {
        if (!after || !next_xattr(visit, before.has_value()))
            visit.part = wire::MirrorPart::contents;
    } else if (!((after ? after : before)->is_dir() ? next_name(visit, before, after)
                                                    : after && next_pieces(visit, before, after))) {
        walk_.visits.pop_back();
    }
}

void Difference::add_inode(const Row& before, const Row& after) {
    wire::MirrorInodeT& out = add(page_.inodes);
    out.attr = std::make_unique<wire::AttrT>(to_attr(after ? *after : *before));
    if (!after) return void(out.attr->nlink = 0);
    out.attr->parent = after->parent.value;
    out.last_cookie = after->last_cookie;
    out.is_new = !before;
    const auto data = [this](const Row& row, uint64_t snapshot) {
        const bool may_have = row && (row->is_inline || row->is_symlink());
        return may_have ? Moment(t_, snapshot).inline_data(row->ino) : Bytes();
    };
    Bytes bytes = data(after, to_);
    out.has_data = bytes != data(before, from_);
    if (out.has_data) out.data = std::move(bytes);
    bytes_ += out.data.size();
    const auto shown = [](const InodeRow& row) {
        return std::tuple(row.mode,
                          row.uid,
                          row.gid,
                          row.flags & InodeFlags::kOfChattr,
                          row.is_dir() ? 0 : row.size,
                          row.is_dir() ? FileTime() : row.mtime);
    };
    out.is_edited = before && (out.has_data || shown(*before) != shown(*after));
}

bool Difference::next_xattr(wire::MirrorVisitT& visit, bool was_there) {
    const InodeId ino{visit.ino};
    if (Statement::Cursor row = xattr_after_.start(ino, visit.name); row.next()) {
        visit.name = row.text(0);
    } else {
        return false;
    }
    const std::optional<Bytes> value = Moment(t_, to_).xattr(ino, visit.name);
    if (value == (was_there ? Moment(t_, from_).xattr(ino, visit.name) : std::nullopt)) return true;
    wire::MirrorXattrT& out = add(page_.xattrs);
    out.ino = visit.ino;
    out.name = visit.name;
    out.is_gone = !value;
    out.value = value.value_or(Bytes());
    bytes_ += out.name.size() + out.value.size();
    return true;
}

// With the bytes that the file shows of each: a writer that has died may have left more [7].
// *last falls to the index up to which these are all.
std::map<uint32_t, MapRow> Difference::pieces(const Row& file,
                                              uint64_t snapshot,
                                              uint32_t first,
                                              uint32_t* last) {
    std::map<uint32_t, MapRow> found;
    if (!file || !file->is_regular() || file->is_inline) return found;
    uint32_t next = 0;
    for (MapRow map :
         Moment(t_, snapshot).pieces(*file, first, kLastChunkIndex, kPiecesAtOnce, &next)) {
        map.valid_to = std::min(map.valid_to, bytes_below(file->size, map.index));
        if (map.valid_to > 0) found[map.index] = map;
    }
    if (next != 0) *last = std::min(*last, next - 1);
    return found;
}

// A chunk of a snapshot never changes (I18): the same one has the same bytes.
bool Difference::next_pieces(wire::MirrorVisitT& visit, const Row& before, const Row& after) {
    if (visit.at > kLastChunkIndex) return false;
    uint32_t last = kLastChunkIndex;
    auto old = pieces(before, from_, static_cast<uint32_t>(visit.at), &last);
    auto now = pieces(after, to_, static_cast<uint32_t>(visit.at), &last);
    for (const auto& [index, map] : old)
        now.try_emplace(index, MapRow{.ino = {}, .chunk = {}, .valid_to = 0});
    for (const auto& [index, map] : now) {
        if (index > last) break;
        visit.at = index;
        if (is_full()) return true;
        const bool had_some = old.contains(index);
        if (had_some && old[index].chunk == map.chunk && old[index].valid_to == map.valid_to)
            continue;
        wire::MirrorPieceT& out = add(page_.pieces);
        out.ino = visit.ino;
        out.index = index;
        out.length = map.valid_to;
        out.had_some = had_some;
        page_.bytes += out.length;
    }
    visit.at = uint64_t{last} + 1;
    return last != kLastChunkIndex;
}

std::optional<DentryRow> Difference::name_at(Row dir, uint64_t snapshot, uint64_t cookie) {
    if (!dir) return std::nullopt;
    dir->last_cookie = cookie;
    const auto found = Moment(t_, snapshot).page(*dir, cookie - 1, 1, false);
    return found.empty() ? std::nullopt : std::optional(found[0].dentry);
}

bool Difference::next_name(wire::MirrorVisitT& visit, const Row& before, const Row& after) {
    const Row &older = from_ < to_ ? before : after, &newer = from_ < to_ ? after : before;
    const uint64_t given = older ? older->last_cookie : 0;
    uint64_t cookie = 0;
    if (visit.at < given) {
        if (auto row = old_name_.start(visit.ino, visit.at, older_, newer_); row.next())
            cookie = row.u64(0);
    }
    if (cookie == 0 && newer) {
        const auto next = Moment(t_, newer_).page(*newer, std::max(visit.at, given), 1, false);
        if (!next.empty()) cookie = next[0].dentry.cookie;
    }
    if (cookie == 0) return false;
    visit.at = cookie;
    const DentryRow old = name_at(before, from_, cookie).value_or(DentryRow());
    const DentryRow now = name_at(after, to_, cookie).value_or(DentryRow());
    if (old.ino == now.ino && old.name == now.name) return true;
    wire::MirrorNameT& out = add(page_.names);
    out.parent = visit.ino;
    out.cookie = cookie;
    out.old_name = old.name;
    out.old_ino = old.ino.value;
    out.name = now.name;
    out.ino = now.ino.value;
    out.type = static_cast<uint8_t>(now.type);
    bytes_ += old.name.size() + now.name.size();
    const DentryRow& newest = from_ < to_ ? now : old;
    if (newest.ino && !named(newest.ino, older_) && is_first_name(newest)) push(newest.ino);
    return true;
}

// A file with many names is visited once.
bool Difference::is_first_name(const DentryRow& name) {
    Statement::Cursor first = first_name_.start(name.ino, newer_);
    return first.next() && first.id<InodeId>(0) == name.parent && first.text(1) == name.name;
}

}  // namespace

Result<wire::MirrorPageT> MirrorReads::difference(uint64_t from,
                                                  uint64_t to,
                                                  const wire::MirrorWalkT& walk) {
    const std::set<uint64_t>& all = tables().snapshots.of(kRootInode);
    if (!all.contains(to) || (from != 0 && !all.contains(from)) || from == to)
        return Status(Errc::stale, "these are not two snapshots of the root");
    return Difference(tables(), from, to, walk).page();
}

}  // namespace lumeofs::metad
