// SPDX-License-Identifier: Apache-2.0
#include "s3/keys/connection_table.h"

#include <algorithm>
#include <utility>

namespace lumeofs::s3 {

Status Turns::take(const std::function<Status()>& attempt) {
    const uint64_t before = failures_;
    const std::lock_guard lock(mutex_);
    if (failures_ != before) return last_failure_;
    Status status = attempt();
    if (!status.is_ok() && status.code() != Errc::acces) {
        last_failure_ = status;
        ++failures_;
    }
    return status;
}

std::shared_ptr<KeyConnection> ConnectionTable::use(uint64_t key,
                                                    uint16_t generation,
                                                    Dropped* dropped) {
    if (!entries_.contains(key) && entries_.size() >= kSizeMax) {
        const auto oldest = std::ranges::min_element(
            entries_, {}, [](const auto& one) { return one.second.last_use; });
        dropped->push_back(std::move(oldest->second.connection));
        entries_.erase(oldest);
    }
    std::shared_ptr<KeyConnection> connection = borrow(key, generation, dropped);
    Entry& entry = entries_.at(key);
    entry.last_use = ++uses_;
    entry.idle_rounds = 0;
    return connection;
}

std::shared_ptr<KeyConnection> ConnectionTable::borrow(uint64_t key,
                                                       uint16_t generation,
                                                       Dropped* dropped) {
    Entry& entry = entries_[key];
    // A connection renews its key itself, unless it was cut off during the whole rotation.
    if (!entry.connection || entry.generation < generation) {
        if (entry.connection) dropped->push_back(std::move(entry.connection));
        entry = {std::make_shared<KeyConnection>(), generation};
    }
    return entry.connection;
}

void ConnectionTable::give_back(uint64_t key, Dropped* dropped) {
    const auto found = entries_.find(key);
    if (found == entries_.end() || found->second.last_use != 0) return;
    dropped->push_back(std::move(found->second.connection));
    entries_.erase(found);
}

ConnectionTable::Dropped ConnectionTable::end_round(bool has_leader) {
    uint64_t rounds_max = kIdleRoundsMax;
    for (auto& [key, entry] : entries_) {
        const bool is_starting = has_leader && entry.connection->is_starting;
        if (std::exchange(entry.was_starting, is_starting) && is_starting) rounds_max = 1;
    }
    Dropped idle;
    for (auto& [key, entry] : entries_) {
        if (++entry.idle_rounds > rounds_max && !entry.connection->is_starting)
            idle.push_back(std::move(entry.connection));
    }
    std::erase_if(entries_, [](const auto& one) { return !one.second.connection; });
    return idle;
}

}  // namespace lumeofs::s3
