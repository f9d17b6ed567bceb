// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/changes/changes.h"

#include <dirent.h>

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/checksum.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "common/wire/footprint.h"
#include "metad/namespace/retention/retention_clock.h"

namespace lumeofs::metad {
namespace {

using wire::ChangeKind;

constexpr size_t kKnownPlacesMax = 1'024;
constexpr uint64_t kReplacedWithin = 32;  // numbers
constexpr int kBlocksDroppedPerCommand = 4;
constexpr uint64_t kChangeWorkPerCommand = 256 * 1024;  // bytes
constexpr uint32_t kLinkDirectoriesMax = 1'024;
// A log that is further above its bound has had it lowered, and is left to the clean-up.
constexpr uint64_t kExcessDroppedAtOnce = 256 * 1024;

uint64_t work_of(const ChangePlace& place) {
    return 64 + place.path.size() + place.chain.size() * sizeof(InodeId);
}

void descend(ChangePlace& place, InodeId directory, const std::string& name) {
    if (directory != kRootInode) place.chain.push_back(directory);
    place.path += '/';
    place.path += name;
}

// The result must not depend on which places are known (I4).
std::optional<ChangePlace> change_place_of(Tables& t, InodeId parent, const std::string& name) {
    std::map<InodeId, ChangePlace>& known = t.change_log.known_places;
    std::vector<Place> way;  // upwards
    InodeId top = parent;
    for (; top != kRootInode && !known.contains(top); top = way.back().parent) {
        std::optional<Place> up = t.dentries.place_of(top);
        if (!up || way.size() > kDirectoriesPassedMax) return std::nullopt;
        way.push_back(std::move(*up));
    }
    ChangePlace place = top == kRootInode ? ChangePlace() : known.at(top);
    for (size_t i = way.size(); i-- > 0;) descend(place, way[i].parent, way[i].name);
    if (place.chain.size() > kDirectoriesPassedMax) return std::nullopt;
    if (!way.empty() && place.path.size() <= kRecordedPathBytesMax && !t.db.is_void()) {
        if (known.size() >= kKnownPlacesMax) known.clear();
        known[parent] = place;
    }
    descend(place, parent, name);
    return place;
}

// The deepest directory that has all names of a file below it, with itself in its chain.
ChangePlace common_directory_of(Tables& t, InodeId ino) {
    std::optional<ChangePlace> common;
    std::optional<Place> name = t.dentries.place_of(ino);
    for (uint32_t count = 0; name; name = t.dentries.place_of(ino, name->parent)) {
        const std::optional<ChangePlace> place = change_place_of(t, name->parent, "");
        if (!place || ++count > kLinkDirectoriesMax ||
            t.edits.work_bytes > 4 * kChangeWorkPerCommand)
            return {};
        t.edits.work_bytes += work_of(*place);
        if (!common) common = place;
        common->chain.erase(std::ranges::mismatch(common->chain, place->chain).in1,
                            common->chain.end());
    }
    if (!common) return {};
    size_t end = 0;
    for (size_t i = 0; i < common->chain.size(); ++i) end = common->path.find('/', end + 1);
    common->path.resize(end);
    return *common;
}

// A removed directory is empty, but a moved one takes others along.
void forget_moved_places(Tables& t, const std::vector<NameEdit>& names) {
    for (const NameEdit& edit : names) {
        if (edit.before.type != DT_DIR) continue;
        if (names.size() > 1) return t.change_log.known_places.clear();
        t.change_log.known_places.erase(edit.before.ino);
    }
}

// False: there was none to drop.
bool drop_block_of_changes(Tables& t, Nanos until) {
    const std::optional<ChangeRow> last = t.change_log.drop_oldest(until);
    if (!last) return false;
    ChangeLogHead& head = t.change_log.edit_head();
    if (last->number > head.dropped) {
        head.dropped = last->number;
        head.dropped_time = last->time;
    }
    return true;
}

bool drop_changes_early(Tables& t, bool lacks_space) {
    const uint64_t before = t.change_log.head().dropped;
    if (!drop_block_of_changes(t, INT64_MAX)) return false;
    ChangeLogHead& head = t.change_log.edit_head();
    if (head.dropped != before) {
        head.early_time = head.dropped_time;
        head.lacked_space = lacks_space;
    }
    return true;
}

// The new record takes the place of an earlier one that says no more.
void remove_superseded(Tables& t, const ChangeRow& row) {
    const ChangeLogHead& head = t.change_log.head();
    const uint64_t after = std::max(head.dropped, head.last - std::min(head.last, kReplacedWithin));
    for (const ChangeRow& earlier : t.change_log.of_inode(row.ino, after)) {
        if ((earlier.kind == ChangeKind::gap) != (row.kind == ChangeKind::gap)) continue;
        if (earlier.kind != row.kind || earlier.author.session != row.author.session) return;
        const bool is_same =
            row.place && earlier.place
                ? row.place->path == earlier.place->path && row.place->chain == earlier.place->chain
                : earlier.number == head.last;
        if (is_same) return t.change_log.remove({&earlier, 1});
    }
}

// A file gets a record under each name, so changing it through each name would take quadratic
// space. The records of its author's previous change of this kind go, however old they are, except
// under the names that the file has lost since. `like` is about to be appended at all `places`.
void remove_superseded_links(Tables& t,
                             const ChangeRow& like,
                             const std::vector<ChangePlace>& places) {
    std::map<std::string_view, const ChangePlace*> by_path;
    for (const ChangePlace& place : places) by_path[place.path] = &place;
    std::vector<ChangeRow> earlier = t.change_log.last_linked(like, kLinksRecordedMax);
    std::erase_if(earlier, [&by_path](const ChangeRow& row) {
        const auto found = by_path.find(row.place->path);
        return found == by_path.end() || found->second->chain != row.place->chain;
    });
    t.change_log.remove(earlier);
}

void append_change(Tables& t, ChangeRow& row) {
    row.time = t.state.now_ns;
    if (!row.is_linked && (row.kind == ChangeKind::written || row.kind == ChangeKind::gap))
        remove_superseded(t, row);
    const uint64_t bytes = t.change_log.head().bytes;
    const uint64_t bound = t.directives.amount(wire::DirectiveKind::change_log);
    if (bytes > bound && bytes - bound < kExcessDroppedAtOnce) drop_changes_early(t, false);
    for (const auto* place : {&row.place, &row.old_place})
        t.edits.work_bytes += *place ? work_of(**place) : 0;
    t.change_log.append(row);
}

// Records up to this time have expired. Those of an earlier period of logging have too.
Nanos changes_expired_until(Tables& t, const wire::ApplyCleanupT& op, Nanos now) {
    const uint64_t dropped = t.change_log.head().dropped;
    const std::optional<ChangeRow> oldest = t.change_log.first_from(0);
    if (oldest && oldest->number <= dropped) {
        const std::optional<ChangeRow> kept = t.change_log.first_from(dropped + 1);
        return kept ? std::max(kept->time - 1, oldest->time) : INT64_MAX;
    }
    const Nanos expired =
        (op.trash_time_ns != 0 ? op.trash_time_ns : now) - change_retention(t).keep;
    return change_expiry(t, oldest ? oldest->number : 0, expired);
}

bool is_over_space_bound(Tables& t, const wire::ApplyCleanupT& op) {
    return op.changes_bytes >= 0 &&
           t.change_log.head().bytes > static_cast<uint64_t>(op.changes_bytes);
}

// Each log has a range of numbers of its own, so that the cursor of another one gets a gap.
uint64_t first_change_number(const State& state) {
    uint8_t identity[2 * sizeof(uint64_t)];
    put_le(identity, state.cluster.cluster_id_high);
    put_le(identity + sizeof(uint64_t), state.cluster.cluster_id_low);
    return (checksum_seeded(View(identity), state.group) % (uint64_t{1} << 19) + 1) << 36;
}

// A commit may have the writes of several users.
ChangeAuthor author_of(ChangeKind kind, ChangeAuthor author) {
    if (kind == ChangeKind::written) author.uid.reset();
    return author;
}

constexpr uint32_t edit_bit(InodeEdit::Kind kind) { return 1u << kind; }

}  // namespace

bool is_logging_changes(Tables& t) {
    return t.change_log.head().has_tables &&
           t.directives.amount(wire::DirectiveKind::change_log) != 0;
}

record::ChangeRetention change_retention(Tables& t) {
    if (!is_logging_changes(t)) return {};
    const std::vector<DirectiveRow> rows = t.directives.of_kind(wire::DirectiveKind::change_log);
    if (rows.empty()) return {};
    return {rows.front().until, rows.front().amount};
}

// Each switch skips a number, so that all earlier cursors have missed something.
Errc switch_change_log(Tables& t, const wire::ApplyDirectiveT& op) {
    if (op.node != 0 || !op.word.empty() || !t.format().has(Feature::change_log) ||
        (!op.withdraw && (op.amount == 0 || op.until_ns <= 0)))
        return Errc::inval;
    const bool was_on = is_logging_changes(t);
    if (!was_on && op.withdraw) return Errc::ok;
    ChangeLogHead& head = t.change_log.edit_head();
    const bool is_first = !head.has_tables;
    if (is_first) head.last = first_change_number(t.state);
    t.change_log.create();
    head.early_time = 0;
    if (was_on && !op.withdraw) return Errc::ok;
    head.dropped = t.change_log.next_number();
    head.newest_time = 0;
    head.dropped_time = is_first ? 0 : t.state.now_ns;
    t.change_log.known_places.clear();
    return Errc::ok;
}

InodePlaces change_places_of(Tables& t, InodeId ino, uint32_t limit) {
    InodePlaces found;
    if (ino == kRootInode) found.places.emplace_back();
    const std::vector<Place> names = t.dentries.places_of(ino, limit + 1);
    found.is_complete = names.size() <= limit;
    uint64_t bytes = 0;
    for (const Place& name : names) {
        std::optional<ChangePlace> place = change_place_of(t, name.parent, name.name);
        if (place) found.places.push_back(std::move(*place));
        bytes += place ? work_of(found.places.back()) : 0;
        found.is_complete &= place && (bytes <= kChangeWorkPerCommand || &name == &names.back());
        if (!found.is_complete) break;
    }
    return found;
}

void record_gap(Tables& t) {
    ChangeRow gap;
    if (is_logging_changes(t)) append_change(t, gap);
}

ChangeRecorder::ChangeRecorder(Tables& t, const wire::JobClientT& client)
    : t_(t), author_{{}, {}, client.credential, host_of(client.address)}, knows_author_(true) {}

bool ChangeRecorder::is_over_budget() const { return t_.edits.work_bytes > kChangeWorkPerCommand; }

void ChangeRecorder::append_gap(InodeId ino, const std::optional<ChangePlace>& place) {
    if (!place) return record_gap(t_);
    ChangeRow gap{.ino = ino, .place = place};
    std::string& path = gap.place->path;
    t_.edits.work_bytes += path.size();
    if (path.size() > kRecordedPathBytesMax) path.resize(path.rfind('/', kRecordedPathBytesMax));
    append_change(t_, gap);
}

void ChangeRecorder::append(ChangeRow& row) {
    const auto fits = [](const std::optional<ChangePlace>& place) {
        return place && place->path.size() <= kRecordedPathBytesMax;
    };
    const bool has_two = row.kind == ChangeKind::renamed;
    if (!fits(row.place) || (has_two && !fits(row.old_place))) {
        if (has_two) append_gap(row.ino, row.old_place);
        return append_gap(row.ino, row.place);
    }
    row.author = author_of(row.kind, author_);
    append_change(t_, row);
}

// A rename takes an inode from one name and gives it to another in two consecutive edits.
void ChangeRecorder::record_names(const std::vector<NameEdit>& names) {
    const auto row_of = [this](ChangeKind kind, const NameEdit& edit, NameEdit::Target target) {
        return ChangeRow{.kind = kind,
                         .ino = target.ino,
                         .type = target.type,
                         .place = change_place_of(t_, edit.parent, edit.name)};
    };
    for (size_t i = 0; i < names.size(); ++i) {
        const NameEdit& edit = names[i];
        const NameEdit* next = i + 1 < names.size() ? &names[i + 1] : nullptr;
        if (next && edit.before.ino && next->after.ino == edit.before.ino &&
            (!edit.after.ino || edit.after.ino == next->before.ino)) {
            ChangeRow row = row_of(ChangeKind::renamed, *next, next->after);
            row.old_place = change_place_of(t_, edit.parent, edit.name);
            row.replaced = next->before.ino;
            row.replaced_type = next->before.type;
            row.is_exchange = bool(edit.after.ino);
            if (!row.replaced || !planted_bug("ns.change_not_recorded")) append(row);
            ++i;
            continue;
        }
        if (edit.before.ino) {
            ChangeRow row = row_of(ChangeKind::removed, edit, edit.before);
            if (edit.after.ino && edit.before.type != DT_DIR && edit.after.type != DT_DIR &&
                t_.format().has(Feature::replaced_names)) {
                row.replaced = row.ino;
                row.replaced_type = row.type;
            }
            append(row);
        }
        if (edit.after.ino) {
            ChangeRow row = row_of(ChangeKind::added, edit, edit.after);
            append(row);
        }
    }
}

void ChangeRecorder::record_inode(InodeId ino, uint32_t kinds) {
    if ((kinds & edit_bit(InodeEdit::first_name)) != 0) kinds &= edit_bit(InodeEdit::closed);
    const bool is_written = (kinds & edit_bit(InodeEdit::data)) != 0;
    if (!is_written && (kinds & edit_bit(InodeEdit::mtime)) != 0)
        kinds |= edit_bit(InodeEdit::attributes);
    const std::optional<InodeRow> inode = kinds != 0 ? t_.inodes.load_any(ino) : std::nullopt;
    if (!inode || inode->nlink == 0) return;
    // Closes come many to a command, and each follows a `written` record under all names.
    const bool is_brief = kinds == edit_bit(InodeEdit::closed) && is_over_budget();
    const InodePlaces names = change_places_of(t_, ino, is_brief ? 1 : kLinksRecordedMax);
    if (!names.is_complete && kinds != edit_bit(InodeEdit::closed))
        append_gap(ino, common_directory_of(t_, ino));
    for (const auto& [edit, kind] : {std::pair(InodeEdit::data, ChangeKind::written),
                                     std::pair(InodeEdit::attributes, ChangeKind::attributes),
                                     std::pair(InodeEdit::closed, ChangeKind::closed)}) {
        if ((kinds & edit_bit(edit)) == 0) continue;
        ChangeRow row{
            .kind = kind,
            .ino = ino,
            .type = inode->mode >> 12,
            .author = author_of(kind, author_),
            .is_linked = names.places.size() > 1 && t_.format().has(Feature::merged_attributes)};
        if (row.is_linked) remove_superseded_links(t_, row, names.places);
        for (const ChangePlace& place : names.places) {
            row.place = place;
            append(row);
        }
    }
}

void ChangeRecorder::record(const wire::CallerT* caller) {
    EditNotes& edits = t_.edits;
    if (edits.names.empty() && edits.inodes.empty()) return;
    if (!std::exchange(knows_author_, true) && author_.session) {
        const SessionRow session = t_.sessions.load(author_.session).value_or(SessionRow());
        author_.credential = session.credential;
        author_.host = session.host;
    }
    author_.uid = caller ? std::optional(caller->uid) : std::nullopt;
    forget_moved_places(t_, edits.names);
    record_names(edits.names);
    std::map<InodeId, uint32_t> kinds;
    for (const InodeEdit& edit : edits.inodes) {
        const bool follows_entries =
            edit.kind == InodeEdit::mtime &&
            std::ranges::find(edits.names, edit.ino, &NameEdit::parent) != edits.names.end();
        if (!follows_entries) kinds[edit.ino] |= edit_bit(edit.kind);
    }
    for (const auto& [ino, bits] : kinds) record_inode(ino, bits);
    for (const uint64_t entry : edits.trashed) t_.change_log.save_trash_author(entry, author_);
    edits.names.clear();
    edits.inodes.clear();
    edits.trashed.clear();
}

void ChangeRecorder::record(const wire::MutationOpUnion& op, const wire::CallerT* caller) {
    if (const auto* restore = op.AsRestore(); restore && restore->user)
        caller = restore->user.get();
    record(wire::is_write_back(op) ? nullptr : caller);
}

bool has_changes_to_drop(Tables& t, const wire::ApplyCleanupT& op, Nanos now) {
    const uint64_t bytes = t.change_log.head().bytes;
    if (bytes == 0) return false;
    const std::optional<ChangeRow> oldest = t.change_log.first_from(0);
    return oldest && (bytes > change_retention(t).max_bytes || is_over_space_bound(t, op) ||
                      oldest->time <= changes_expired_until(t, op, now));
}

bool drop_changes(Tables& t, const wire::ApplyCleanupT& op, Nanos now) {
    int blocks = 0;
    for (; blocks < kBlocksDroppedPerCommand && has_changes_to_drop(t, op, now); ++blocks) {
        const bool is_too_large = t.change_log.head().bytes > change_retention(t).max_bytes;
        if (is_too_large || is_over_space_bound(t, op)) {
            drop_changes_early(t, !is_too_large);
        } else {
            drop_block_of_changes(t, changes_expired_until(t, op, now));
        }
    }
    return blocks > 0;
}

}  // namespace lumeofs::metad
