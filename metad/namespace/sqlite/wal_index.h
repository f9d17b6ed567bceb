// SPDX-License-Identifier: Apache-2.0
// Shared by the connections to one database of this process: SQLite's index of the WAL, and its
// locks. SQLite would keep them in a file; here nobody else may open the database, so they are
// plain memory, and a start finds none and reads the WAL, as after a crash. thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

struct sqlite3_mutex;

namespace lumeofs::metad {

// The first frames of one WAL. It gets another salt when it begins anew.
struct WalFrames {
    uint64_t salt = 0;
    uint32_t count = 0;
    bool operator==(const WalFrames&) const = default;
};

class WalIndex {
public:
    static constexpr int kLocks = 8;  // SQLITE_SHM_NLOCK

    // Of one connection: bit i = lock i.
    struct Held {
        uint16_t shared = 0;
        uint16_t exclusive = 0;
    };

    WalIndex();
    ~WalIndex();
    WalIndex(const WalIndex&) = delete;
    WalIndex& operator=(const WalIndex&) = delete;

    // Region `number`, zeros at first; null if it is not there and `extend` is not set.
    void volatile* map(int number, int bytes, bool extend);
    // Locks first..first+count-1, all or none; false: another connection has one of them.
    bool lock(Held& held, int first, int count, bool exclusive);
    void unlock(Held& held, int first, int count);
    // Everything that was written before is seen by whoever comes here later.
    void barrier();

    // The head of the index (sqlite.org/walformat.html, 2.1); none if there is no index.
    // being_copied() means something during a checkpoint only.
    WalFrames committed() { return frames_at(16); }      // mxFrame
    WalFrames being_copied() { return frames_at(128); }  // nBackfillAttempted

    // The file below is locked once, for the connection that came first, until that one closes it.
    bool own_file(const void* connection);
    void disown_file(const void* connection);

private:
    class Guard;
    WalFrames frames_at(size_t offset);

    sqlite3_mutex* const mutex_;  // guards all below
    std::vector<std::unique_ptr<uint64_t[]>> regions_;
    std::array<int, kLocks> holders_{};  // -1 = one, alone
    const void* owner_ = nullptr;
};

}  // namespace lumeofs::metad
