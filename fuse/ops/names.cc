// SPDX-License-Identifier: Apache-2.0
// Handlers: names: look-up, making, linking, renaming and removing them.
#include <sys/stat.h>

#include "client/base/view_numbers.h"
#include "client/mount.h"
#include "fuse/callers/callers.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

client::Done<client::Attr> done_with_entry(const RequestPtr& request, Place place) {
    return [request, place = std::move(place)](const Result<client::Attr>& attr) {
        attr.is_ok() ? request->entry(*attr, place) : request->error(attr.status());
    };
}

Walk* walk_of(Request& request) {
    MovedDirectories* moved = request.session().moved_directories();
    return moved ? moved->walk_by(request.caller().pid) : nullptr;
}

// The kernel may have the directory in another parent (second_tries.h).
void answer_moved(Request& request, client::Attr attr, const Place& place) {
    Session& s = request.session();
    const pid_t pid = request.caller().pid;
    attr.attr_time = attr.name_time = 0;
    // A stand-in follows no move, so it is for one call. One that would keep it tries again.
    if (s.second_tries().is_second(pid) && !walk_of(request) &&
        passes_through(request.call.value_or(SystemCall()))) {
        request.stand_in(attr, place);
        if (s.moved_directories()) s.moved_directories()->lead_soon(attr.ino);
        return;
    }
    s.second_tries().first(pid, attr.ino, place);
    s.forget_attributes(place.parent);  // no second try begins with this look-up
    request.entry(attr, place);
}

// The thread's next question shows whether the kernel has it at that place.
void answer_watched(Request& request, client::Attr attr, const Place& place) {
    Session& s = request.session();
    attr.attr_time = 0;
    s.second_tries().watch(request.caller().pid, attr.ino, place);
    s.forget_attributes(place.parent);
    request.entry(attr, place);
}

// For a replay (walk.h). False if it is none, or another directory has taken that name here.
bool answer_old_name(Request& request, const Place& place) {
    Walk* walk = walk_of(request);
    if (!walk || !walk->is_old_name(place)) return false;
    KnownNodes& known = request.session().known_nodes();
    const auto attr = known.last_seen(walk->last_step().directory);
    const bool free = attr && (!known.at(place) || known.at(place) == attr->ino);
    walk->finds_old_name(free ? std::optional(place) : std::nullopt);
    if (!free) return false;
    request.entry(*attr, Place());
    known.may_be_at(attr->ino, place);
    return true;
}

// The kernel may have found something else under the old name, also in its cache.
Status replay(KnownNodes& known, Walk* walk, const Place& from) {
    if (!walk) return Status(Errc::perm);
    const InodeId directory = walk->last_step().directory;
    if (!walk->has_found_old_name() && known.at(from) != directory) return Status(Errc::perm);
    known.may_be_at(directory, from);
    walk->finds_old_name(std::nullopt);
    return ok_status();
}

Walk::Step step_to(Session& s, const client::Attr& attr, const Place& place) {
    const KnownNodes& known = s.known_nodes();
    Walk::Step step;
    step.directory = attr.ino;
    step.place = place;
    step.parent_number = s.number(place.parent);
    step.generation = known.generation(attr.ino);
    step.parent_generation = known.generation(place.parent);
    if (!known.is_elsewhere(attr, place)) return step;
    step.old_path = known.path_of(attr.ino);
    step.parent_path = known.path_of(place.parent);
    step.old_parent_number = s.number(known.parent_of(attr.ino));
    return step;
}

void answer_look_up(Request& request, const Result<client::Attr>& attr, const Place& place) {
    Session& s = request.session();
    if (attr.code() == Errc::noent) {
        s.known_nodes().left(place);
        s.second_tries().ends_soon(request.caller().pid);
    }
    if (!attr.is_ok()) return request.error(attr.status());
    if (S_ISDIR(attr->mode) && KnownNodes::is_stand_in(place.parent))
        return request.stand_in(*attr, place);
    if (Walk* walk = walk_of(request); walk && S_ISDIR(attr->mode)) {
        if (walk->needs_room_for(attr->ino)) return request.error(Status(Errc::noent));
        walk->take_step(step_to(s, *attr, place));
    }
    // We may be sure too early. Other calls then wait in their second try; a rename cannot.
    const KnownNodes& known = s.known_nodes();
    const SystemCall call = request.call.value_or(SystemCall());
    const bool moved = known.is_elsewhere(*attr, place) ||
                       (known.was_elsewhere_lately(attr->ino) && is_renaming(call));
    if (moved) return answer_moved(request, *attr, place);
    const bool is_watched = passes_through(call) && known.has_moved_lately(attr->ino);
    is_watched ? answer_watched(request, *attr, place) : request.entry(*attr, place);
}

// For a directory on the move, the answer depends on the caller's system call. Finding that takes
// time, so the look-up is then repeated.
void look_up_name(const RequestPtr& request, const Place& place) {
    Session& s = request->session();
    const auto found = [=, &s](const Result<client::Attr>& attr) {
        const bool needs_call = !request->call && attr && S_ISDIR(attr->mode) &&
                                !walk_of(*request) &&
                                (s.second_tries().is_second(request->caller().pid) ||
                                 s.known_nodes().was_elsewhere_lately(attr->ino));
        if (!needs_call) return answer_look_up(*request, attr, place);
        s.with_call(request, [=] { look_up_name(request, place); });
    };
    // The leader checks the way into a snapshot, which the kernel does not see.
    const InodeId parent = s.known_nodes().inode_of(place.parent);
    const bool is_view = client::ViewNumbers::is_view(parent);
    if (const auto attr = s.vfs().parts().names.passable(request->caller(), parent, place.name))
        return found(*attr);
    s.stale_retries().lookup(
        is_view ? with_groups(*request) : request->caller(), parent, place.name, found);
}

void lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_at(req, "lookup", {parent}, [=, &s, place = Place{s.node(parent), name}](RequestPtr r) {
        if (s.expiry_trial() && s.expiry_trial()->answer(*r, place.name)) return;
        if (answer_old_name(*r, place)) return;
        s.after_first_try(r, place, [=] { look_up_name(r, place); });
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
                      done_with_entry(r, {s.node(parent), name}));
    });
}

void make_directory(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
    Session& s = session_of(req);
    s.run_change(req, "mkdir", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().mkdir(
            caller, s.inode(parent), name, mode, done_with_entry(r, {s.node(parent), name}));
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
                caller, s.inode(parent), name, target, done_with_entry(r, {s.node(parent), name}));
        });
}

void read_link(fuse_req_t req, fuse_ino_t ino) {
    Session& s = session_of(req);
    s.run_at(req, "readlink", {ino}, [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().readlink(
            caller, s.inode(ino), done_with_inode<std::string>(r, [](Request& q, auto& target) {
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
                         done_with_entry(r, {s.node(new_parent), name}));
        });
}

void unlink_file(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    s.run_change(req, "unlink", {parent}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().unlink(caller, s.inode(parent), name, done_status(r));
    });
}

// The kernel makes our own change at `place`. If a stand-in is involved, a directory misses it.
void follow_own_change(Session& s, const Place& place) {
    if (!s.moved_directories()) return;
    std::vector<InodeId> directories = s.known_nodes().stood_in_at(place);
    if (KnownNodes::is_stand_in(place.parent) && s.known_nodes().at(place))
        directories.push_back(s.known_nodes().at(place));
    for (InodeId directory : directories) s.moved_directories()->lead_soon(directory);
}

// After a client's crash, the kernel may remove a directory by a name that KnownNodes lacks.
// Calls `then` with that directory, or with 0.
template <typename Then>
void find_unlisted(Session& s, const RequestPtr& r, const Place& place, Then then) {
    const KnownNodes& known = s.known_nodes();
    if (known.at(place) || !known.stood_in_at(place).empty()) return then(InodeId{});
    s.vfs().lookup(r->caller(),
                   known.inode_of(place.parent),
                   place.name,
                   [=](const Result<client::Attr>& found) {
                       if (!found && found.code() != Errc::noent) return r->error(found.status());
                       then(found && S_ISDIR(found->mode) ? found->ino : InodeId{});
                   });
}

void note_removal(KnownNodes& known, const Place& place, InodeId unlisted) {
    if (unlisted) known.generations().retire(unlisted);
    known.retire(place);
}

void remove_directory(fuse_req_t req, fuse_ino_t parent, const char* name) {
    Session& s = session_of(req);
    const Place place{s.node(parent), name};
    s.run_change(req, "rmdir", {parent}, [=, &s](const RequestPtr& r) {
        find_unlisted(s, r, place, [=, &s](InodeId unlisted) {
            s.vfs().rmdir(r->caller(), s.inode(parent), place.name, [=, &s](const Status& status) {
                if (status.is_ok()) {
                    note_removal(s.known_nodes(), place, unlisted);
                    follow_own_change(s, place);
                }
                r->error(status);
            });
        });
    });
}

void note_rename(Session& s, Errc answer, const Place& from, const Place& to, bool exchange) {
    KnownNodes& known = s.known_nodes();
    if (answer == Errc::ok) known.renamed(from, to, exchange);
    for (const Place* place : {&from, &to}) {
        // After these the kernel drops both names.
        if (answer == Errc::noent || answer == Errc::intr) known.left(*place);
        if (answer == Errc::ok) follow_own_change(s, *place);
    }
}

void rename_entry(fuse_req_t req,
                  fuse_ino_t parent,
                  const char* name,
                  fuse_ino_t new_parent,
                  const char* new_name,
                  unsigned int flags) {
    Session& s = session_of(req);
    const Place from{s.node(parent), name}, to{s.node(new_parent), new_name};
    // A replay must never reach the cluster, also if a forced unmount ends its walk meanwhile, or
    // if its client has crashed.
    const pid_t thread = fuse_req_ctx(req)->pid;
    const bool replayed = s.is_own_walk(thread) || (s.is_successor() && flags == RENAME_NOREPLACE &&
                                                    command_of(thread) == Walk::kThreadName);
    s.run_change(req, "rename", {parent, new_parent}, [=, &s](RequestPtr r) {
        const bool exchange = (flags & RENAME_EXCHANGE) != 0;
        const auto answer = [=, &s](InodeId unlisted, const Status& status) {
            KnownNodes& known = s.known_nodes();
            if (status.is_ok() && !exchange && !replayed &&
                (unlisted || known.at(to) != known.at(from)))
                note_removal(known, to, unlisted);
            note_rename(s, status.code(), from, to, exchange);
            r->error(status);
        };
        s.second_tries().succeeded(r->caller().pid);
        if (replayed) return answer({}, replay(s.known_nodes(), walk_of(*r), from));
        const auto send = [=, &s](InodeId unlisted) {
            s.vfs().rename(r->caller(),
                           s.inode(parent),
                           from.name,
                           s.inode(new_parent),
                           to.name,
                           flags,
                           std::bind_front(answer, unlisted));
        };
        s.follows_crash() && flags == 0 ? find_unlisted(s, r, to, send) : send({});
    });
}

void forget(fuse_req_t req, fuse_ino_t ino, uint64_t count) {
    session_of(req).forgotten(ino, count);
    fuse_reply_none(req);
}
void forget_many(fuse_req_t req, size_t count, fuse_forget_data* list) {
    for (size_t i = 0; i < count; ++i) {
        session_of(req).forgotten(list[i].ino, list[i].nlookup);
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
