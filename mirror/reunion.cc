// SPDX-License-Identifier: Apache-2.0
#include "mirror/reunion.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/release.h"
#include "common/base/words.h"
#include "common/wire/merge_marker.h"
#include "mirror/conflicts.h"
#include "mirror/file_copy.h"
#include "mirror/ledger.h"

namespace lumeofs::mirror {
namespace {

using client::Attr;
using client::Vfs;

constexpr const char* kAside = ".lumeofs-conflicts";
constexpr const char* kLook = "mirror-conflicts";  // a snapshot, for a moment
constexpr const char* kVerbs[] = {"removed", "made", "moved", "linked", "changed"};

// Users choose the names of files, and administrators read them.
std::string tame(std::string text) {
    std::ranges::replace_if(
        text, [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
    return text;
}

class Meeting {
public:
    Meeting(Line& line, Site& replaced, Site& serving)
        : line_(line), replaced_(replaced), serving_(serving) {}

    Status read(Site& site, uint64_t from, uint64_t to, Changes* changes);
    Status read_serving(uint64_t common);
    Status open_ledger(const wire::MirrorCut& last, bool to_write);
    // The snapshot's name. Unless `is_needed`, only if an earlier run has taken it.
    Result<std::string> keep_previous_state(bool is_needed);
    Status find_alike();
    Status check_earlier_edits();
    Result<std::vector<Item>> weigh_lost(bool against_serving);
    std::string path_of(const Name& name);
    std::string path_of(InodeId ino);
    // It may turn out to be in conflict after all.
    Status carry_out(Item& item);
    Status lay_aside(const Item& item, const std::string& path);

    Changes lost, since;
    std::set<InodeId> failed_edits;  // or a user has overwritten them since
    size_t earlier = 0;              // changes that the serving site has got before this run
    Status refused_copy;             // of a file in conflict, by its owner's quota

private:
    template <typename Op>
    Result<wire::MetaReplyT> order_snapshot(const std::string& name);
    Name staged_name(const Item& item) const {
        return {item.at.dir, fmt::format(".lumeofs-merge-{}-{}", merge_id_, item.ino.to_string())};
    }
    Result<Attr> attr(Site& site, InodeId ino) {
        return line_.call<Attr>(site, &Vfs::getattr, ino, client::HandleId{});
    }
    InodeId there(InodeId ino) const { return ledger_.copy_of(ino); }
    bool has_edit(InodeId ino) const { return ledger_.taken().items.contains({ino, {}}); }
    Result<InodeId> find(const Name& name);
    Result<InodeId> aside_directory(InodeId above, const std::string& name, bool makes);
    Status check_unchanged(InodeId ino);
    Status check_has(const Name& name, InodeId ino);
    Result<Attr> changed_by(const Item& item) {
        return attr(serving_, there(item.kind == Item::make ? item.at.dir : item.ino));
    }
    Status note_attempt(const Item& item);
    Status judge_attempt(Item& item);
    Status move(const Item& item);
    Status change(const Item& item, InodeId* copy);
    Status rename_over(const Item& item, const Name& from);
    Status unstage(const Item& item);
    Status stage_and_replace(const Item& item, InodeId* copy);
    Status take_if_alike(const Item& item, InodeId found);

    Line& line_;
    Site &replaced_, &serving_;
    FileCopy copy_{line_, replaced_, serving_};
    Ledger ledger_{line_, serving_};
    bool applies_ = false;
    Nanos merge_id_ = 0;
    std::map<InodeId, Name> last_names_;
    std::set<InodeId> incomplete_;  // an interrupted run has replaced a part of them
    uint64_t common_ = 0;           // the snapshot, at the serving site
};

Status Meeting::read(Site& site, uint64_t from, uint64_t to, Changes* changes) {
    wire::MirrorQuestionT question;
    question.from = from;
    question.to = to;
    return line_.walk(site, question, [changes](const wire::MirrorPageT& page) {
        changes->add(page);
        return Status();
    });
}

template <typename Op>
Result<wire::MetaReplyT> Meeting::order_snapshot(const std::string& name) {
    Op op;
    op.dir = kRootInode.value;
    op.name = name;
    wire::MutationOpUnion any;
    any.Set(op);
    return line_.wait<wire::MetaReplyT>([&](auto done) { serving_.change(any, done); });
}

Status Meeting::read_serving(uint64_t common) {
    common_ = common;
    Result<wire::MetaReplyT> taken = order_snapshot<wire::MakeSnapshotT>(kLook);
    // A killed run has left one. Its request may even be carried out after this run has started.
    while (taken.code() == Errc::exist) {
        const Status removed = order_snapshot<wire::RemoveSnapshotT>(kLook).status();
        if (removed.code() != Errc::noent) LFS_TRY(removed);
        taken = order_snapshot<wire::MakeSnapshotT>(kLook);
    }
    LFS_TRY(taken);
    const Status status = read(serving_, common, taken->changes, &since);
    LFS_TRY(order_snapshot<wire::RemoveSnapshotT>(kLook));
    return status;
}

// Nothing shows which changes belong together: the deletion of `f` may succeed, and `f.gz` be
// unreadable. A merge destroys only what the common cut had, so one snapshot serves all its runs.
Result<std::string> Meeting::keep_previous_state(bool is_needed) {
    std::string name = fmt::format("before-merge-{}", merge_id_);
    if (!is_needed) {
        const Result<Attr> found = line_.wait<Attr>([&](auto done) {
            const InodeId all =
                serving_.meta().views.number({wire::kSnapshotsView, kRootInode, kRootInode});
            serving_.vfs().lookup({}, all, name, done);
        });
        if (found.code() == Errc::noent) return std::string();
        LFS_TRY(found);
        return name;
    }
    const Status made = order_snapshot<wire::MakeSnapshotT>(name).status();
    if (made.code() != Errc::exist) LFS_TRY(made.with_context("taking the snapshot " + name));
    return name;
}

// Only root may look there: the directories above a file may have hidden it.
Result<InodeId> Meeting::aside_directory(InodeId above, const std::string& name, bool makes) {
    Result<Attr> dir = line_.call<Attr>(serving_, &Vfs::lookup, above, name);
    if (dir.code() == Errc::noent && makes)
        dir = line_.call<Attr>(serving_, &Vfs::mkdir, above, name, 0700u);
    LFS_TRY(dir);
    if (above == kRootInode && (dir->uid != 0 || dir->mode != (S_IFDIR | 0700)))
        return Status(Errc::perm, "its top directory must be owned by root and have mode 700");
    return dir->ino;
}

// It belongs to the last state of the replaced site, which may serve and be replaced once more.
Status Meeting::open_ledger(const wire::MirrorCut& last, bool to_write) {
    applies_ = to_write;
    merge_id_ = last.taken_ns();
    const std::string name = fmt::format("taken-{}", merge_id_);
    const Result<InodeId> dir = aside_directory(kRootInode, kAside, to_write);
    if (dir.code() == Errc::noent) return {};
    return (dir ? ledger_.open(*dir, name, to_write) : dir.status())
        .with_context(fmt::format("/{}/{}", kAside, name));
}

// At the serving site; 0: nothing has that name.
Result<InodeId> Meeting::find(const Name& name) {
    if (since.gone.contains(name.dir)) return InodeId{};
    const Result<Attr> found = line_.call<Attr>(serving_, &Vfs::lookup, there(name.dir), name.name);
    if (found.code() == Errc::noent || found.code() == Errc::stale) return InodeId{};
    LFS_TRY(found);
    return found->ino;
}

Status Meeting::take_if_alike(const Item& item, InodeId found) {
    LFS_ASSIGN(const Attr own, attr(replaced_, item.ino));
    const Result<Attr> other = attr(serving_, found);
    if (!other) return other.code() == Errc::timedout ? other.status() : Status();
    if (item.kind == Item::edit && ledger_.was_begun(item) && other->size == own.size &&
        other->mtime == incomplete_mtime(own.mtime)) {
        since.edited.erase(found);
        incomplete_.insert(found);
        return {};
    }
    const bool is_bare = (other->uid == 0 || other->uid == own.uid) &&
                         (other->mode & ~uint32_t{S_ISGID}) == (S_IFDIR | 0700);
    if (S_ISDIR(own.mode) && is_bare && ledger_.was_begun(item)) {
        if (applies_) LFS_TRY(copy_.copy_attributes(own, found));
    } else if (own.mode != other->mode || own.uid != other->uid || own.gid != other->gid ||
               (!S_ISDIR(own.mode) && (own.size != other->size || own.mtime != other->mtime))) {
        return {};
    } else if (!S_ISDIR(own.mode)) {
        LFS_ASSIGN(const bool is_alike, copy_.has_same_xattrs(item.ino, found));
        if (!is_alike) return {};
    }
    return ledger_.note_taken(item, item.kind == Item::make ? found : InodeId{});
}

// A directory that both sites have made is one. A run that was killed has not noted its last file.
Status Meeting::find_alike() {
    const Taken& taken = ledger_.taken();
    for (const auto& [name, ino] : lost.added) {
        const Item exchange{Item::move, ino, false, name};
        if (lost.made.contains(ino) || !ledger_.was_begun(exchange) ||
            taken.items.contains({ino, name}))
            continue;
        LFS_ASSIGN(const InodeId found, find(name));
        if (found == ino) LFS_TRY(ledger_.note_taken(exchange, {}));
    }
    for (const auto& [name, ino] : lost.added) {
        const bool has_place = !lost.made.contains(name.dir) || taken.copies.contains(name.dir);
        if (!lost.made.contains(ino) || taken.copies.contains(ino) || !has_place) continue;
        LFS_ASSIGN(const InodeId found, find(name));
        if (since.made.contains(found) && ledger_.original_of(found) == found)
            LFS_TRY(take_if_alike({Item::make, ino, false, name}, found));
    }
    for (InodeId ino : lost.edited) {
        if (since.edited.contains(ino) && !lost.directories.contains(ino) &&
            !taken.items.contains({ino, {}}))
            LFS_TRY(take_if_alike({Item::edit, ino}, ino));
    }
    earlier = taken.items.size();
    return {};
}

// An earlier run may have edited a file, and stopped before it changed the file's names.
Status Meeting::check_earlier_edits() {
    for (const InodeId ino : lost.edited) {
        if (!has_edit(ino) || lost.directories.contains(ino)) continue;
        const Status status = check_unchanged(ino);
        if (status.code() == Errc::timedout) return status;
        if (status.is_ok()) {
            since.edited.erase(ino);
        } else {
            failed_edits.insert(ino);
        }
    }
    return {};
}

Result<std::vector<Item>> Meeting::weigh_lost(bool against_serving) {
    for (const auto& [name, ino] : lost.removed) last_names_[ino] = name;
    Status trouble;
    const auto holder_of = [&](const Name& name) {
        if (!against_serving)
            return lost.removed.contains(name) ? lost.removed.at(name) : InodeId{};
        const Result<InodeId> found = trouble.is_ok() ? find(name) : trouble;
        trouble = found.status();
        return found ? ledger_.original_of(*found) : InodeId{};
    };
    std::vector<Item> items = weigh(lost, since, ledger_.taken(), holder_of, failed_edits);
    LFS_TRY(trouble);
    for (Item& item : items) {
        if (item.kind == Item::edit && !item.conflict.empty() && ledger_.was_begun(item))
            item.conflict += ", possibly by an interrupted run that left it incomplete";
        LFS_TRY(judge_attempt(item));
    }
    return join_replacements(std::move(items));
}

Status Meeting::note_attempt(const Item& item) {
    // A new directory is still empty when a run stops here, and all that is below it needs it.
    if (item.kind == Item::make && item.is_directory) return {};
    LFS_ASSIGN(const Attr now, changed_by(item));
    return ledger_.note_attempt(item, now.version);
}

// The change is not in place. Either an interrupted run has not made it, or a user has reverted it.
Status Meeting::judge_attempt(Item& item) {
    const uint64_t version = ledger_.attempted_at(item);
    if (version == 0 || !item.conflict.empty() || incomplete_.contains(item.ino)) return {};
    const Result<Attr> now = changed_by(item);
    if (now.code() == Errc::timedout) return now.status();
    if (now && now->version == version) return ledger_.withdraw_attempt(item);
    if (item.kind == Item::make || item.kind == Item::link) {
        LFS_ASSIGN(const InodeId still_staged, find(staged_name(item)));
        if (still_staged) return ledger_.withdraw_attempt(item);
    }
    item.conflict = "a run was interrupted at this change, and a user may have reverted it since";
    return {};
}

std::string Meeting::path_of(const Name& name) {
    return (name.dir == kRootInode ? "" : path_of(name.dir)) + "/" + name.name;
}

std::string Meeting::path_of(InodeId ino) {
    if (ino == kRootInode) return "/";
    if (lost.gone.contains(ino) && last_names_.contains(ino)) return path_of(last_names_.at(ino));
    const auto path =
        line_.wait<std::string>([&](auto done) { replaced_.vfs().path_of(ino, done); });
    if (!path || path->empty()) return "/inode-" + ino.to_string();
    return path->starts_with('/') ? *path : "/" + *path;
}

// Programs go on at the serving site, so this is asked again at the last moment.
Status Meeting::check_unchanged(InodeId ino) {
    if (incomplete_.contains(ino) && !has_edit(ino)) return {};  // the replacement checks it
    LFS_ASSIGN(const Attr now, attr(serving_, ino));
    const auto in_snapshot = [&](auto done) {
        const InodeId number = serving_.meta().views.number({common_, ino, {}});
        serving_.vfs().getattr({}, number, 0, done);
    };
    LFS_ASSIGN(const Attr then,
               has_edit(ino) ? attr(replaced_, ino) : line_.wait<Attr>(in_snapshot));
    const bool is_same = S_ISDIR(now.mode) || (now.size == then.size && now.mtime == then.mtime);
    return is_same ? Status() : Status(Errc::conflict, "it was changed there just now");
}

Status Meeting::check_has(const Name& name, InodeId ino) {
    LFS_ASSIGN(const Attr found, line_.call<Attr>(serving_, &Vfs::lookup, name.dir, name.name));
    return found.ino == ino ? Status()
                            : Status(Errc::conflict, "another file has that name there now");
}

Status Meeting::rename_over(const Item& item, const Name& from) {
    if (has_edit(item.ino)) LFS_TRY(check_unchanged(item.ino));
    LFS_TRY(note_attempt(item));
    LFS_TRY(check_has(item.at, item.replaces));
    LFS_TRY(check_unchanged(item.replaces));
    return line_.call(serving_, &Vfs::rename, from.dir, from.name, item.at.dir, item.at.name, 0u);
}

Status Meeting::unstage(const Item& item) {
    const Name staged = staged_name(item);
    LFS_ASSIGN(const InodeId found, find(staged));
    return found ? line_.call(serving_, &Vfs::unlink, staged.dir, staged.name) : Status();
}

// A new file or link gets a temporary name first.
Status Meeting::stage_and_replace(const Item& item, InodeId* copy) {
    const Name staged = staged_name(item);
    if (item.kind == Item::link) {
        LFS_TRY(line_.call<Attr>(serving_, &Vfs::link, there(item.ino), staged.dir, staged.name));
    } else {
        LFS_ASSIGN(const Attr from, attr(replaced_, item.ino));
        LFS_ASSIGN(*copy, copy_.make(from, staged.dir, staged.name));
    }
    Status renamed = rename_over(item, staged);
    if (!renamed.is_ok()) ignore(unstage(item), "the rename's error is the one to report");
    return renamed;
}

Status Meeting::move(const Item& item) {
    LFS_TRY(check_has(item.now, item.ino));
    if (item.now == item.at) return {};
    if (item.replaces) return rename_over(item, item.now);
    if (item.displaces) {
        LFS_TRY(check_has(item.at, item.displaces));
        LFS_TRY(ledger_.note_begun(item));
    }
    LFS_TRY(note_attempt(item));
    const uint32_t flags = item.displaces ? RENAME_EXCHANGE : RENAME_NOREPLACE;
    const Status moved = line_.call(serving_,
                                    &Vfs::rename,
                                    item.now.dir,
                                    item.now.name,
                                    there(item.at.dir),
                                    item.at.name,
                                    flags);
    return moved.code() == Errc::inval && item.is_directory
               ? Status(Errc::conflict, "it would be inside itself there")
               : moved;
}

Status Meeting::change(const Item& item, InodeId* copy) {
    if (item.kind == Item::move) return move(item);
    if (item.replaces) return stage_and_replace(item, copy);
    const InodeId dir = there(item.at.dir);
    if (item.kind != Item::make) LFS_TRY(note_attempt(item));
    if (item.kind == Item::remove) LFS_TRY(check_has(item.at, item.ino));
    if (item.kind == Item::remove || item.kind == Item::edit) LFS_TRY(check_unchanged(item.ino));
    if (item.kind == Item::remove)
        return line_.call(
            serving_, item.is_directory ? &Vfs::rmdir : &Vfs::unlink, dir, item.at.name);
    if (item.kind == Item::link)
        return line_.call<Attr>(serving_, &Vfs::link, there(item.ino), dir, item.at.name).status();
    LFS_ASSIGN(const Attr from, attr(replaced_, item.ino));
    const bool may_stay_half_done =
        item.kind == Item::edit ? !item.is_directory : item.is_directory;
    if (may_stay_half_done) LFS_TRY(ledger_.note_begun(item));
    if (item.kind == Item::edit) return copy_.overwrite(from, item.ino);
    LFS_ASSIGN(*copy, copy_.make(from, dir, item.at.name, [&] { return note_attempt(item); }));
    return {};
}

Status Meeting::carry_out(Item& item) {
    // A killed run may have staged this item, even if it replaces nothing any more.
    if ((item.kind == Item::make || item.kind == Item::link) && lost.removed.contains(item.at)) {
        Status cleared = unstage(item);
        if (cleared.code() == Errc::timedout) return cleared;
        if (!cleared.is_ok() && item.conflict.empty())
            item.conflict =
                fmt::format("cannot remove {}: {}", staged_name(item).name, words_of(cleared));
    }
    if (!item.conflict.empty()) return {};
    if (item.is_replaced) {
        if (!ledger_.taken().items.contains({item.ino, item.at}))
            item.conflict = "its replacement is in conflict";
        return {};
    }
    InodeId copy;
    const Status status = change(item, &copy);
    if (status.is_ok() && item.replaces)
        LFS_TRY(ledger_.note_taken({Item::remove, item.replaces, false, item.at}, {}));
    if (status.is_ok()) return ledger_.note_taken(item, copy);
    item.conflict = words_of(status);
    if (status.code() == Errc::timedout) return status;
    LFS_TRY(ledger_.withdraw_attempt(item));
    return {};
}

Status Meeting::lay_aside(const Item& item, const std::string& path) {
    InodeId dir = kRootInode;
    size_t at = 1;
    for (size_t end = 0; (end = path.find('/', at)) != std::string::npos; at = end + 1) {
        LFS_ASSIGN(dir, aside_directory(dir, path.substr(at, end - at), true));
    }
    LFS_ASSIGN(const Attr from, attr(replaced_, item.ino));
    const Status made = copy_.make(from, dir, path.substr(at)).status();
    return made.code() == Errc::exist ? Status() : made;
}

// Returns whether the item is in conflict.
Result<bool> settle_item(
    Meeting& meeting, Reunion what, Item& item, const std::string& aside, const Say& say) {
    const std::string path =
        item.kind == Item::edit ? meeting.path_of(item.ino) : meeting.path_of(item.at);
    if (what == Reunion::apply) LFS_TRY(meeting.carry_out(item).with_context(path));
    std::string text = fmt::format("{} {}", kVerbs[item.kind], path);
    if (item.kind == Item::move) text += " from " + meeting.path_of(item.from);
    const bool is_conflict = what != Reunion::lost && !item.conflict.empty();
    if (is_conflict) text += ": " + item.conflict;
    Status laid;
    if (is_conflict && what == Reunion::apply && item.kind != Item::remove && !item.is_directory) {
        laid = meeting.lay_aside(item, aside + path);
        text += laid.is_ok() ? "; see " + aside + path : "; no copy was saved: " + words_of(laid);
    }
    const char* verdict = what == Reunion::lost    ? ""
                          : is_conflict            ? "CONFLICT "
                          : what == Reunion::apply ? "taken    "
                                                   : "clean    ";
    if (!say(verdict + tame(text)))
        return Status(Errc::intr, "interrupted: it is safe to run this again");
    if (laid.code() == Errc::dquot) {
        meeting.refused_copy = laid.with_context(aside + path);  // other owners' files go on
    } else if (laid.code() != Errc::io) {
        LFS_TRY(laid.with_context(aside + path));
    }
    return is_conflict;
}

Status tell_items(Meeting& meeting, Reunion what, const wire::MirrorCut& common, const Say& say) {
    LFS_ASSIGN(std::vector<Item> items, meeting.weigh_lost(what != Reunion::lost));
    const std::string aside = fmt::format("/{}/{}", kAside, common.number());
    const auto destroys = [](const Item& item) {
        return item.conflict.empty() && (item.kind == Item::remove || item.kind == Item::edit);
    };
    std::string kept;
    if (what == Reunion::apply) {
        LFS_ASSIGN(kept, meeting.keep_previous_state(std::ranges::any_of(items, destroys)));
    }
    uint64_t count = 0, conflicts = 0;
    for (const bool early_edits : {true, false}) {
        if (conflicts != 0) {
            LFS_ASSIGN(items, meeting.weigh_lost(true));
        }
        for (Item& item : items) {
            if (item.precedes_naming != early_edits) continue;
            LFS_ASSIGN(const bool is_conflict, settle_item(meeting, what, item, aside, say));
            ++count, conflicts += is_conflict ? 1 : 0;
            if (is_conflict && early_edits) meeting.failed_edits.insert(item.ino);
        }
    }
    if (!kept.empty())
        say("the previous files stay in /.snap/" + kept + " until you delete that snapshot");
    const std::string earlier =
        meeting.earlier == 0 ? "" : fmt::format("; {} there already", meeting.earlier);
    say(fmt::format("{} after mirror snapshot {} of {}{}{}",
                    count_text(count, "change"),
                    common.number(),
                    date_text(common.taken_ns()),
                    what == Reunion::lost ? "" : fmt::format(", {} in conflict", conflicts),
                    earlier));
    return meeting.refused_copy;
}

}  // namespace

Status reunite(Line& line, Reunion what, const Say& say) {
    LFS_ASSIGN(const wire::MirrorViewT home, line.view(line.home));
    LFS_ASSIGN(const wire::MirrorViewT away, line.view(line.away));
    // A site of the previous release can be in a format that ignores the steps of a merge.
    if (const uint32_t format = std::min(home.format, away.format);
        format < own_release().oldest_format)
        return own_release().check_format(format);
    const bool is_home = home.state->role == wire::MirrorRole::deposed;
    const wire::MirrorStateT &replaced = *(is_home ? home : away).state,
                             &serving = *(is_home ? away : home).state;
    if (replaced.role != wire::MirrorRole::deposed || serving.role != wire::MirrorRole::serving) {
        return Status(Errc::inval,
                      "the sites are not split: see `lumeofs mirror status`. This works only after "
                      "lumeofs-mirror has reached both sites and before `rejoin`");
    }
    if (replaced.common.snapshot() == 0)
        return Status(Errc::inval,
                      "the former primary has no mirror snapshot: compare the files manually");
    if (what != Reunion::lost && replaced.common.taken_ns() != serving.common.taken_ns())
        return Status(Errc::inval,
                      "the sites have no snapshot in common: list the changes with `lumeofs mirror "
                      "lost`, and copy them manually");
    Site& loser = is_home ? line.home : line.away;
    Meeting meeting(line, loser, is_home ? line.away : line.home);
    LFS_TRY(meeting.read(
        loser, replaced.common.snapshot(), replaced.pending.snapshot(), &meeting.lost));
    if (what != Reunion::lost) {
        LFS_TRY(meeting.read_serving(serving.common.snapshot()));
        LFS_TRY(meeting.open_ledger(replaced.pending, what == Reunion::apply));
        LFS_TRY(meeting.find_alike());
        LFS_TRY(meeting.check_earlier_edits());
    }
    LFS_TRY(tell_items(meeting, what, replaced.common, say));
    if (what != Reunion::apply) return {};
    wire::MirrorOrderT merged;
    merged.verb = wire::MirrorVerb::merged;
    merged.pair = replaced.pair;
    merged.cut = replaced.pending;
    return line.step(loser, merged).status();
}

}  // namespace lumeofs::mirror
