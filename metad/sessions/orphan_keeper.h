// SPDX-License-Identifier: Apache-2.0
// OrphanKeeper: keeps the recorded holders of unlinked files equal to their openers, and frees the
// files that have none (I35 in metad/namespace/files/orphans.h).
//
// A file is freed only after a second without openers: a client that has just looked up a name that
// a rename replaced may be about to open it. Its quotas get the space back at the close, or when
// all its holders are dormant.
//
// A session that does not respond gets no hold on a file that it had only cached
// (open_file_register.h). Such a file is freed once the session is dormant.
//
// A dormant session *forfeits* its opens and holds if its process has exited (client_processes.h).
// A gateway or tool also does after a connection reset: its transfers fail, and can be repeated.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <vector>

#include "metad/sessions/client_processes.h"
#include "metad/sessions/open_file_register.h"

namespace lumeofs::metad {

class OrphanKeeper {
public:
    OrphanKeeper(Clients& clients, const DormantSessions& dormant)
        : clients_(clients), dormant_(dormant) {}

    void tick();  // every beat, after the recovery of sessions
    // For a command that may unlink the inode.
    void add_holds(InodeId ino, std::vector<wire::OrphanHold>* holds) const;
    // The session may have closed these. Later commands no longer find them charged to a quota.
    void check_closed(SessionId id, const std::vector<InodeId>& inodes);
    void check_removed(SessionId id, const wire::BatchT& applied);  // the same for its orphans
    // True if such a change is not applied yet; `go` is called when it is.
    bool defers(const Task& go);
    bool has_forfeited(const LiveSession& dormant) const;
    OpenFileRegister& open_files() { return open_files_; }
    ClientProcesses& processes() { return processes_; }
    const ClientProcesses& processes() const { return processes_; }

private:
    bool is_gone(SessionId id) const;
    std::vector<SessionId> users_of(InodeId ino) const;
    bool may_be_open(InodeId ino) const;
    bool may_have_open(SessionId id, InodeId ino) const;
    bool compare_holds(InodeId ino, wire::ApplyFreeOrphansT* command) const;  // true: it is held
    void free_unused();
    void propose(wire::ApplyFreeOrphansT command, InodeId page_after);
    void end_holds(wire::ApplyFreeOrphansT command);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const DormantSessions& dormant_;
    bool is_proposing_ = false;
    ClientProcesses processes_{clients_, dormant_};
    OpenFileRegister open_files_{clients_, [this](SessionId id) { return is_gone(id); }};
    InodeId cursor_;
    std::map<InodeId, Nanos> unused_since_;
    uint64_t closes_ = 0;
    std::map<uint64_t, std::vector<Task>> closing_;  // in the order of the log, with their waiters
};

}  // namespace lumeofs::metad
