// SPDX-License-Identifier: Apache-2.0
// KeyMemory: how much of the leader's memory the sessions of each key have [101 a greedy key].
//
// It counts open files, leases, locks, and what an attach in pieces has declared so far. A key that
// is full opens no further file, which is all that an honest mount ever notices. Other ways to take
// more cannot be refused, as programs were answered already. So a key that has twice as much loses
// its largest sessions, and declares nothing until they are gone.
// single-thread: the metad loop.
#pragma once

#include "metad/sessions/lock_service.h"

namespace lumeofs::metad {

class KeyMemory {
public:
    static constexpr uint64_t kBytesPerFile = 1'024, kBytesPerLock = 128;

    static uint64_t bytes_of(const wire::OpenRecordT& declared);

    // With each tick. The answer: sessions that are to be ended.
    std::vector<SessionId> count(const Clients& clients, const LockService& locks);
    bool is_full(uint64_t credential) const { return held(credential) >= most; }
    bool may_cache(uint64_t credential) const { return held(credential) < most / 2; }
    bool is_over(uint64_t credential) const { return held(credential) > 2 * most; }

    uint64_t most = uint64_t{1} << 30;

private:
    uint64_t held(uint64_t credential) const;

    std::map<uint64_t, uint64_t> held_;  // by credential
};

}  // namespace lumeofs::metad
