// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/wal_index.h"

#include <sqlite3.h>

#include "common/base/assert.h"

namespace lumeofs::metad {

static_assert(WalIndex::kLocks == SQLITE_SHM_NLOCK);

class WalIndex::Guard {
public:
    explicit Guard(sqlite3_mutex* mutex) : mutex_(mutex) { sqlite3_mutex_enter(mutex_); }
    ~Guard() { sqlite3_mutex_leave(mutex_); }
    Guard(const Guard&) = delete;
    Guard& operator=(const Guard&) = delete;

private:
    sqlite3_mutex* const mutex_;
};

WalIndex::WalIndex() : mutex_(sqlite3_mutex_alloc(SQLITE_MUTEX_FAST)) {
    LFS_ASSERT(mutex_ != nullptr);
}

WalIndex::~WalIndex() { sqlite3_mutex_free(mutex_); }

void volatile* WalIndex::map(int number, int bytes, bool extend) {
    const Guard guard(mutex_);
    const auto index = static_cast<size_t>(number);
    if (index >= regions_.size()) {
        if (!extend) return nullptr;
        regions_.resize(index + 1);
    }
    std::unique_ptr<uint64_t[]>& region = regions_[index];
    if (!region && extend) region = std::make_unique<uint64_t[]>(static_cast<size_t>(bytes) / 8);
    return region.get();
}

WalFrames WalIndex::frames_at(size_t offset) {
    const auto* head = static_cast<const volatile uint32_t*>(map(0, 0, false));
    if (head == nullptr) return {};
    return {uint64_t{head[8]} << 32 | head[9], head[offset / 4]};
}

bool WalIndex::lock(Held& held, int first, int count, bool exclusive) {
    const Guard guard(mutex_);
    const auto mask = static_cast<uint16_t>(((1 << count) - 1) << first);
    uint16_t& mine = exclusive ? held.exclusive : held.shared;
    if ((mine & mask) == mask) return true;
    for (int i = first; i < first + count; ++i) {
        const int holders = holders_[static_cast<size_t>(i)];
        if (exclusive ? holders != 0 : holders < 0) return false;
    }
    for (int i = first; i < first + count; ++i) {
        int& holders = holders_[static_cast<size_t>(i)];
        holders = exclusive ? -1 : holders + 1;
    }
    mine |= mask;
    return true;
}

void WalIndex::unlock(Held& held, int first, int count) {
    const Guard guard(mutex_);
    for (int i = first; i < first + count; ++i) {
        const auto bit = static_cast<uint16_t>(1 << i);
        int& holders = holders_[static_cast<size_t>(i)];
        if ((held.exclusive & bit) != 0) holders = 0;
        if ((held.shared & bit) != 0) --holders;
        held.exclusive &= static_cast<uint16_t>(~bit);
        held.shared &= static_cast<uint16_t>(~bit);
    }
}

void WalIndex::barrier() { const Guard guard(mutex_); }

bool WalIndex::own_file(const void* connection) {
    const Guard guard(mutex_);
    if (owner_ != nullptr) return false;
    owner_ = connection;
    return true;
}

void WalIndex::disown_file(const void* connection) {
    const Guard guard(mutex_);
    if (owner_ == connection) owner_ = nullptr;
}

}  // namespace lumeofs::metad
