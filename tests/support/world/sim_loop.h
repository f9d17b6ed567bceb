// SPDX-License-Identifier: Apache-2.0
// Virtual time. World is the one queue of everything that will happen, in order of (time, number);
// SimLoop is the Loop of one simulated process on it.
//
// A posted task runs a random few microseconds later, together with all that waits then (a batch,
// as on the real loop). Each process has its own clocks: an offset (boot times differ between
// machines) and a drift of at most 1 %. A paused loop runs nothing until it is resumed: a process
// that the kernel stopped. After kill() what was queued is destroyed without having run.
// A batch may take time (spend): its process sees its clocks move and sends later by that much, and
// runs nothing else meanwhile. Everything that runs goes into a hash: equal seeds must give equal
// hashes. single-thread: the simulation.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <queue>
#include <string>
#include <utility>
#include <vector>

#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/env/loop.h"

namespace lumeofs::sim {

class World {
public:
    explicit World(uint64_t seed) : random(Prng(seed).fork("world")) { latest_ = this; }
    ~World() { latest_ = nullptr; }
    World(const World&) = delete;
    World& operator=(const World&) = delete;

    Nanos now() const { return now_ + spent_; }
    // The batch that runs takes so much longer: work of a processor or a disk.
    void spend(Nanos time) {
        if (in_batch_) spent_ += time;
    }
    // Runs `task` at `when` (not before now). For the simulation itself and for SimLoop.
    uint64_t at(Nanos when, Task task);
    void forget(uint64_t event);
    // Runs the next event; false if there is none.
    bool step();
    void run_until(Nanos when);
    void note(uint64_t value) { hash_ = (hash_ ^ value) * 0x100000001B3ULL + (hash_ >> 29); }
    uint64_t hash() const { return hash_; }
    uint64_t events() const { return events_; }
    void clear();  // destroys what is still to come, at the end
    // For log lines: when it is and which process runs, in the newest world.
    static std::string stamp();

    Prng random;
    uint64_t running = 0;  // id of the loop whose batch runs; 0: none

private:
    friend class SimLoop;
    bool has_next();
    Task take(uint64_t event);

    static World* latest_;
    Nanos now_ = 1'000 * kSecond;  // of the event that runs
    Nanos spent_ = 0;              // by the batch that runs
    bool in_batch_ = false;
    uint64_t last_ = 0;
    uint64_t events_ = 0;
    uint64_t hash_ = 0xCBF29CE484222325ULL;
    // An event is its number above the index of its slot. One that is forgotten leaves its slot at
    // once, and the queue when it comes up.
    struct Slot {
        uint64_t event = 0;
        Task task;
    };
    using Due = std::pair<Nanos, uint64_t>;
    std::priority_queue<Due, std::vector<Due>, std::greater<>> queue_;
    std::vector<Slot> slots_;
    std::vector<uint32_t> free_slots_;
};

struct ClockSkew {
    Nanos boot_offset = 0;
    Nanos wall_offset = 0;   // may change while the process runs
    int drift_permille = 0;  // -10 .. 10
};

class SimLoop final : public Loop {
public:
    SimLoop(World& world, uint64_t id, const ClockSkew& skew);
    ~SimLoop() override { kill(); }
    SimLoop(const SimLoop&) = delete;
    SimLoop& operator=(const SimLoop&) = delete;

    Nanos now() const override;
    Nanos wall_now() const override;
    void post(Task task) override;
    TimerId after(Nanos delay, Task task) override;
    void cancel(TimerId timer) override;
    void at_end_of_batch(Task idle) override;

    void kill();
    bool alive() const { return lifetime_.is_active(); }
    void pause() { paused_ = true; }
    void resume();
    bool paused() const { return paused_; }

private:
    struct Idle {
        uint64_t due;
        Task task;
    };
    void schedule();
    void run_batch();
    void run_tasks();
    void run_due_idle();

    World& world_;
    const uint64_t id_;
    const ClockSkew& skew_;
    Nanos busy_until_ = 0;  // with what ran
    Lifetime lifetime_;
    bool scheduled_ = false;
    bool paused_ = false;
    std::deque<Task> queue_;
    std::deque<Idle> idle_;
    uint64_t posted_ = 0;
    uint64_t executed_ = 0;
    std::map<TimerId, uint64_t> timers_;  // -> event of the world; 0 = rang, its task is queued
    TimerId last_timer_ = 0;
};

}  // namespace lumeofs::sim
