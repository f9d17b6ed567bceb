// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/guarded_mount.h"

#include <fmt/format.h>

#include <utility>

#include "common/base/log.h"

namespace lumeofs::sim {
namespace {

constexpr Nanos kGuardPoll = 5 * kMillisecond;
constexpr Nanos kDrainPatience = 2 * kSecond;

}  // namespace

GuardedMount::GuardedMount(Cluster& cluster, const std::string& name, Configure configure)
    : cluster_(cluster),
      process_(cluster.add_client(
          name, {std::move(configure), [this] { start(); }, [this] { client_ended(); }})) {}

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
    const uint64_t number = ++last_call_;
    running_[number] = call;
    call.request(*process_.vfs, [this, number](const Status& status) {
        if (const auto answered = running_.extract(number)) answered.mapped().done(status);
    });
}

// --- successors

void GuardedMount::start() {
    if (records_.empty()) {
        return process_.vfs->start([this](const Status& status) {
            status.is_ok() ? serve(0) : cluster_.fail(process_.name + ": " + status.to_string());
        });
    }
    const Result<wire::SavedClientT> state =
        handed_over_ ? Result<wire::SavedClientT>(std::move(*handed_over_))
                     : client::CrashLedger::read(records_);
    handed_over_.reset();
    if (!state) return cluster_.fail(process_.name + ": " + state.status().to_string());
    client::StateTransfer transfer(*process_.vfs);
    transfer.resume(*state);
    await_succession(transfer, state->alive_at_ns);
}

// Until it serves, the ledger of its predecessor counts.
void GuardedMount::await_succession(const client::StateTransfer& transfer, Nanos alive_at) {
    const std::optional<Status> outcome = transfer.outcome();
    if (!outcome) {
        process_.loop->after(kGuardPoll, [=, this] { await_succession(transfer, alive_at); });
    } else if (outcome->is_ok()) {
        serve(alive_at);
    } else {
        outside_loop([this] { crash(0); });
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
    dispatch(queued_.size());
}

void GuardedMount::client_ended() {
    if (!handed_over_) on_crash();
    earlier_setbacks_ = setbacks();
    ledger_.reset();
    drain_.reset();
    is_holding_ = false;
    for (auto& [number, call] : std::exchange(running_, {})) {
        call.is_repeatable ? queued_.push_back(std::move(call))
                           : call.done(Status(Errc::io, "the client has crashed"));
    }
}

// --- faults

void GuardedMount::crash(Nanos downtime) {
    if (process_.loop == nullptr) return;
    LFS_LOG(debug, "{} {}", process_.name, handed_over_ ? "hands over" : "crashes");
    cluster_.crash(process_, false);
    cluster_.world.at(cluster_.world.now() + downtime, [this] { cluster_.start(process_); });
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

void GuardedMount::crash_after(Request last) {
    if (!is_serving()) return;
    when_idle([this, last = std::move(last)] {
        last(*process_.vfs, [this](const Status&) { outside_loop([this] { crash(0); }); });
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
        handed_over_ = client::StateTransfer(*process_.vfs).save();
        return outside_loop([this] { crash(0); });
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
