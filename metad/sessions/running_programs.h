// SPDX-License-Identifier: Apache-2.0
// RunningPrograms: ETXTBSY between mounts. Each kernel enforces it for its own mount.
//
//   F7  While their leases are valid, no mount executes a file that another has open for writing.
//
// Clients report the beginning of a use but not its end, so that running a program again costs no
// request. Before a conflicting use, the leader asks the recorded users. One that says no must
// report its next use again. A session whose lease has expired is ignored, so that a dead host
// blocks nobody. single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class RunningPrograms {
public:
    using Verdict = std::function<void(const Status&)>;

    explicit RunningPrograms(Clients& clients) : clients_(clients) {}

    // False: no other session stands against `wanted`. True: `done` later gets Errc::txtbsy, or
    // success, after which the caller starts over.
    bool defers(SessionId asker, InodeId ino, FileUse wanted, const Verdict& done);
    void admit(SessionId session, InodeId ino, FileUse use);  // requires: it is an opener
    void answered(SessionId session, const wire::RecallAckT& answer);

private:
    struct Inquiry {
        InodeId ino;
        FileUse use;  // of the others
        Nanos until = 0;
        std::set<SessionId> awaited;
        Verdict done;
    };

    bool can_answer(SessionId id) const;
    void ask(uint64_t number);
    void end(uint64_t number);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    uint64_t last_number_ = first_number(leader_.term);
    std::map<uint64_t, Inquiry> inquiries_;
};

}  // namespace lumeofs::metad
