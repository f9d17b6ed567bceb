// SPDX-License-Identifier: Apache-2.0
// The SyncTrigger: it feeds the events of a mount to trigger_states.h, and takes its steps.
#include <poll.h>
#include <sys/utsname.h>

#include <algorithm>
#include <cstdio>
#include <utility>
#include <vector>

#include "common/env/mount_table.h"
#include "fuse/serving/session.h"
#include "fuse/sync/trigger_files.h"
#include "fuse/sync/trigger_states.h"

namespace lumeofs::fusefs {
namespace {

constexpr std::pair kLastTriggerKernel(7, 3);  // later ones have FUSE_SYNCFS, and are not tested
constexpr Nanos kArmingPatience = 100 * kMillisecond;
constexpr Nanos kMountTableLook = 50 * kMillisecond;

class DirtyInodeTrigger final : public SyncTrigger {
public:
    DirtyInodeTrigger(RealLoop& loop, Session& session, OwnedFd mount_table)
        : loop_(loop),
          session_(session),
          mount_table_(std::move(mount_table)),
          files_(loop,
                 session,
                 {[this](const Status& status) { on_armed(status); },
                  [this](bool is_own) { take(is_own ? Event::fired : Event::inherited); }}) {}

    bool answer(View request) override { return files_.answer(request); }
    bool admits() override;
    void wait(Task change) override { waiting_.push_back(std::move(change)); }
    bool is_late() const override { return state_ == State::late; }
    const Status& failure() const override { return failure_; }
    bool close() override;
    void end() override;

private:
    using State = TriggerState;
    using Event = TriggerEvent;

    void take(Event event);
    void on_armed(const Status& status);
    void admit();
    void sync();
    void tick();
    void check_mount_table();

    RealLoop& loop_;
    Session& session_;
    const OwnedFd mount_table_;
    State state_ = State::closed;
    Status failure_;
    std::vector<Task> waiting_;
    bool is_used_ = false;  // since the last tick
    bool is_ticking_ = false;
    Nanos idle_check_at_ = 0, retry_at_ = 0;
    Timer patience_{loop_}, ticks_{loop_};
    TriggerFiles files_;
};

bool DirtyInodeTrigger::admits() {
    is_used_ = true;
    if (state_ == State::armed) return true;
    if (state_ == State::failed) check_mount_table();
    if (state_ == State::failed && loop_.now() >= retry_at_) take(Event::retry);
    take(Event::needed);
    return state_ != State::arming;
}

bool DirtyInodeTrigger::close() {
    if (!files_.has_write_backs()) take(Event::idle);
    return files_.is_closed();
}

void DirtyInodeTrigger::end() {
    state_ = State::armed;  // no event follows
    patience_.stop();
    ticks_.stop();
    files_.end();
    admit();
}

void DirtyInodeTrigger::take(Event event) {
    const TriggerStep step = step_of(state_, event);
    state_ = step.next;
    if (state_ != State::arming) patience_.stop();
    if ((step.actions & TriggerStep::kArm) != 0) {
        if (state_ == State::arming)
            patience_.start(kArmingPatience, [this] { take(Event::timed_out); });
        files_.arm();
    }
    if ((step.actions & TriggerStep::kClose) != 0) files_.close();
    if ((step.actions & TriggerStep::kSync) != 0) sync();
    if ((step.actions & TriggerStep::kAdmit) != 0) admit();
    if (!files_.is_closed() && !std::exchange(is_ticking_, true))
        ticks_.repeat(kMountTableLook, [this] { tick(); });
}

void DirtyInodeTrigger::on_armed(const Status& status) {
    failure_ = status;
    retry_at_ = loop_.now() + kMinute;
    take(status.is_ok() ? Event::armed : Event::failed);
}

void DirtyInodeTrigger::admit() {
    for (const Task& change : std::exchange(waiting_, {})) change();
}

// The flusher ignores an error.
void DirtyInodeTrigger::sync() {
    if (const Task answer = files_.take_write_backs())
        session_.sync().run_barrier({}, [answer](const Status&) { answer(); });
}

void DirtyInodeTrigger::tick() {
    check_mount_table();
    if (std::exchange(is_used_, false)) idle_check_at_ = loop_.now() + kMinute;
    if (loop_.now() >= idle_check_at_) {
        session_.sync().is_idle() ? void(close()) : void(is_used_ = true);
    }
    is_ticking_ = !files_.is_closed();
    if (!is_ticking_) ticks_.stop();
}

// A trigger keeps the file system alive, so the kernel would not end the connection at an unmount.
void DirtyInodeTrigger::check_mount_table() {
    pollfd changed = {mount_table_.get(), POLLPRI, 0};
    if (poll(&changed, 1, 0) != 1) return;
    retry_at_ = 0;
    if (files_.is_closed()) return;
    if (std::ranges::count(read_mount_table(), session_.device(), &HostMount::device) > 0) return;
    failure_ = {Errc::opnotsupp, "it has been unmounted"};
    take(Event::unmounted);
}

}  // namespace

Result<std::unique_ptr<SyncTrigger>> create_sync_trigger(RealLoop& loop, Session& session) {
    const auto refusal = [](const char* why) { return Status(Errc::opnotsupp, why); };
    if (geteuid() != 0) return refusal("its client does not run as root");
    if (session.has_old_guard()) return refusal("an older release has mounted it");
    if (!session.can_notify()) return refusal("it could not abort its connection");
    if (!session.opens_own_files()) return refusal("the kernel is older than Linux 5.16");
    utsname host = {};
    std::pair release(0, 0);
    if (uname(&host) != 0 ||
        std::sscanf(host.release, "%d.%d", &release.first, &release.second) < 2 ||
        release > kLastTriggerKernel)
        return refusal("the kernel has not agreed to report them when it was mounted");
    OwnedFd table(open(kOwnMountTable, O_RDONLY | O_CLOEXEC));
    if (!table) return refusal("it cannot read the mount table");
    return std::unique_ptr<SyncTrigger>(
        std::make_unique<DirtyInodeTrigger>(loop, session, std::move(table)));
}

}  // namespace lumeofs::fusefs
