// SPDX-License-Identifier: Apache-2.0
// RecentRows: what a table has just read or written, so that SQLite is not asked again. A command
// reads the same few rows as the one before it, and each statement costs microseconds.
//
// It must never say anything but what the database would: metads differ in what they remember, and
// apply alike (I4). So each statement that changes the table goes with a put() or a forget().
// After an error of the database it may have rows that were never written; no answer rests on them.
// A void attempt (db.h) bypasses it, and a rollback empties it.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "metad/namespace/sqlite/db.h"

namespace lumeofs::metad {

inline constexpr size_t kRecentRowsMin = 128;
// For the rows of a chunk, which each step of its repair reads: about as many as are being copied.
inline constexpr size_t kRecentChunksMax = 2'048;

// It grows to `kPlacesMax` only after many misses, so that an idle volume stays small.
template <typename Row, size_t kPlacesMax = kRecentRowsMin>
class RecentRows {
public:
    struct Key {
        uint64_t id = 0;
        uint32_t part = 0;
        bool operator==(const Key&) const = default;
    };

    explicit RecentRows(const Db& db) : db_(db), places_(kRecentRowsMin) {}

    // `read` asks the database. That there is no row is remembered too.
    template <typename Read>
    std::optional<Row> load(Key key, Read read) {
        if (const Place& there = place(key); there.key == key && !db_.is_void()) return there.row;
        std::optional<Row> row = read();
        if (db_.is_void()) return row;
        if (places_.size() < kPlacesMax && ++misses_ >= 2 * kPlacesMax) grow();
        put(key, row);
        return row;
    }
    Row* find(Key key) {  // null: not remembered, or there is none
        Place& there = place(key);
        return there.key == key && there.row ? &*there.row : nullptr;
    }
    void put(Key key, std::optional<Row> row) { place(key) = {key, std::move(row)}; }
    void forget(Key key) { place(key) = {}; }
    void forget_all() {
        places_.assign(kRecentRowsMin, Place());
        misses_ = 0;
    }

private:
    struct Place {
        std::optional<Key> key;
        std::optional<Row> row;
    };
    void grow() {
        for (Place& old : std::exchange(places_, std::vector<Place>(kPlacesMax))) {
            if (old.key) places_[index(*old.key)] = std::move(old);
        }
    }
    size_t index(Key key) const { return (key.id * 31 + key.part) % places_.size(); }
    Place& place(Key key) {
        if (std::exchange(rollbacks_, db_.rollbacks()) != db_.rollbacks()) forget_all();
        return places_[index(key)];
    }

    const Db& db_;
    uint64_t rollbacks_ = 0;
    size_t misses_ = 0;
    std::vector<Place> places_;
};

}  // namespace lumeofs::metad
