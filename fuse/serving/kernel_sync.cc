// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/kernel_sync.h"

#include <fcntl.h>

#include "client/holdings.h"
#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

void KernelSync::start(RealLoop& loop, const InitFlags& flags, const Task& tested) {
    if (!session_.options().syncfs) {
        obstacle_ = {Errc::canceled, "it has the option nosyncfs"};
    } else if (!flags.sends_syncfs()) {
        auto created = create_sync_trigger(loop, session_);
        if (created) trigger_ = std::move(*created);
        obstacle_ = created.status();
    }
    session_.vfs().parts().why_ignores_syncfs = [this] { return std::string(obstacle().text()); };
    const bool is_read_only = (session_.options().mount_flags & MS_RDONLY) != 0;
    if (!trigger_ || (is_read_only && mappers_.empty()) || trigger_->admits()) return tested();
    trigger_->wait(tested);
}

const Status& KernelSync::obstacle() const { return trigger_ ? trigger_->failure() : obstacle_; }

// Errc::canceled: an option has asked for it.
void KernelSync::log_obstacle() {
    const bool is_read_only =
        !std::exchange(logs_, true) &&
        ((session_.options().mount_flags & MS_RDONLY) != 0 || session_.vfs().is_snapshot_mount());
    const Status& why = obstacle();
    if (why.is_ok() || why.code() == Errc::canceled || is_read_only || why.text() == logged_)
        return;
    logged_ = why.text();
    LFS_LOG(warn,
            "sync and syncfs do not wait for this mount, because {}{}",
            logged_,
            session_.options().sole_writer
                ? ""
                : "; so it has no private directories, unless you mount with -o nosyncfs");
}

void KernelSync::end() {
    session_.vfs().parts().why_ignores_syncfs = nullptr;
    if (trigger_) trigger_->end();
}

client::Deferred KernelSync::limit(client::Deferred wanted) const {
    const bool is_chosen = wanted.sole_writer || !session_.options().syncfs;
    if (is_late() || (!obstacle().is_ok() && !is_chosen)) wanted.names = wanted.close = false;
    return wanted;
}

// The kernel discards most results, and also runs this for nobody. A caller that has gone is told
// of no loss.
void KernelSync::run_barrier(client::Caller caller, client::StatusDone done) {
    client::Mount& mount = session_.vfs().parts();
    done = mount.tracker.track_status(caller, "sync", session_.vfs().root(), std::move(done));
    caller.fate = std::make_shared<client::Fate>(client::Fate{.gone = true});
    mount.sync_all(caller, [&mount, done = std::move(done)](const Status& status) {
        done(status.is_ok() ? mount.losses().check_unmount() : status);
    });
}

bool KernelSync::admits_change() {
    const bool may_run = !trigger_ || trigger_->admits();
    if (may_run && logs_ && !obstacle().is_ok()) log_obstacle();
    return may_run;
}

void KernelSync::flush(const Task& done) { session_.vfs().parts().flush_all(done); }

void KernelSync::opened(client::HandleId handle, uint32_t flags) {
    if ((flags & O_ACCMODE) == O_RDWR) mappers_.insert(handle);
}

bool KernelSync::is_idle() const {
    return mappers_.empty() && session_.unrepeatable_requests() == 0 &&
           session_.vfs().parts().holdings().empty();
}

void KernelSync::resume() {
    if (trigger_ && !mappers_.empty()) trigger_->admits();
}

}  // namespace lumeofs::fusefs
