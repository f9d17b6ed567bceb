// SPDX-License-Identifier: Apache-2.0
// Which writes of which sessions have been taken, so that the repeat of one is answered and not
// carried out once more, over what was written since [10]. The store keeps a table for each chunk;
// here is what a copy and a primaryship know beyond it. single-thread: the chunkd loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "chunkd/replication/base/configuration.h"
#include "chunkd/store/types.h"

namespace lumeofs::replication {

// Writes in the store's table that do not count, as their bytes were overwritten by a primary that
// did not have them. Part of the copy: they are on its disk with the configuration.
class Voids {
public:
    const std::vector<Void>& list() const { return list_; }
    void load(std::vector<Void> list) { list_ = std::move(list); }
    void clear() { list_.clear(); }

    bool contains(SessionId session, uint64_t write_no) const;
    // This write, and all that the session had done before. If there are too many, another session
    // loses its place, and its table must be forgotten: this errs on the side of writing again.
    std::optional<SessionId> add(SessionId session,
                                 uint64_t write_no,
                                 const std::function<bool(SessionId)>& fenced);
    // It was written again, and counts.
    void written(SessionId session, uint64_t write_no);
    void forget_written() { written_.clear(); }

private:
    std::vector<Void> list_;
    std::set<std::pair<SessionId, uint64_t>> written_;
};

// The writes that a serving primary has taken.
class TakenWrites {
public:
    void clear() { sessions_.clear(); }
    void load(const std::vector<store::SessionWrites>& table, const Voids& voids);
    void add(SessionId session, uint64_t write_no, uint64_t lowest_outstanding);
    bool contains(SessionId session, uint64_t write_no) const;
    uint64_t lowest_outstanding(SessionId session) const;

private:
    struct Session {
        uint64_t last_use = 0;  // the one that wrote longest ago goes first
        uint64_t lowest = 0;
        std::set<uint64_t> numbers;
    };
    std::map<SessionId, Session> sessions_;
    uint64_t uses_ = 0;
};

}  // namespace lumeofs::replication
