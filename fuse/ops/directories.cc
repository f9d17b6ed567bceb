// SPDX-License-Identifier: Apache-2.0
// Handlers: directories (a page of entries per call, cookies from the leader), init, and the table.
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

void open_directory(fuse_req_t req, fuse_ino_t ino, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_at(req, "opendir", {ino}, [=, &s, info = *info](RequestPtr r) {
        if (KnownNodes::is_stand_in(s.node(ino))) return r->error(Status(Errc::stale));
        const auto& caller = r->caller();
        s.vfs().opendir(
            caller, s.inode(ino), done_with<client::HandleId>(r, [info](Request& q, auto& handle) {
                client::Opened opened;
                opened.handle = handle;
                q.opened(opened, info);
            }));
    });
}

// A directory that the kernel has is not reported as new any more (V3 in docs/design/INOTIFY.md).
// So on a watching mount, a listing only refreshes those that it has.
bool tells_attributes(Session& s, const client::Attr& attr, const Place& place) {
    const KnownNodes& known = s.known_nodes();
    if (s.events() && S_ISDIR(attr.mode) && known.at(place) != attr.ino) return false;
    return !known.is_elsewhere(attr, place);
}

// Entries as the kernel wants them, as many as fit; the client may have returned a few too many.
Bytes packed(fuse_req_t req, InodeId dir, const client::DirPage& page, size_t size, bool plus) {
    KnownNodes& known = session_of(req).known_nodes();
    Bytes out(size);
    size_t used = 0;
    for (const client::DirEntry& entry : page.entries) {
        char* at = reinterpret_cast<char*>(out.data()) + used;
        const size_t room = size - used;
        size_t needed = 0;
        const auto next = static_cast<off_t>(entry.cookie);
        const uint64_t shown = session_of(req).vfs().shown_number(entry.ino).value;
        fuse_entry_param param = {};  // ino 0: the kernel learns no attributes from this entry
        if (plus) {
            if (entry.attr && tells_attributes(session_of(req), *entry.attr, {dir, entry.name})) {
                param = to_entry(*entry.attr);
                param.generation = known.generation(entry.attr->ino);
            } else {
                param.attr.st_mode = static_cast<mode_t>(entry.type) << 12;
            }
            param.attr.st_ino = shown;
            needed = fuse_add_direntry_plus(req, at, room, entry.name.c_str(), &param, next);
        } else {
            struct stat st = {};
            st.st_ino = shown;
            st.st_mode = static_cast<mode_t>(entry.type) << 12;
            needed = fuse_add_direntry(req, at, room, entry.name.c_str(), &st, next);
        }
        if (needed > room) break;
        used += needed;
        if (!plus || !entry.attr || param.ino == 0) continue;
        if (ChangeEvents* events = session_of(req).events()) events->before_naming(entry.attr->ino);
        session_of(req).named(*entry.attr, {dir, entry.name});
    }
    out.resize(used);
    return out;
}

void read_directory(
    fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_at(req, "readdir", {ino}, [=, &s, handle = info->fh](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().readdir(
            caller,
            handle,
            static_cast<uint64_t>(offset),
            static_cast<uint32_t>(size),
            done_with<client::DirPage>(r, [size, dir = s.inode(ino)](Request& q, auto& page) {
                q.bytes(packed(q.raw(), dir, page, size, false));
            }));
    });
}

void read_directory_plus(
    fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_at(req, "readdirplus", {ino}, [=, &s, handle = info->fh](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().readdirplus(
            caller,
            handle,
            static_cast<uint64_t>(offset),
            static_cast<uint32_t>(size),
            done_with<client::DirPage>(r, [size, dir = s.inode(ino)](Request& q, auto& page) {
                q.bytes(packed(q.raw(), dir, page, size, true));
            }));
    });
}

void sync_directory(fuse_req_t req, fuse_ino_t /*ino*/, int /*datasync*/, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_at(req, "fsyncdir", {}, [&s, handle = info->fh](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().fsyncdir(caller, handle, done_status(r));
    });
}

void release_directory(fuse_req_t req, fuse_ino_t /*ino*/, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "releasedir", [&s, handle = info->fh](RequestPtr r) {
        s.release(handle);
        r->ok();
    });
}

void init(void* session, fuse_conn_info* connection) {
    unsigned wanted = FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_ASYNC_READ | FUSE_CAP_ASYNC_DIO |
                      FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_EXPORT_SUPPORT | FUSE_CAP_READDIRPLUS |
                      FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_HANDLE_KILLPRIV | FUSE_CAP_POSIX_LOCKS |
                      FUSE_CAP_FLOCK_LOCKS | FUSE_CAP_IOCTL_DIR | FUSE_CAP_DONT_MASK |
                      FUSE_CAP_CACHE_SYMLINKS;
    if (static_cast<Session*>(session)->options().acl) wanted |= FUSE_CAP_POSIX_ACL;
    // The client knows when pages are out of date. The kernel would guess it from the mtime.
    wanted |= static_cast<Session*>(session)->opens_own_files() ? FUSE_CAP_EXPLICIT_INVAL_DATA
                                                                : FUSE_CAP_AUTO_INVAL_DATA;
    // Everything else that libfuse switches on by itself is off: splice costs more than it gains,
    // and the kernel's write-back cache would ignore sizes that other clients commit.
    connection->want = connection->capable & wanted;
    connection->max_write = std::min(connection->max_write, Session::kMaxWriteBytes);
    connection->max_background = Session::kBackgroundRequests;
    // Above this threshold the kernel frees the pages that it allocated for read-ahead, and retries
    // for each page. Every sequential reader has about two requests in flight.
    connection->congestion_threshold = Session::kBackgroundRequests * 3 / 4;
}

}  // namespace

void add_directory_operations(fuse_lowlevel_ops* table) {
    table->opendir = open_directory;
    table->readdir = read_directory;
    table->readdirplus = read_directory_plus;
    table->fsyncdir = sync_directory;
    table->releasedir = release_directory;
    table->init = init;
}

const fuse_lowlevel_ops& operations() {
    static const fuse_lowlevel_ops table = [] {
        fuse_lowlevel_ops ops = {};
        add_name_operations(&ops);
        add_attribute_operations(&ops);
        add_file_operations(&ops);
        add_lock_operations(&ops);
        add_directory_operations(&ops);
        return ops;
    }();
    return table;
}

}  // namespace lumeofs::fusefs
