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

// Answers only when the process dies, unless the file turns out to have had no stores. Any signal
// ends the wait of an unidentified caller, which could otherwise never be killed.
void block_unlock(const RequestPtr& request, const client::InodePtr& inode, const Status& status) {
    client::Mount& mount = request->session().vfs().parts();
    client::Caller caller = request->caller();
    const client::StatusDone end =
        mount.tracker.track_status(caller, "lost_unlock", inode->ino, [=](const Status& why) {
            if (why.code() == Errc::timedout && !request->session().stopping())
                return block_unlock(request, inode, status);
            request->error(why.is_ok() ? status : Status(Errc::io));
        });
    if (!client::is_unidentified(caller.pid)) client::has_begun(caller.fate);
    mount.pages.when_fresh([=] {
        if (!inode->pages.has_stores()) return end(Status());
        LFS_LOG(error,
                "a process of user {} unlocks inode {}, whose mapped changes may be lost; this "
                "mount cannot kill it, so the call blocks: restart the program",
                caller.uid,
                inode->ino.to_string());
    });
}

// An unlock publishes the stores into a mapping, but programs such as SQLite ignore its result and
// report a commit, so a failed one must not return (U6). SIGBUS would not do: it can be blocked or
// handled, and the first process of a container ignores it.
void answer_unlock(const RequestPtr& request, client::HandleId handle, const Status& status) {
    Session& s = request->session();
    const client::HandlePtr file = s.vfs().parts().handle(handle);
    if (!file || !file->may_map() || !file->inode || s.stopping()) return request->error(status);
    if (!file->inode->is_lost() && status.code() != Errc::io && status.code() != Errc::timedout)
        return request->error(status);
    const pid_t thread = request->caller().pid;
    const uint64_t ino = s.vfs().shown_number(file->ino).value;
    s.inspector().find_writable_mapping(thread, s.device(), ino, [=](std::optional<bool> maps) {
        if (request->session().stopping()) return;
        if (maps && !*maps) return request->error(status);
        if (!maps || !kill_process_of(thread)) return block_unlock(request, file->inode, status);
        LFS_LOG(error,
                "killed the process of thread {}: it unlocked inode {}, whose mapped changes may "
                "be lost",
                thread,
                ino);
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
