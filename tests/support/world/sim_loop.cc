// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/sim_loop.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/assert.h"

namespace lumeofs::sim {

namespace {

constexpr Nanos kWallStart = Nanos{1'700'000'000} * kSecond;
constexpr uint64_t kPostDelayMax = 20'000;  // ns
constexpr uint64_t kSlots = 1 << 24;

}  // namespace

World* World::latest_ = nullptr;

std::string World::stamp() {
    if (latest_ == nullptr) return {};
    return fmt::format(
        "{:.6f} {:>2} ", static_cast<double>(latest_->now()) / 1e9, latest_->running);
}

uint64_t World::at(Nanos when, Task task) {
    if (when < now_) when = now_;
    if (free_slots_.empty()) {
        LFS_ASSERT(slots_.size() < kSlots);
        free_slots_.push_back(static_cast<uint32_t>(slots_.size()));
        slots_.emplace_back();
    }
    const uint64_t event = ++last_ * kSlots + free_slots_.back();
    free_slots_.pop_back();
    slots_[event % kSlots] = {event, std::move(task)};
    queue_.emplace(when, event);
    return event;
}

// The task dies with the caller, after the books are right.
Task World::take(uint64_t event) {
    LFS_ASSERT(event != 0);
    Slot& slot = slots_[event % kSlots];
    if (slot.event != event) return nullptr;
    free_slots_.push_back(static_cast<uint32_t>(event % kSlots));
    return std::exchange(slot, {}).task;
}

void World::forget(uint64_t event) { take(event); }

bool World::has_next() {
    while (!queue_.empty() && slots_[queue_.top().second % kSlots].event != queue_.top().second) {
        queue_.pop();
    }
    return !queue_.empty();
}

bool World::step() {
    if (!has_next()) return false;
    const auto [when, event] = queue_.top();
    queue_.pop();
    now_ = when;
    ++events_;
    note(static_cast<uint64_t>(now_));
    take(event)();
    return true;
}

void World::clear() {
    while (has_next()) forget(queue_.top().second);  // what is destroyed may forget or add events
}

void World::run_until(Nanos when) {
    while (has_next() && queue_.top().first <= when) step();
    if (now_ < when) now_ = when;
}

SimLoop::SimLoop(World& world, uint64_t id, const ClockSkew& skew)
    : world_(world), id_(id), skew_(skew) {}

Nanos SimLoop::now() const {
    const Nanos global = world_.now();
    return skew_.boot_offset + global + (global / 1000) * skew_.drift_permille;
}

Nanos SimLoop::wall_now() const { return kWallStart + world_.now() + skew_.wall_offset; }

void SimLoop::schedule() {
    if (scheduled_ || paused_ || !lifetime_.is_active()) return;
    scheduled_ = true;
    const Nanos when = std::max(busy_until_, world_.now()) +
                       static_cast<Nanos>(world_.random.below(kPostDelayMax));
    world_.at(when, lifetime_.guard([this] {
        scheduled_ = false;
        if (paused_) return;
        if (world_.now() < busy_until_) return schedule();  // what ran took longer than was known
        run_batch();
    }));
}

void SimLoop::post(Task task) {
    if (!lifetime_.is_active()) return;
    queue_.push_back(std::move(task));
    ++posted_;
    schedule();
}

TimerId SimLoop::after(Nanos delay, Task task) {
    const TimerId id = ++last_timer_;
    if (!lifetime_.is_active()) return id;
    if (delay < 0) delay = 0;
    // Local to global time, rounded up so that a timer never rings early by the local clock.
    const Nanos global = delay / (1000 + skew_.drift_permille) * 1000 + 2000;
    auto shared = std::make_shared<Task>(std::move(task));
    timers_[id] = world_.at(world_.now() + global, lifetime_.guard([this, id, shared] {
        timers_[id] = 0;
        post([this, id, shared] {
            if (timers_.erase(id) != 0) (*shared)();
        });
    }));
    return id;
}

void SimLoop::cancel(TimerId timer) {
    auto found = timers_.find(timer);
    if (found == timers_.end()) return;
    const uint64_t event = found->second;
    timers_.erase(found);
    if (event != 0) world_.forget(event);
}

void SimLoop::at_end_of_batch(Task idle) {
    if (!lifetime_.is_active()) return;
    idle_.push_back({posted_, std::move(idle)});
    schedule();
}

void SimLoop::run_due_idle() {
    const auto alive = lifetime_.watch();
    while (!alive.expired() && !idle_.empty() && idle_.front().due <= executed_) {
        Task task = std::move(idle_.front().task);
        idle_.pop_front();
        task();
    }
}

void SimLoop::run_batch() {
    world_.note(id_);
    const auto alive = lifetime_.watch();
    world_.in_batch_ = true;
    run_tasks();
    world_.in_batch_ = false;
    const Nanos spent = std::exchange(world_.spent_, 0);
    if (alive.expired()) return;
    busy_until_ = world_.now() + spent;
    if (!paused_ && (!queue_.empty() || !idle_.empty())) schedule();
}

void SimLoop::run_tasks() {
    const auto alive = lifetime_.watch();
    std::deque<Task> batch;
    batch.swap(queue_);
    world_.running = id_;
    while (!batch.empty()) {
        Task task = std::move(batch.front());
        batch.pop_front();
        ++executed_;
        task();
        if (alive.expired()) return;
        run_due_idle();
        if (alive.expired()) return;
        if (paused_) {  // the rest waits, in front of what came since
            while (!batch.empty()) {
                queue_.push_front(std::move(batch.back()));
                batch.pop_back();
            }
            return;
        }
    }
    run_due_idle();
}

void SimLoop::resume() {
    if (!paused_) return;
    paused_ = false;
    if (!queue_.empty() || !idle_.empty()) schedule();
}

void SimLoop::kill() {
    if (!lifetime_.is_active()) return;
    lifetime_.end();
    for (auto& [timer, event] : std::exchange(timers_, {})) {
        if (event != 0) world_.forget(event);
    }
    std::exchange(queue_, {}).clear();
    std::exchange(idle_, {}).clear();
}

}  // namespace lumeofs::sim
