// SPDX-License-Identifier: Apache-2.0
// Handlers: locks of fcntl(2) and flock(2). The kernel keeps none of them, but those on
// directories.
#include <sys/file.h>

#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

Lock lock_from(const struct flock& range) {
    Lock lock;
    if (range.l_type != F_UNLCK)
        lock.type = range.l_type == F_WRLCK ? LockType::write : LockType::read;
    lock.from = static_cast<uint64_t>(range.l_start);
    if (range.l_len != 0) lock.to = lock.from + static_cast<uint64_t>(range.l_len) - 1;
    return lock;
}

// An unlock publishes the stores into a mapping, but programs such as SQLite ignore its result and
// report a commit. The mapping of a lost file raises SIGBUS at its next use; U6 raises it now.
void answer_unlock(const RequestPtr& request, client::HandleId handle, const Status& status) {
    Session& s = request->session();
    const client::HandlePtr file = s.vfs().parts().handle(handle);
    if (!file || !file->may_map() || !file->inode || !file->inode->lost || s.stopping())
        return request->error(status);
    const pid_t thread = request->caller().pid;
    const uint64_t ino = s.vfs().shown_number(file->ino).value;
    s.inspector().find_writable_mapping(thread, s.device(), ino, [=](bool is_mapped) {
        if (request->session().stopping()) return;
        if (!is_mapped) return request->error(status);
        const bool is_sent = send_bus_error(thread);
        LFS_LOG(error,
                "thread {} unlocks inode {}, whose mapped changes may be lost: {}",
                thread,
                ino,
                is_sent ? "it gets SIGBUS" : "this mount may not send it SIGBUS");
        request->error(Status(Errc::io));
    });
}

void ask_for_lock(fuse_req_t req, const fuse_file_info& info, Lock lock, LockWish wish) {
    Session& s = session_of(req);
    lock.owner = info.lock_owner;
    s.run(req, "lock", [&](RequestPtr r) {
        const int32_t thread = r->caller().pid;
        lock.pid = client::is_unidentified(thread) ? thread : r->facts().lock_pid;
        if (lock.type == LockType::none && wish != LockWish::test) {
            const auto unlocked = [r, handle = info.fh](const Result<Lock>& result) {
                answer_unlock(r, handle, result ? Status() : result.status());
            };
            return s.vfs().lock(r->caller(), info.fh, lock, wish, unlocked);
        }
        s.vfs().lock(r->caller(),
                     info.fh,
                     lock,
                     wish,
                     done_with<Lock>(r, [wish](Request& q, const Lock& found) {
                         wish == LockWish::test ? q.lock(found) : q.ok();
                     }));
    });
}

void test_range(fuse_req_t req, fuse_ino_t /*ino*/, fuse_file_info* info, struct flock* range) {
    ask_for_lock(req, *info, lock_from(*range), LockWish::test);
}

void lock_range(
    fuse_req_t req, fuse_ino_t /*ino*/, fuse_file_info* info, struct flock* range, int wait) {
    ask_for_lock(req, *info, lock_from(*range), wait != 0 ? LockWish::wait : LockWish::once);
}

void lock_file(fuse_req_t req, fuse_ino_t /*ino*/, fuse_file_info* info, int how) {
    Lock lock;
    lock.flock = true;
    if ((how & LOCK_UN) == 0) lock.type = (how & LOCK_EX) != 0 ? LockType::write : LockType::read;
    ask_for_lock(req, *info, lock, (how & LOCK_NB) != 0 ? LockWish::once : LockWish::wait);
}

}  // namespace

void add_lock_operations(fuse_lowlevel_ops* table) {
    table->getlk = test_range;
    table->setlk = lock_range;
    table->flock = lock_file;
}

}  // namespace lumeofs::fusefs
