// SPDX-License-Identifier: Apache-2.0
// RestartFaults: the faults of the restart scenario, one at a time. Most strike just after a chosen
// kind of call has returned, while its change is still in memory. single-thread: the simulation.
#pragma once

#include <string_view>

#include "tests/sim/shell.h"
#include "tests/sim/trouble.h"

namespace lumeofs::sim {

class RestartFaults {
public:
    // Upgrades, and restarts after a barrier, come in every run. Fewer kinds excuse fewer failures.
    struct Mix {
        bool crashes = true;
        bool outages = true;  // with conflicts, and changes of leader
        bool full_disks = false;
        bool has_others = true;  // Trouble has faults too
        bool damages_journals = true;

        // Of the losses of a client that keeps running.
        LossBook::Cause cause() const;
    };
    static Mix mix_of(uint64_t seed, const Wishes& wishes);

    RestartFaults(ShellHost& host, GuardedMount& other, Mix mix, Prng random);

    void tick();
    void heal();
    bool wants_more() const;
    uint64_t fired() const { return fired_; }

private:
    using Fault = void (RestartFaults::*)();

    Fault choose();
    void strike();
    Crash any_crash();
    void crash();
    void plan_crash(uint64_t commits_most);
    void crash_at_commit();
    void crash_in_replay();
    void crash_for_long();
    void crash_twice();
    void crash_when_serving();
    void restart_after_barrier();
    void upgrade();
    void outage();
    void interfere();
    void kill_leader();
    void fill_disks();
    void free_disks();

    Nanos between(Nanos least, Nanos most);
    void later(Nanos delay, const Task& task);  // unless all was healed meanwhile
    void lasts(Nanos time, const Task& end);

    ShellHost& host_;
    Cluster& cluster_;
    GuardedMount& other_;
    const Mix mix_;
    Prng random_;
    const uint64_t wanted_ = random_.between(4, 6);
    Fault armed_ = nullptr;
    std::string_view trigger_;  // the call after which it strikes
    Nanos next_ = 0;            // then one is armed, or strikes without its trigger
    uint64_t fired_ = 0;
    bool is_healed_ = false;
};

}  // namespace lumeofs::sim
