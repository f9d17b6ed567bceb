// SPDX-License-Identifier: Apache-2.0
// Lockers: two programs on each client read and store numbers under locks, on the model of the
// kernel.
//
// A run has one kind of lock: flock, fcntl or of open files. The locks are on the file with the
// numbers, or on one of their own. Programs wait or try once, are interrupted, change what they
// hold, sleep under a lock, and give it up by unlock or by close. They also change the file's
// mode. The book judges them.
// single-thread: the simulation.
#pragma once

#include "tests/sim/kernel.h"
#include "tests/sim/lock_book.h"

namespace lumeofs::sim {

class Lockers {
public:
    Lockers(Cluster& cluster, uint64_t seed);
    ~Lockers();

    void tick();
    void finish() { finishing_ = true; }
    std::string unfinished() const;  // who does what
    void check_end() { book_.check_end(); }

private:
    class Program;
    struct Host;
    enum class Way { flock, fcntl, open_file };

    void check_pages();

    Cluster& cluster_;
    Prng random_;
    LockBook book_;
    const Way way_;
    const bool one_file_, reopens_;
    const uint64_t mapped_;  // of four uses
    InodeId numbers_, locks_;
    std::array<std::unique_ptr<Host>, kClients> hosts_;
    bool finishing_ = false;
    int32_t last_pid_ = 0;
};

}  // namespace lumeofs::sim
