// SPDX-License-Identifier: Apache-2.0
#include "mirror/reunion.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/words.h"
#include "mirror/conflicts.h"
#include "mirror/file_copy.h"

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
    Result<std::vector<Item>> weigh_lost(bool against_serving);
    std::string path_of(const Name& name);
    std::string path_of(InodeId ino);
    // It may turn out to be in conflict after all, or to be there already: Errc::again.
    Status carry_out(Item& item);
    Status lay_aside(const Item& item, const std::string& path);

    Changes lost, since;

private:
    Result<Attr> attr(Site& site, InodeId ino) {
        return line_.call<Attr>(site, &Vfs::getattr, ino, client::HandleId{});
    }
    InodeId there(InodeId ino) const { return copies_.contains(ino) ? copies_.at(ino) : ino; }
    Status check_unchanged(InodeId ino);
    Status change(const Item& item);
    bool is_there_already(const Item& item);

    Line& line_;
    Site &replaced_, &serving_;
    FileCopy copy_{line_, replaced_, serving_};
    std::map<InodeId, InodeId> copies_;  // at the serving site, of inodes that only the other had
    std::map<InodeId, Name> last_names_;
    uint64_t common_ = 0;  // the snapshot, at the serving site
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

Status Meeting::read_serving(uint64_t common) {
    const auto order = [this](auto op) {
        op.dir = kRootInode.value;
        op.name = kLook;
        wire::MutationOpUnion any;
        any.Set(op);
        return line_.wait<wire::MetaReplyT>([&](auto done) { serving_.change(any, done); });
    };
    common_ = common;
    ignore(order(wire::RemoveSnapshotT()), "only a run that was killed has left one");
    LFS_ASSIGN(const wire::MetaReplyT taken, order(wire::MakeSnapshotT()));
    const Status status = read(serving_, common, taken.changes, &since);
    LFS_TRY(order(wire::RemoveSnapshotT()));
    return status;
}

Result<std::vector<Item>> Meeting::weigh_lost(bool against_serving) {
    for (const auto& [name, ino] : lost.removed) last_names_[ino] = name;
    Status trouble;
    const std::vector<Item> items = weigh(lost, since, [&](const Name& name) {
        if (!against_serving)
            return lost.removed.contains(name) ? lost.removed.at(name) : InodeId{};
        if (!trouble.is_ok() || since.gone.contains(name.dir)) return InodeId{};
        const Result<Attr> found = line_.call<Attr>(serving_, &Vfs::lookup, name.dir, name.name);
        if (found.code() != Errc::noent) trouble = found.status();
        return found ? found->ino : InodeId{};
    });
    LFS_TRY(trouble);
    return items;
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
    LFS_ASSIGN(const Attr now, attr(serving_, ino));
    LFS_ASSIGN(const Attr then, line_.wait<Attr>([&](auto done) {
        const InodeId number = serving_.meta().views.number({common_, ino, {}});
        serving_.vfs().getattr({}, number, 0, done);
    }));
    const bool is_same = S_ISDIR(now.mode) || (now.size == then.size && now.mtime == then.mtime);
    return is_same ? Status() : Status(Errc::conflict, "it was changed there just now");
}

Status Meeting::change(const Item& item) {
    const InodeId dir = there(item.at.dir);
    if (item.kind == Item::remove || item.kind == Item::move) {
        const Name& old = item.kind == Item::move ? item.from : item.at;
        LFS_ASSIGN(const Attr found, line_.call<Attr>(serving_, &Vfs::lookup, old.dir, old.name));
        if (found.ino != item.ino) return Status(Errc::conflict, "it was replaced there just now");
    }
    if (item.kind == Item::remove || item.kind == Item::edit) LFS_TRY(check_unchanged(item.ino));
    if (item.kind == Item::remove)
        return line_.call(
            serving_, item.is_directory ? &Vfs::rmdir : &Vfs::unlink, dir, item.at.name);
    if (item.kind == Item::move) {
        return line_.call(serving_,
                          &Vfs::rename,
                          item.from.dir,
                          item.from.name,
                          dir,
                          item.at.name,
                          uint32_t{RENAME_NOREPLACE});
    }
    if (item.kind == Item::link)
        return line_.call<Attr>(serving_, &Vfs::link, there(item.ino), dir, item.at.name).status();
    LFS_ASSIGN(const Attr from, attr(replaced_, item.ino));
    if (item.kind == Item::edit) return copy_.overwrite(from, item.ino);
    LFS_ASSIGN(const InodeId made, copy_.make(from, dir, item.at.name));
    copies_[item.ino] = made;
    return {};
}

// By an earlier run. A directory that both sites have made is one.
bool Meeting::is_there_already(const Item& item) {
    if (item.kind != Item::make && item.kind != Item::edit) return false;
    const Result<Attr> own = attr(replaced_, item.ino);
    const Result<Attr> other =
        item.kind == Item::edit
            ? attr(serving_, item.ino)
            : line_.call<Attr>(serving_, &Vfs::lookup, there(item.at.dir), item.at.name);
    if (!own || !other || own->mode != other->mode || own->uid != other->uid ||
        own->gid != other->gid)
        return false;
    const bool is_same = item.is_directory ? item.kind == Item::make
                                           : own->size == other->size && own->mtime == other->mtime;
    if (is_same) copies_[item.ino] = other->ino;
    return is_same;
}

Status Meeting::carry_out(Item& item) {
    // Its directory may have been found there after all.
    const bool has_place = item.kind == Item::make && copies_.contains(item.at.dir);
    if (!item.conflict.empty() && is_there_already(item)) return Status(Errc::again);
    if (!item.conflict.empty() && !has_place) return {};
    const Status status = change(item);
    if (status.code() == Errc::timedout) return status;
    item.conflict = status.is_ok() ? "" : words_of(status);
    return {};
}

// Only root may look there: the directories above a file may have hidden it.
Status Meeting::lay_aside(const Item& item, const std::string& path) {
    InodeId dir = kRootInode;
    size_t at = 1;
    for (size_t end = 0; (end = path.find('/', at)) != std::string::npos; at = end + 1) {
        const std::string name = path.substr(at, end - at);
        Result<Attr> next = line_.call<Attr>(serving_, &Vfs::lookup, dir, name);
        if (next.code() == Errc::noent)
            next = line_.call<Attr>(serving_, &Vfs::mkdir, dir, name, 0700u);
        LFS_TRY(next);
        if (dir == kRootInode && (next->uid != 0 || next->mode != (S_IFDIR | 0700)))
            return Status(Errc::perm, "its first directory must be root's alone, with mode 700");
        dir = next->ino;
    }
    LFS_ASSIGN(const Attr from, attr(replaced_, item.ino));
    const Status made = copy_.make(from, dir, path.substr(at)).status();
    return made.code() == Errc::exist ? Status() : made;
}

Status tell_items(Meeting& meeting,
                  Reunion what,
                  const wire::MirrorCut& common,
                  const std::function<void(const std::string&)>& say) {
    LFS_ASSIGN(std::vector<Item> items, meeting.weigh_lost(what != Reunion::lost));
    const std::string aside = fmt::format("/{}/{}", kAside, common.number());
    uint64_t count = 0, conflicts = 0;
    for (Item& item : items) {
        const std::string path =
            item.kind == Item::edit ? meeting.path_of(item.ino) : meeting.path_of(item.at);
        const Status done = what == Reunion::apply ? meeting.carry_out(item) : Status();
        if (done.code() == Errc::again) continue;
        LFS_TRY(done.with_context(path));
        std::string text = fmt::format("{} {}", kVerbs[item.kind], path);
        if (item.kind == Item::move) text += " from " + meeting.path_of(item.from);
        const bool is_conflict = what != Reunion::lost && !item.conflict.empty();
        if (is_conflict) text += ": " + item.conflict;
        if (is_conflict && what == Reunion::apply && item.kind != Item::remove &&
            !item.is_directory) {
            LFS_TRY(meeting.lay_aside(item, aside + path).with_context(aside + path));
            text += "; see " + aside + path;
        }
        const char* verdict = what == Reunion::lost    ? ""
                              : is_conflict            ? "CONFLICT "
                              : what == Reunion::apply ? "taken    "
                                                       : "clean    ";
        say(verdict + tame(text));
        ++count, conflicts += is_conflict ? 1 : 0;
    }
    say(fmt::format("{} after cut {} of {}{}",
                    count_text(count, "change"),
                    common.number(),
                    date_text(common.taken_ns()),
                    what == Reunion::lost ? "" : fmt::format(", {} in conflict", conflicts)));
    return {};
}

}  // namespace

Status reunite(Line& line, Reunion what, const std::function<void(const std::string&)>& say) {
    LFS_ASSIGN(const wire::MirrorViewT home, line.view(line.home));
    LFS_ASSIGN(const wire::MirrorViewT away, line.view(line.away));
    const bool is_home = home.state->role == wire::MirrorRole::deposed;
    const wire::MirrorStateT &replaced = *(is_home ? home : away).state,
                             &serving = *(is_home ? away : home).state;
    if (replaced.role != wire::MirrorRole::deposed || serving.role != wire::MirrorRole::serving ||
        replaced.common.taken_ns() != serving.common.taken_ns()) {
        return Status(Errc::inval,
                      "the sites are not split, or lumeofs-mirror has not found that out yet: see "
                      "`lumeofs mirror status`");
    }
    Site& loser = is_home ? line.home : line.away;
    Meeting meeting(line, loser, is_home ? line.away : line.home);
    LFS_TRY(meeting.read(
        loser, replaced.common.snapshot(), replaced.pending.snapshot(), &meeting.lost));
    if (what != Reunion::lost) LFS_TRY(meeting.read_serving(serving.common.snapshot()));
    return tell_items(meeting, what, replaced.common, say);
}

}  // namespace lumeofs::mirror
