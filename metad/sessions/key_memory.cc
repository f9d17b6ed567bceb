// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/key_memory.h"

#include <algorithm>

#include "common/base/log.h"

namespace lumeofs::metad {

uint64_t KeyMemory::bytes_of(const wire::OpenRecordT& declared) {
    const wire::LocksT* locks = declared.locks.get();
    return kBytesPerLock * (1 + (locks ? 1 + locks->held.size() + locks->asked.size() : 0));
}

uint64_t KeyMemory::held(uint64_t credential) const {
    const auto his = held_.find(credential);
    return his == held_.end() ? 0 : his->second;
}

std::vector<SessionId> KeyMemory::count(const Clients& clients, const LockService& locks) {
    held_.clear();
    std::map<uint64_t, uint64_t> staying;  // by credential
    std::vector<std::pair<uint64_t, SessionId>> sizes;
    for (const auto& [id, session] : clients.sessions) {
        if (session.credential == 0) continue;
        const uint64_t bytes = clients.leases.inodes_of(id) * kBytesPerFile +
                               locks.locks_of(id) * kBytesPerLock + session.declared_bytes;
        held_[session.credential] += bytes;
        if (session.ending || session.evicted) continue;
        staying[session.credential] += bytes;
        sizes.emplace_back(bytes, id);
    }
    std::erase_if(sizes, [&](const auto& one) {
        return !is_over(clients.sessions.at(one.second).credential);
    });
    std::ranges::sort(sizes, std::greater());
    std::vector<SessionId> ended;
    for (const auto& [bytes, id] : sizes) {
        const uint64_t key = clients.sessions.at(id).credential;
        if (staying[key] <= 2 * most) continue;
        LFS_LOG(warn, "key {} takes too much memory: its session {} is ended", key, id.value);
        staying[key] -= bytes;
        ended.push_back(id);
    }
    return ended;
}

}  // namespace lumeofs::metad
