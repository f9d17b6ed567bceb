// SPDX-License-Identifier: Apache-2.0
// DenseTable: a tsl::ordered_set for millions of small rows, keyed by their member `ino`.
//
// A row costs about 16 bytes beside itself, against 40 in std::unordered_map. Rows have positions
// from 0 to size() - 1, so a cache can pick one at random or scan them in steps. take() moves the
// last row into the gap. Pure and deterministic.
#pragma once

#include <tsl/ordered_set.h>

#include <optional>

#include "common/base/ids.h"

namespace lumeofs::client {

template <typename Row>
class DenseTable {
public:
    static constexpr uint64_t kBytesPerRow = sizeof(Row) + 16;

    size_t size() const { return rows_.size(); }
    bool empty() const { return rows_.empty(); }
    const std::deque<Row>& rows() const { return rows_.values_container(); }
    bool contains(InodeId ino) const { return rows_.contains(ino); }

    // A caller may change all of a row but its key. The row is valid until the next take().
    Row& operator[](size_t position) { return const_cast<Row&>(rows()[position]); }
    Row* find(InodeId ino) {
        const auto found = rows_.find(ino);
        return found == rows_.end() ? nullptr : const_cast<Row*>(&*found);
    }

    // Replaces a row with the same key.
    void put(Row row) {
        if (Row* old = find(row.ino)) {
            *old = std::move(row);
        } else {
            rows_.insert(std::move(row));
        }
    }

    std::optional<Row> take(InodeId ino) {
        Row* found = find(ino);
        if (!found) return std::nullopt;
        std::optional<Row> row = std::move(*found);  // the key is copied
        rows_.unordered_erase(ino);
        if (rows_.bucket_count() > 8 * rows_.size() + 16) rows_.rehash(2 * rows_.size());
        return row;
    }

private:
    static InodeId key(InodeId ino) { return ino; }
    static InodeId key(const Row& row) { return row.ino; }

    // Fibonacci hashing: inode numbers come in ranges, and the table uses the low bits.
    struct Hash {
        size_t operator()(const auto& one) const {
            return key(one).value * 0x9e3779b97f4a7c15 >> 32;
        }
    };
    struct Equal {
        using is_transparent = void;
        bool operator()(const auto& one, const auto& other) const { return key(one) == key(other); }
    };

    tsl::ordered_set<Row, Hash, Equal> rows_;
};

}  // namespace lumeofs::client
