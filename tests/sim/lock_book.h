// SPDX-License-Identifier: Apache-2.0
// LockBook: what programs were told about locks, and what they did under them. Each lock guards one
// number.
//
//   I12  Programs whose sessions live hold no locks that conflict. No lock outlives its handle.
//        The leader knows each lock of an attached session, unless that has the lock lease.
//   I13  Under its lock a program finds the last number that was stored, also through a mapping.
//        Only a client that has lost its session may have lost one, and none that was synced.
//        A value that was stored under a lost lock is never seen.
//
// single-thread: the simulation.
#pragma once

#include <map>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class LockBook {
public:
    static constexpr uint64_t kNumbers = 2;
    // A client between two losses.
    struct Life {
        size_t client = 0;
        uint64_t start = 0, losses = 0, session = 0, locks_lost = 0;
        bool operator==(const Life&) const = default;
    };

    explicit LockBook(Cluster& cluster) : cluster_(cluster) {}

    Life life_of(size_t client);
    void holds(int32_t pid, const Life& life, uint64_t which, LockType type);
    uint64_t store(const Life& life, uint64_t which);  // the number for it
    void synced(uint64_t number) { stores_.at(number).synced = lasts(stores_.at(number).by); }
    void found(const Life& life, uint64_t which, uint64_t number);

    void tick(InodeId locked);
    void check_end();  // all files are closed

private:
    struct Store {
        Life by;
        uint64_t which = 0;
        bool synced = false;
        bool forbidden = false;  // its lock was lost
        bool missed = false;
    };
    bool lasts(const Life& life);
    bool has_session(const Life& life);
    bool has_ended(const Life& life);  // its locks may have passed on

    Cluster& cluster_;
    std::map<std::pair<uint64_t, int32_t>, std::pair<Life, LockType>> holds_;
    std::map<uint64_t, Store> stores_;
    std::map<uint64_t, uint64_t> seen_in_term_;   // of sessions
    std::map<uint64_t, uint64_t> ended_in_term_;  // likewise
    uint64_t last_term_ = 0;
};

}  // namespace lumeofs::sim
