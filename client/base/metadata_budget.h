// SPDX-License-Identifier: Apache-2.0
// MetadataBudget: one memory limit for all of a mount's metadata caches.
//
// Each cache reports its size through an Account. Above the limit, the largest caches are asked to
// evict somewhat more than the excess, so that leases go back in batches. Eviction runs in a task
// of its own, never inside a call that changes an account.
// single-thread: the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "common/env/loop.h"

namespace lumeofs::client {

class MetadataBudget {
public:
    // Frees about `bytes`, and lowers the account before it returns. It may free less, or nothing.
    using Evict = std::function<void(uint64_t bytes)>;

    // Requires: the budget outlives it.
    class Account {
    public:
        Account(MetadataBudget& budget, Evict evict);
        ~Account();
        Account(const Account&) = delete;
        Account& operator=(const Account&) = delete;

        void set(uint64_t bytes);
        void add(uint64_t bytes) { set(bytes_ + bytes); }
        void remove(uint64_t bytes);
        uint64_t bytes() const { return bytes_; }
        const MetadataBudget& budget() const { return budget_; }

    private:
        friend class MetadataBudget;

        MetadataBudget& budget_;
        const Evict evict_;
        uint64_t bytes_ = 0;
    };

    MetadataBudget(Loop& loop, uint64_t limit_bytes) : limit_(limit_bytes), timer_(loop) {}

    uint64_t limit() const { return limit_; }
    uint64_t bytes() const { return bytes_; }
    uint64_t evicted_bytes() const { return evicted_bytes_; }  // ever

private:
    void evict_soon();
    void evict();

    const uint64_t limit_;
    uint64_t bytes_ = 0;
    uint64_t evicted_bytes_ = 0;
    std::vector<Account*> accounts_;
    bool eviction_due_ = false;
    Timer timer_;
};

}  // namespace lumeofs::client
