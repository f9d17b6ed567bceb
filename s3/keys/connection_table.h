// SPDX-License-Identifier: Apache-2.0
// ConnectionTable: which access keys keep their cluster connections. It opens and closes none
// itself, and hands those that it drops to the caller, because closing one blocks.
// Thread-compatible.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "s3/store/session.h"

namespace lumeofs::s3 {

// Lets one thread at a time ask the cluster. An outage fails all that waited for that attempt,
// so that their timeouts do not add up. Thread-safe.
class Turns {
public:
    Status take(const std::function<Status()>& attempt);

private:
    std::mutex mutex_;
    std::atomic<uint64_t> failures_ = 0;
    Status last_failure_;
};

struct KeyConnection {
    Turns turns;  // guards `fs`
    store::Connection fs;
    std::atomic<bool> is_starting = false;
};

class ConnectionTable {
public:
    static constexpr size_t kSizeMax = 1'024;
    static constexpr uint64_t kIdleRoundsMax = 60;
    using Dropped = std::vector<std::shared_ptr<KeyConnection>>;

    // Adds one if the key has none of that generation.
    std::shared_ptr<KeyConnection> use(uint64_t key, uint16_t generation, Dropped* dropped);
    // The same for background work. It does not count as a use, and displaces no other key.
    std::shared_ptr<KeyConnection> borrow(uint64_t key, uint16_t generation, Dropped* dropped);
    // Drops the key's connection if it has only been borrowed.
    void give_back(uint64_t key, Dropped* dropped);
    // A leader without room for another session lets it wait. Once a connection has been starting
    // for a whole round although there is a leader, those that were unused in that round go.
    Dropped end_round(bool has_leader);

private:
    struct Entry {
        std::shared_ptr<KeyConnection> connection;
        uint16_t generation = 0;
        uint64_t last_use = 0;  // 0: only borrowed
        uint64_t idle_rounds = 0;
        bool was_starting = false;  // at the end of the previous round
    };

    std::map<uint64_t, Entry> entries_;
    uint64_t uses_ = 0;
};

}  // namespace lumeofs::s3
