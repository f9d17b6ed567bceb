// SPDX-License-Identifier: Apache-2.0
#include "fuse/mount_end.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <set>

#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/callers/callers.h"

namespace lumeofs::fusefs {
namespace {

void wait_while(RealLoop& loop, int patience_ms, const std::function<bool()>& on_the_loop) {
    constexpr int kLookMs = 10;
    for (int waited = 0; waited < patience_ms; waited += kLookMs) {
        bool waits = false;
        loop.run_and_wait([&] { waits = on_the_loop(); });
        if (!waits) return;
        poll(nullptr, 0, kLookMs);
    }
}

}  // namespace

void collect_stores(Session& session, RealLoop& loop) {
    const auto is_collected = std::make_shared<bool>(false);  // the loop's
    client::Mount& mount = session.vfs().parts();
    loop.run_and_wait(
        [&] { mount.pages.collect_all_stores([is_collected] { *is_collected = true; }); });
    wait_while(loop, 60'000, [&] {
        return !*is_collected && !session.stopping() && mount.meta().lease_valid();
    });
}

void kill_mapped_lock_holders(Session& session, RealLoop& loop) {
    const auto uninspected = std::make_shared<size_t>(0);  // the loop's
    loop.run_and_wait([&] {
        client::Mount& mount = session.vfs().parts();
        std::set<std::pair<pid_t, uint64_t>> holders;  // with the file's shown number
        for (const InodeId ino : mount.locks.in_use()) {
            for (const Lock& lock : mount.locks.held(ino).all()) {
                const client::HandlePtr file = mount.handle(lock.handle);
                if (lock.type == LockType::write && !client::is_unidentified(lock.pid) && file &&
                    file->may_map())
                    holders.emplace(lock.pid, session.vfs().shown_number(ino).value);
            }
        }
        *uninspected = holders.size();
        for (const auto& [pid, ino] : holders) {
            const auto found = [uninspected, pid, ino](std::optional<bool> maps) {
                if (maps.value_or(false) && kill_process_of(pid))
                    LFS_LOG(error, "killed process {}: it can no longer unlock inode {}", pid, ino);
                --*uninspected;
            };
            session.inspector().find_writable_mapping(pid, session.device(), ino, found);
        }
    });
    // An inspection can wait for a call to this mount, which nobody answers now.
    wait_while(loop, 10'000, [&] { return *uninspected != 0; });
}

AbortOnDeath::AbortOnDeath(Session& session) {
    const int abort_file = session.abort_file();
    const pid_t parent = getpid();
    if (abort_file < 0) return;
    child_ = fork();
    if (child_ != 0) return;
    // It must not keep the device open, or be killed by the client's name.
    dup2(abort_file, 0);
    close_range(1, ~0U, 0);
    prctl(PR_SET_NAME, "fuse-abort");
    sigset_t death;
    sigemptyset(&death);
    sigaddset(&death, SIGUSR1);
    sigprocmask(SIG_BLOCK, &death, nullptr);
    prctl(PR_SET_PDEATHSIG, SIGUSR1);
    if (getppid() == parent) sigwaitinfo(&death, nullptr);
    _exit(write(0, "1", 1) == 1 ? 0 : 1);
}

AbortOnDeath::~AbortOnDeath() {
    if (!is_armed()) return;
    kill(child_, SIGKILL);
    waitpid(child_, nullptr, 0);
}

}  // namespace lumeofs::fusefs
