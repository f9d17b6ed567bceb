// SPDX-License-Identifier: Apache-2.0
// FileLeases: opens files and grants their leases, which the leader's LeaseTable stores.
//
//   F3  A partial write lease either lies wholly below the committed size, or covers everything
//       from the chunk with the file's end onwards. So only one session grows the file.
//   F8  A batch of opens recalls nothing and waits for no session. It skips such files.
//
// An open revokes a write lease of the whole file, so its holder learns of the sharing.
// single-thread: the metad loop.
#pragma once

#include <cstdint>

#include "metad/sessions/directory_leases.h"
#include "metad/sessions/key_memory.h"
#include "metad/sessions/mirror_hold_back.h"
#include "metad/sessions/running_programs.h"
#include "metad/sessions/session_answer.h"
#include "metad/sessions/session_fencing.h"

namespace lumeofs::metad {

class FileLeases {
public:
    using Answer = SessionAnswer;

    FileLeases(Clients& clients,
               LockService& locks,
               const KeyMemory& memory,
               Gates& gates,
               DirectoryLeases& directories,
               MirrorHoldBack& hold_back,
               SessionFencing& fencing)
        : clients_(clients),
          locks_(locks),
          memory_(memory),
          gates_(gates),
          directories_(directories),
          hold_back_(hold_back),
          fencing_(fencing) {}

    // These three require that SessionRecovery is over.
    void open(SessionId id, const wire::OpenT& op, const Answer& answer);
    void acquire(SessionId id, const wire::AcquireLeaseT& op, const Answer& answer);
    void share_pages(SessionId id, InodeId ino, const Answer& answer);

    // Registers the open and, if the session is alone or `shares`, gives the lease: fills lease,
    // grant_number, and grants and data of the layout. Requires: claimed for data, inode exists.
    void complete_open(LiveSession& session,
                       InodeId ino,
                       bool writer,
                       wire::MetaReplyT* reply,
                       bool shares = false);
    // A writer reports its uncommitted attributes.
    void show(SessionId id, uint64_t look, wire::AttrT attr);
    void close(SessionId id, InodeId ino);
    RunningPrograms& programs() { return programs_; }

private:
    void open_batch(SessionId id, const wire::OpenT& op, const Answer& answer);
    bool is_free_to_read(SessionId id, const wire::AttrT& file) const;
    bool may_cache(const LiveSession& session) const;
    bool is_allowed(SessionId id, InodeId ino, bool writes, const Answer& refuse);
    void claim_for_writing(SessionId id, InodeId ino, ChunkSpan wanted, const Task& go);
    void claim_from(
        SessionId id, InodeId ino, uint64_t first_byte, ChunkSpan wanted, const Task& go);
    void fill_layout(SessionId id, InodeId ino, bool writable, wire::MetaReplyT* reply);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    LockService& locks_;
    const KeyMemory& memory_;
    Gates& gates_;
    DirectoryLeases& directories_;
    MirrorHoldBack& hold_back_;
    SessionFencing& fencing_;
    RunningPrograms programs_{clients_};
};

}  // namespace lumeofs::metad
