// SPDX-License-Identifier: Apache-2.0
// CopyWitness: a small file beside the database, PATH-copied, that says how much of the WAL a
// checkpoint has copied into the main file, or may have.
//
// SQLite takes a WAL that is damaged for one that ends there. It lays what is left over a main file
// that may be newer: each page is good, and together they are no state that ever was [63 a short
// WAL]. So the witness is durable before the first page is copied, and says that the main file is
// whole before the WAL begins anew. A witness that cannot be read says nothing.
// An older main file below a newer WAL is no state either, so it says which one was whole.
//
// The file: 8 salt of the WAL, 4 frames, 4 whole (0 or 1), 16 Mark, 8 XXH3-64 of these.
// One thread at a time: the one that opens the database or makes a checkpoint.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "metad/namespace/sqlite/wal_index.h"

struct sqlite3_vfs;

namespace lumeofs::metad {

class CopyWitness {
public:
    static constexpr const char* kSuffix = "-copied";

    // The value that tells one state of the main file from another.
    struct Mark {
        uint64_t sum = 0;  // of the page with the state row, which each checkpoint changes
        uint64_t bytes = 0;
        bool operator==(const Mark&) const = default;
    };

    // `make_room`: as in page_sums.h.
    CopyWitness(sqlite3_vfs* files, std::function<bool(uint64_t)> make_room)
        : files_(files), make_room_(std::move(make_room)) {}

    // The main file gets pages of these frames next; or it has them all, and is synced. An SQLite
    // result code.
    int note(const char* database, WalFrames frames, std::optional<Mark> whole);
    // At a start that has `found` so much of a WAL. True: the main file is whole, and what is left
    // of the WAL is older and must go. Errc::corrupt: the main file needs what is lost of the WAL,
    // or is not the one that was whole.
    Result<bool> is_wal_void(const std::string& database, Mark main, WalFrames found);
    Status remove(const std::string& path);  // fine if there is none

private:
    struct Record {
        WalFrames frames;
        std::optional<Mark> whole;
        bool operator==(const Record&) const = default;
    };
    std::optional<Record> read(const std::string& path);

    sqlite3_vfs* const files_;
    const std::function<bool(uint64_t)> make_room_;
    std::optional<Record> durable_;  // by this object
};

}  // namespace lumeofs::metad
