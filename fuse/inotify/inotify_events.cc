// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/inotify_events.h"

#include <dirent.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/inotify/awaited_moves.h"
#include "fuse/inotify/change_reader.h"
#include "fuse/inotify/record_replay.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

// The thread keeps the file system alive after an unmount, so it leaves the mount often.
constexpr Nanos kIdleInMount = 50 * kMillisecond;
constexpr Nanos kStayInMount = 500 * kMillisecond;
constexpr size_t kDirectoriesHeldMax = 256;
constexpr Nanos kBlockedPause = 100 * kMillisecond;
constexpr Nanos kEntryPause = kSecond;

class InotifyEvents final : public ChangeEvents {
public:
    InotifyEvents(RealLoop& loop, Session& session);

    void start() override;
    void end() override;
    bool pause() override;
    void resume() override;
    void answer(View request) override;
    bool replays_at(const Place& place) const override { return replayer_.replays_at(place); }
    void attributes_sent(const client::Attr& attr) override { replayer_.attributes_sent(attr); }
    void before_naming(InodeId node) override { replayer_.before_naming(node); }
    bool delays_attributes(InodeId file, const Task& then) override {
        return replayer_.delays_attributes(file, then);
    }
    void before_exec(InodeId file, client::HandleId handle, Task reply) override {
        programs_.opened(file, handle, std::move(reply));
    }
    void before_following(client::DirectoryNews news) override;

private:
    void advance();
    bool find_step();
    void split(const wire::ChangeRecordT& record);
    void finish_step(bool has_moved_directory);
    void enter_mount();
    void leave_mount();
    Task then_advance();
    wire::WatchReportT report() const;

    OwnLoop loop_;
    Session& session_;
    Replayer replayer_;
    ProgramOpens programs_;
    RecordReplay replay_{session_, replayer_, programs_};
    AwaitedMoves moves_;
    std::deque<wire::ChangeRecordT> steps_;  // of the reader's next record
    bool is_started_ = false;
    bool is_paused_ = false;
    bool is_busy_ = false;
    bool has_complained_ = false;
    Nanos entered_at_ = 0;
    uint64_t gaps_ = 0;
    Nanos gap_at_ = 0;
    Timer timer_;
    ChangeReader reader_;
};

InotifyEvents::InotifyEvents(RealLoop& loop, Session& session)
    : loop_(loop),
      session_(session),
      replayer_(loop, session),
      programs_([&session](client::HandleId handle) {
          return session.vfs().parts().handle(handle) != nullptr;
      }),
      moves_(loop,
             [&session](client::DirectoryNews news) {
                 session.moved_directories()->hear(std::move(news));
             }),
      timer_(loop),
      reader_(loop, session.vfs().parts().meta(), session.barrier(), session.vfs().root(), [this] {
          advance();
      }) {
    session.vfs().parts().report_watch = [this] { return report(); };
}

void InotifyEvents::start() {
    is_started_ = true;
    advance();
}

void InotifyEvents::end() {
    session_.vfs().parts().report_watch = nullptr;
    is_paused_ = is_busy_ = true;
    loop_.forget_tasks();
    timer_.stop();
    reader_.end();
    moves_.end();
    replay_.end();
    replayer_.end();
    programs_.end_close();
}

bool InotifyEvents::pause() {
    is_paused_ = true;
    moves_.release_all();
    advance();
    return !is_busy_;
}

void InotifyEvents::resume() {
    is_paused_ = false;
    advance();
}

void InotifyEvents::answer(View request) {
    if (Script* script = replayer_.script()) return script->answer(request);
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    session_.reply(header.unique, ReplayBarrier::refusal_of(header.opcode));
}

void InotifyEvents::before_following(client::DirectoryNews news) {
    const auto is_known = [this](InodeId ino) { return session_.known_nodes().had_place(ino); };
    const bool is_replayed_soon = !news.removed && !is_paused_ && !reader_.is_log_off() &&
                                  reader_.lag() < AwaitedMoves::kPatience;
    if (is_replayed_soon && std::ranges::any_of(news.directories, is_known))
        return moves_.await(std::move(news));
    session_.moved_directories()->hear(std::move(news));
}

wire::WatchReportT InotifyEvents::report() const {
    wire::WatchReportT watch;
    watch.lag_ns = reader_.lag();
    watch.gaps = gaps_;
    watch.gap_age_ns = gaps_ == 0 ? 0 : loop_.now() - gap_at_;
    watch.log_is_off = reader_.is_log_off();
    watch.weakened = replay_.weakened();
    return watch;
}

// --- one step after the other

Task InotifyEvents::then_advance() {
    is_busy_ = true;
    timer_.stop();
    return [this] {
        loop_.post([this] {
            is_busy_ = false;
            advance();
        });
    };
}

void InotifyEvents::advance() {
    if (is_busy_ || !is_started_) return;
    const bool must_leave = is_paused_ || replayer_.has_become_read_only() ||
                            loop_.now() - entered_at_ > kStayInMount ||
                            replayer_.directories_held() > kDirectoriesHeldMax;
    if (replayer_.is_in_mount() && must_leave) return leave_mount();
    if (is_paused_) return;
    if (!find_step()) {
        if (replayer_.is_in_mount()) timer_.start(kIdleInMount, [this] { leave_mount(); });
        return;
    }
    session_.barrier().tick();
    if (!session_.barrier().is_clear()) return timer_.start(kBlockedPause, [this] { advance(); });
    if (!replayer_.is_in_mount()) return enter_mount();
    replay_.raise(steps_.front(), !reader_.has_reached_end(), [this, then = then_advance()] {
        if (!replayer_.has_become_read_only()) finish_step(replay_.has_moved_directory());
        then();
    });
}

// It passes all that does not concern the kernel.
bool InotifyEvents::find_step() {
    for (;;) {
        if (steps_.empty() && !reader_.next()) return false;
        if (steps_.empty()) split(*reader_.next());
        if (replay_.concerns_kernel(steps_.front())) return true;
        finish_step(false);
    }
}

void InotifyEvents::split(const wire::ChangeRecordT& record) {
    if (record.kind == wire::ChangeKind::gap) {
        ++gaps_;
        gap_at_ = loop_.now();
        LFS_LOG(warn, "inotify: changes are missing from the log; watchers get IN_ATTRIB");
        std::vector<uint64_t> directories = session_.known_nodes().directories(SIZE_MAX);
        directories.push_back(session_.vfs().root().value);
        for (const uint64_t ino : directories) {
            wire::ChangeRecordT& step = steps_.emplace_back();
            step.kind = wire::ChangeKind::attributes;
            step.type = DT_DIR;
            step.ino = ino;
        }
        return;
    }
    steps_.push_back(record);
    if (!record.exchange) return;
    steps_.back().replaced = 0;
    wire::ChangeRecordT& back = steps_.emplace_back(steps_.front());
    back.ino = record.replaced;
    back.type = record.replaced_type;
    std::swap(back.parent, back.old_parent);
    std::swap(back.name, back.old_name);
}

void InotifyEvents::finish_step(bool has_moved_directory) {
    const wire::ChangeRecordT& step = steps_.front();
    if (step.kind == wire::ChangeKind::renamed && step.type == DT_DIR)
        moves_.replayed(InodeId{step.ino}, has_moved_directory);
    steps_.pop_front();
    if (steps_.empty()) reader_.pass();
}

void InotifyEvents::enter_mount() {
    replayer_.enter_mount([this, then = then_advance()](const Status& status) {
        entered_at_ = loop_.now();
        if (!std::exchange(has_complained_, !status.is_ok()) && !status.is_ok())
            LFS_LOG(warn, "inotify: no events can be raised: {}", status.text());
        status.is_ok() ? then() : void(loop_.after(kEntryPause, then));
    });
}

void InotifyEvents::leave_mount() { replayer_.leave_mount(then_advance()); }

}  // namespace

std::unique_ptr<ChangeEvents> create_inotify_events(RealLoop& loop, Session& session) {
    return std::make_unique<InotifyEvents>(loop, session);
}

}  // namespace lumeofs::fusefs
