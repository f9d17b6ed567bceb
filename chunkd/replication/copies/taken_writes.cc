// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/taken_writes.h"

#include <algorithm>

namespace lumeofs::replication {

static_assert(kWritesAhead <= store::kMaxWritesPerSession);

bool Voids::contains(SessionId session, uint64_t write_no) const {
    return std::any_of(list_.begin(), list_.end(), [&](const Void& gone) {
        return gone.session == session && write_no <= gone.up_to &&
               !written_.contains({session, write_no});
    });
}

std::optional<SessionId> Voids::add(SessionId session,
                                    uint64_t write_no,
                                    const std::function<bool(SessionId)>& fenced) {
    written_.erase({session, write_no});
    std::erase_if(list_, [&fenced](const Void& gone) { return fenced(gone.session); });
    for (Void& gone : list_) {
        if (gone.session != session) continue;
        gone.up_to = std::max(gone.up_to, write_no);
        return std::nullopt;
    }
    std::optional<SessionId> displaced;
    if (list_.size() == kMaxVoids) {
        displaced = list_.front().session;
        list_.erase(list_.begin());
    }
    list_.push_back({session, write_no});
    return displaced;
}

void Voids::written(SessionId session, uint64_t write_no) {
    if (contains(session, write_no)) written_.emplace(session, write_no);
}

void TakenWrites::load(const std::vector<store::SessionWrites>& table, const Voids& voids) {
    sessions_.clear();
    for (const store::SessionWrites& one : table) {  // the one that wrote longest ago is first
        Session& session = sessions_[one.session];
        session.last_use = ++uses_;
        session.lowest = one.lowest_outstanding;
        for (uint64_t number : one.done) {
            if (!voids.contains(one.session, number)) session.numbers.insert(number);
        }
    }
}

void TakenWrites::add(SessionId id, uint64_t write_no, uint64_t lowest_outstanding) {
    Session& session = sessions_[id];
    session.last_use = ++uses_;
    session.numbers.insert(write_no);
    session.lowest = std::max(session.lowest, lowest_outstanding);
    if (session.numbers.size() > store::kMaxWritesPerSession) {
        session.lowest = std::max(session.lowest, *session.numbers.begin() + 1);
    }
    session.numbers.erase(session.numbers.begin(), session.numbers.lower_bound(session.lowest));
    if (sessions_.size() <= store::kMaxSessionsPerChunk) return;
    sessions_.erase(
        std::min_element(sessions_.begin(), sessions_.end(), [](const auto& a, const auto& b) {
            return a.second.last_use < b.second.last_use;
        }));
}

bool TakenWrites::contains(SessionId session, uint64_t write_no) const {
    const auto it = sessions_.find(session);
    return it != sessions_.end() && it->second.numbers.contains(write_no);
}

uint64_t TakenWrites::lowest_outstanding(SessionId session) const {
    const auto it = sessions_.find(session);
    return it == sessions_.end() ? 0 : it->second.lowest;
}

}  // namespace lumeofs::replication
