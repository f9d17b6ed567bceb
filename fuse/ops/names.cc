// SPDX-License-Identifier: Apache-2.0
// Handlers: names: look-up, making, linking, renaming and removing them.
#include <unistd.h>

#include "fuse/callers.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kLookUpsMax = 20;  // for one request

client::Done<client::Attr> done_with_entry(const RequestPtr& request, Place place) {
    return [request, place = std::move(place)](const Result<client::Attr>& attr) {
        attr.is_ok() ? request->entry(*attr, place) : request->error(attr.status());
    };
}

// Before the kernel hears of a directory in another place than it has it, it forgets the old one.
// Another answer may name the directory meanwhile. It may have moved on then, so we ask again.
void look_up(const RequestPtr& request, const Place& place, int times) {
    Session& s = request->session();
    KnownNodes& known = s.known_nodes();
    const auto answer = [=, &s, &known](Result<client::Attr> attr) {
        if (attr.code() == Errc::noent) known.left(place);
        if (!attr.is_ok()) return request->error(attr.status());
        const auto old = known.elsewhere(*attr, place);
        // Our own walk leads to a working directory, whose node would stay all the same.
        if (!old || !s.notifier() || belongs_to(request->caller().pid, getpid()))
            return request->entry(*attr, place);
        attr->attr_time = attr->name_time = 0;  // it will be later than what was lent
        const auto changed = [&known, ino = attr->ino, before = known.last_named(attr->ino)] {
            return known.last_named(ino) != before;
        };
        s.notifier()->forget(s.number(old->parent), old->name, changed, [=, &known] {
            const bool again = changed() && known.elsewhere(*attr, place) && times < kLookUpsMax;
            again ? look_up(request, place, times + 1) : request->entry(*attr, place);
        });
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
    s.run_at(req, "mknod", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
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
    s.run_at(req, "mkdir", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().mkdir(
            caller, s.inode(parent), name, mode, done_with_entry(r, {s.inode(parent), name}));
    });
}

void make_symlink(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_at(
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
    s.run_at(req, "link", {ino, new_parent}, [=, &s, name = std::string(new_name)](RequestPtr r) {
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
    s.run_at(req, "unlink", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().unlink(caller, s.inode(parent), name, done_status(r));
    });
}

void remove_directory(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_at(req, "rmdir", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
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
    s.run_at(req,
             "rename",
             {parent, new_parent},
             [=, &s, name = std::string(name), new_name = std::string(new_name)](RequestPtr r) {
                 const auto& caller = r->caller();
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
