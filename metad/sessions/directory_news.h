// SPDX-License-Identifier: Apache-2.0
// DirectoryNews: tells other mounts that a directory was renamed or removed, before that is
// answered [64 an old working directory].
//
// A kernel answers getcwd(2) from names that it has, under no lease. It cannot give such a name
// back, but only be led to the new one. So this comes after the commit, and is no recall.
// The news goes to the sessions that were shown the directory. They are noted inexactly: one that
// has seen a million directories under this leader hears of most others too.
//
// Nothing else depends on it, so no wait is long and nothing is repeated: a mount also looks by
// itself, each second. Nobody waits for a session that waits here itself, if its kernel holds a
// lock that it needs to follow: that of a parent, or the one of all renames between directories.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class DirectoryNews {
public:
    static constexpr Nanos kPatience = 500 * kMillisecond;
    static constexpr Nanos kExcused = 10 * kSecond;  // nobody waits for one that was too late

    explicit DirectoryNews(Clients& clients) : clients_(clients) {}

    // An answer names the directory, so the session's kernel may have it.
    static void shown(LiveSession& session, InodeId directory);
    // Another session than this one was shown it.
    static bool concerns_others(const Clients& clients, SessionId session, InodeId directory);
    // Before the mutation is proposed: the directories that it may move or remove, if others care.
    std::vector<InodeId> concerned(const wire::MutationT& mutation);
    // After it is applied. False: nobody is waited for, and `done` is not called.
    bool tell(const wire::MutationT& mutation, const std::vector<InodeId>& directories, Task done);
    void followed(SessionId session, uint64_t number);

private:
    struct Wait {
        SessionId author;
        std::vector<InodeId> parents;  // and 0, if there are two
        std::set<SessionId> left;
        Task done;
    };
    bool waits_in(SessionId session, const std::vector<InodeId>& parents) const;
    void end(uint64_t number);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    uint64_t last_number_ = first_number(leader_.term);
    std::map<uint64_t, Wait> waits_;
};

}  // namespace lumeofs::metad
