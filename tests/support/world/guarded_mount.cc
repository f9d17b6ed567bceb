// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/guarded_mount.h"

#include <fmt/format.h>

#include <utility>

#include "client/journal/journal.h"
#include "client/names/kernel_view.h"
#include "common/base/log.h"

namespace lumeofs::sim {
namespace {

constexpr Nanos kGuardPoll = 5 * kMillisecond;
constexpr Nanos kDrainPatience = 2 * kSecond;
constexpr Nanos kKernelNamesExpire = client::KernelView::kTime + client::KernelView::kSettle;

}  // namespace

struct GuardedMount::Predecessor {
    client::JournalContents journal;
};

GuardedMount::GuardedMount(Cluster& cluster, const std::string& name, Configure configure)
    : cluster_(cluster),
      configure_(std::move(configure)),
      process_(cluster.add_client(name,
                                  {[this](client::ClientOptions& options) {
                                       configure_(options);
                                       journal_bytes_ =
                                           client::Journal::memory_for(options.dirty_limit);
                                   },
                                   [this] { start(); },
                                   [this] { client_ended(); }})),
      random_(cluster.world.random.fork(name)) {}

GuardedMount::~GuardedMount() = default;

// --- calls

void GuardedMount::call(Request request, bool is_repeatable, client::StatusDone done) {
    queued_.push_back({std::move(request), is_repeatable, std::move(done)});
    if (is_serving()) dispatch(1);
}

void GuardedMount::dispatch(size_t calls) {
    for (size_t i = 0; i < calls; ++i) {
        process_.loop->post([this] {
            if (!is_serving() || queued_.empty()) return;
            Call next = std::move(queued_.front());
            queued_.pop_front();
            run(std::move(next));
        });
    }
}

void GuardedMount::run(Call call) {
    const bool is_resent = call.id != 0;
    const client::RequestId id = request_id_ = call.id = is_resent ? call.id : ++last_id_;
    running_[id] = call;
    if (resent_ && is_resent) resent_->insert(id);
    if (resent_ && !is_resent) journal_->end_inheritance(*std::exchange(resent_, std::nullopt));
    if (has_died_) return;
    call.request(*process_.vfs, [this, id](const Status& status) {
        if (has_died_) return;
        const auto answered = running_.extract(id);
        if (!answered) return;
        answered.mapped().done(status);
        journal_->request_answered(id);
    });
}

// --- successors

void GuardedMount::install_journal() {
    memory_ = std::make_shared<JournalMemory>(journal_bytes_);
    journal_ = &client::Journal::install(process_.vfs->parts(),
                                         memory_->for_store([this] { before_commit(); }));
}

void GuardedMount::start() {
    on_start(*process_.vfs);
    if (!remains_) {
        return process_.vfs->start([this](const Status& status) {
            if (!status.is_ok()) return cluster_.fail(process_.name + ": " + status.to_string());
            install_journal();
            serve(0);
        });
    }
    const std::unique_ptr<Predecessor> crashed = std::move(crashed_);
    const bool replays = crashed && crashed->journal.can_continue();
    Result<wire::SavedClientT> state =
        crashed ? client::CrashLedger::read(remains_->ledger, replays)
                : Result<wire::SavedClientT>(std::move(handed_over_.value()));
    handed_over_.reset();
    if (!state) return cluster_.fail(process_.name + ": " + state.status().to_string());
    install_journal();
    if (crashed) resent_.emplace();
    if (replays) journal_->inherit(std::move(crashed->journal), &*state);
    if (crashed && !replays) journal_->replace(std::move(crashed->journal));
    client::StateTransfer transfer(*process_.vfs);
    transfer.resume(*state);
    journal_->restore();
    if (!replays) return await_succession(transfer, state->alive_at_ns);
    serve(state->alive_at_ns);
    process_.loop->after(kKernelNamesExpire, [this] { journal_->start_replay(); });
}

// Until it serves, the remains of its predecessor count.
void GuardedMount::await_succession(const client::StateTransfer& transfer, Nanos alive_at) {
    const std::optional<Status> outcome = transfer.outcome();
    if (!outcome) {
        process_.loop->after(kGuardPoll, [=, this] { await_succession(transfer, alive_at); });
    } else if (outcome->is_ok()) {
        serve(alive_at);
    } else {
        outside_loop([this] { crash(); });
    }
}

void GuardedMount::serve(Nanos alive_at) {
    LFS_LOG(debug, "{} serves", process_.name);
    records_.clear();
    const auto grow = [this](size_t count) {
        records_.resize(count);
        return std::span(records_);
    };
    ledger_ = std::make_unique<client::CrashLedger>(*process_.loop, *process_.vfs, grow, alive_at);
    remains_.reset();
    commits_ = 0;
    dispatch(queued_.size());
}

// The journal after this commit is what the next one, or the end of the task, finds.
void GuardedMount::before_commit() {
    if (has_died_ && !remains_->journal) remains_->journal = memory_->copy();
    if (has_died_ || !ledger_) return;
    ++commits_;
    if (planned_.empty() || planned_.front().commits_left-- > 0) return;
    const PlannedCrash planned = planned_.front();
    planned_.pop_front();
    has_died_ = true;
    cluster_.network.process_died(process_.id, false);
    remains_ = {planned.is_after_commit ? nullptr : memory_->copy(), records_};
    outside_loop([this, planned] { crash(planned.crash); });
}

void GuardedMount::client_ended() {
    if (!remains_) remains_ = {nullptr, records_};
    if (!remains_->journal && memory_) remains_->journal = memory_->copy();
    const Crash how = std::exchange(crash_, {});
    for (auto last = running_.rbegin(); last != running_.rend(); ++last)
        queued_.push_front(std::move(last->second));
    running_.clear();
    if (!memory_) {
        remains_.reset();  // it has not mounted yet
    } else if (!handed_over_ && !process_.gone) {
        if (how.damages_journal) remains_->journal->damage(random_);
        crashed_ = std::make_unique<Predecessor>(
            Predecessor{client::JournalContents::read(remains_->journal->bytes(), how.is_fault)});
    }
    const bool has_lost_journal = crashed_ && !crashed_->journal.can_continue();
    if (has_lost_journal) on_journal_lost(!queued_.empty() && queued_.front().id != 0);
    earlier_setbacks_ = setbacks();
    ledger_.reset();
    drain_.reset();
    resent_.reset();
    is_holding_ = has_died_ = false;
    if (has_lost_journal) fail_interrupted_calls();
}

void GuardedMount::fail_interrupted_calls() {
    std::vector<Call> failed;
    for (Call& call : std::exchange(queued_, {})) {
        call.id == 0 || call.is_repeatable ? queued_.push_back(std::move(call))
                                           : failed.push_back(std::move(call));
    }
    for (const Call& call : failed) call.done(Status(Errc::io, "the client has crashed"));
}

// --- faults

void GuardedMount::crash(const Crash& how) {
    if (process_.loop == nullptr) return;
    LFS_LOG(debug,
            "{} {}{}",
            process_.name,
            handed_over_ ? "hands over" : "crashes",
            how.damages_journal ? ", and damages its journal" : "");
    crash_ = how;
    cluster_.crash(process_, false);
    cluster_.world.at(cluster_.world.now() + how.downtime, [this] { cluster_.start(process_); });
}

// The loop stands still until then, unless another fault ends the client first.
void GuardedMount::outside_loop(Task task) {
    process_.loop->pause();
    cluster_.world.at(cluster_.world.now(), [loop = process_.loop, task = std::move(task)] {
        if (loop->alive()) task();
    });
}

void GuardedMount::when_idle(const Task& then) {
    is_holding_ = true;
    process_.loop->after(kGuardPoll, [=, this] { is_idle() ? then() : when_idle(then); });
}

void GuardedMount::crash_after(Request last, const Crash& how) {
    if (!is_serving()) return;
    when_idle([this, how, last = std::move(last)] {
        last(*process_.vfs, [=, this](const Status&) { outside_loop([=, this] { crash(how); }); });
    });
}

void GuardedMount::upgrade() {
    if (!is_serving()) return;
    is_holding_ = true;
    process_.loop->post([this] {
        drain_.emplace(*process_.vfs).prepare();
        drain(cluster_.world.now() + kDrainPatience);
    });
}

void GuardedMount::drain(Nanos deadline) {
    if (drain_->is_prepared() && drain_->step().empty() && is_idle()) {
        if (!has_died_) handed_over_ = client::StateTransfer(*process_.vfs).save();
        return outside_loop([this] { crash(); });
    }
    if (cluster_.world.now() < deadline)
        return void(process_.loop->after(kGuardPoll, [=, this] { drain(deadline); }));
    LFS_LOG(debug, "{} is not upgraded", process_.name);
    drain_->cancel();
    is_holding_ = false;
    dispatch(queued_.size());
}

void GuardedMount::unmount(const Task& done) {
    const auto stop = [](client::Vfs& vfs, const client::StatusDone& stopped) {
        vfs.stop(kMinute, stopped);
    };
    call(stop, true, [this, done](const Status&) {
        process_.gone = true;
        outside_loop([this, done] {
            cluster_.crash(process_, false);
            done();
        });
    });
}

// --- for observers

uint64_t GuardedMount::setbacks() const {
    if (!process_.vfs) return earlier_setbacks_;
    const client::ClientStatus status = process_.vfs->status();
    return earlier_setbacks_ + status.sessions_lost + status.writes_lost;
}

std::string GuardedMount::state() const {
    if (!ledger_) return process_.name + " does not serve; ";
    std::string text;
    for (const client::OpStatus& op : process_.vfs->waiting())
        text += fmt::format("{} {} waits for {}; ", process_.name, op.name, op.waits_for);
    return text;
}

}  // namespace lumeofs::sim
