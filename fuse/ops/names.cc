// SPDX-License-Identifier: Apache-2.0
// Handlers: names: look-up, making, linking, renaming and removing them.
#include <unistd.h>

#include "fuse/callers.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kLookUpsMax = 20;  // for one request
constexpr Nanos kRenamePatience = 10 * kMillisecond;

client::Done<client::Attr> done_with_entry(const RequestPtr& request, Place place) {
    return [request, place = std::move(place)](const Result<client::Attr>& attr) {
        attr.is_ok() ? request->entry(*attr, place) : request->error(attr.status());
    };
}

void look_up(const RequestPtr& request, const Place& place, int times);

// The kernel still has the directory in another parent, and moves it unless a lock is taken
// (taken_locks.h). If one may be, it is to forget the old name first. Another answer may name the
// directory meanwhile. It may have moved on then, so we ask again.
void answer_moved(
    const RequestPtr& request, client::Attr attr, const Place& old, const Place& place, int times) {
    Session& s = request->session();
    const pid_t pid = request->caller().pid;
    // Our own walk tries again by itself.
    if (belongs_to(pid, getpid())) return request->entry(attr, place, Arrival::doubtful);
    // A rename holds the locks itself. It lets go when it fails, and the kernel begins it once
    // more.
    const bool renames = is_renaming(pid);
    if (!renames && !s.taken_locks().hinder_move(old.parent)) return request->entry(attr, place);
    attr.attr_time = attr.name_time = 0;  // it will be later than what was lent
    KnownNodes& known = s.known_nodes();
    const uint64_t before = known.last_named(attr.ino);
    const auto changed = [=, &known] { return known.last_named(attr.ino) != before; };
    const auto held = old.name.empty() ? nullptr : s.taken_locks().by_notification(old.parent);
    const auto answer = [=, &known, held = held] {
        const bool moved_on =
            changed() && known.had_place(attr.ino) && known.place_of(attr.ino) != place;
        if (moved_on && times < kLookUpsMax) return look_up(request, place, times + 1);
        // If the node has stayed all that time it is in use, and no later look-up should wait
        // again.
        request->entry(attr, place, renames ? Arrival::doubtful : Arrival::sure);
    };
    s.notifier()->forget(s.number(old.parent),
                         old.name,
                         changed,
                         answer,
                         renames ? kRenamePatience : Notifier::kPatience);
}

void look_up(const RequestPtr& request, const Place& place, int times) {
    Session& s = request->session();
    const auto answer = [=, &s](const Result<client::Attr>& attr) {
        if (attr.code() == Errc::noent) s.known_nodes().left(place);
        if (!attr.is_ok()) return request->error(attr.status());
        const auto old = s.notifier() ? s.known_nodes().elsewhere(*attr, place) : std::nullopt;
        old ? answer_moved(request, *attr, *old, place, times) : request->entry(*attr, place);
    };
    s.vfs().lookup(request->caller(), place.parent, place.name, answer);
}

void lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_at(req, "lookup", {parent}, [place = Place{s.inode(parent), name}](RequestPtr r) {
        look_up(r, place, 1);
    });
}

void make_node(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t rdev) {
    Session& s = session_of(req);
    s.run_change(req, "mknod", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().mknod(caller,
                      s.inode(parent),
                      name,
                      mode,
                      static_cast<uint32_t>(rdev),
                      done_with_entry(r, {s.inode(parent), name}));
    });
}

void make_directory(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
    Session& s = session_of(req);
    s.run_change(req, "mkdir", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().mkdir(
            caller, s.inode(parent), name, mode, done_with_entry(r, {s.inode(parent), name}));
    });
}

void make_symlink(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_change(
        req,
        "symlink",
        {parent},
        [=, &s, target = std::string(target), name = std::string(name)](RequestPtr r) {
            const auto& caller = r->caller();
            s.vfs().symlink(
                caller, s.inode(parent), name, target, done_with_entry(r, {s.inode(parent), name}));
        });
}

void read_link(fuse_req_t req, fuse_ino_t ino) {
    Session& s = session_of(req);
    s.run_at(req, "readlink", {ino}, [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().readlink(
            caller, s.inode(ino), done_with<std::string>(r, [](Request& q, auto& target) {
                q.text(target);
            }));
    });
}

void hard_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent, const char* new_name) {
    Session& s = session_of(req);
    s.run_change(
        req, "link", {ino, new_parent}, [=, &s, name = std::string(new_name)](RequestPtr r) {
            const auto& caller = r->caller();
            s.vfs().link(caller,
                         s.inode(ino),
                         s.inode(new_parent),
                         name,
                         done_with_entry(r, {s.inode(new_parent), name}));
        });
}

void unlink_file(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_change(req, "unlink", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().unlink(caller, s.inode(parent), name, done_status(r));
    });
}

void remove_directory(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_change(req, "rmdir", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().rmdir(caller, s.inode(parent), name, [=, &s](const Status& status) {
            if (status.is_ok()) s.known_nodes().left({s.inode(parent), name});
            r->error(status);
        });
    });
}

void rename_entry(fuse_req_t req,
                  fuse_ino_t parent,
                  const char* name,
                  fuse_ino_t new_parent,
                  const char* new_name,
                  unsigned int flags) {
    Session& s = session_of(req);
    s.run_change(req,
                 "rename",
                 {parent, new_parent},
                 [=, &s, name = std::string(name), new_name = std::string(new_name)](RequestPtr r) {
                     const auto& caller = r->caller();
                     if (parent != new_parent)
                         r->holds(s.taken_locks().by_call(TakenLocks::kRenames));
                     const Place from{s.inode(parent), name}, to{s.inode(new_parent), new_name};
                     s.vfs().rename(
                         caller,
                         from.parent,
                         name,
                         to.parent,
                         new_name,
                         flags,
                         [=, &known = s.known_nodes()](const Status& status) {
                             if (status.is_ok())
                                 known.renamed(from, to, (flags & RENAME_EXCHANGE) != 0);
                             // After these the kernel drops both names.
                             if (status.code() == Errc::noent || status.code() == Errc::intr) {
                                 known.left(from);
                                 known.left(to);
                             }
                             r->error(status);
                         });
                 });
}

// Inodes are named by number alone (client/vfs.h): there is nothing to forget.
void forget(fuse_req_t req, fuse_ino_t ino, uint64_t count) {
    session_of(req).known_nodes().forget(InodeId{ino}, count);
    fuse_reply_none(req);
}
void forget_many(fuse_req_t req, size_t count, fuse_forget_data* list) {
    for (size_t i = 0; i < count; ++i) {
        session_of(req).known_nodes().forget(InodeId{list[i].ino}, list[i].nlookup);
    }
    fuse_reply_none(req);
}

}  // namespace

void add_name_operations(fuse_lowlevel_ops* table) {
    table->lookup = lookup;
    table->mknod = make_node;
    table->mkdir = make_directory;
    table->symlink = make_symlink;
    table->readlink = read_link;
    table->link = hard_link;
    table->unlink = unlink_file;
    table->rmdir = remove_directory;
    table->rename = rename_entry;
    table->forget = forget;
    table->forget_multi = forget_many;
}

}  // namespace lumeofs::fusefs
