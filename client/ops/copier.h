// SPDX-License-Identifier: Apache-2.0
// Copier: copy_file_range. Whole chunks, and the end of a file, are shared by a Clone at the
// leader; all other bytes pass through this client.
//
// A Clone holds no lease here. The leader takes the leases of both files, ours too, in its usual
// order: so two clones in opposite directions cannot wait for each other, and no right to write
// and no old layout outlives it (I17).
// single-thread: the loop.
#pragma once

#include "client/names/known_names.h"
#include "client/ops/view_files.h"
#include "client/ops/writer.h"

namespace lumeofs::client {

struct CopyJob {
    HandlePtr from;
    uint64_t from_offset = 0;
    HandlePtr to;
    uint64_t to_offset = 0;
    uint64_t length = 0;  // still to be copied
    uint64_t copied = 0;
    bool only_shares = false;  // it ends at the first byte that would pass through
};

class Copier {
public:
    Copier(KnownNames& names,
           Inodes& inodes,
           Flusher& flusher,
           Reader& reader,
           ViewFiles& view_files,
           Writer& writer,
           Quotas& quotas,
           const LostLocks& lost_locks,
           uint64_t clone_min)
        : names_(names),
          inodes_(inodes),
          flusher_(flusher),
          reader_(reader),
          view_files_(view_files),
          writer_(writer),
          quotas_(quotas),
          lost_locks_(lost_locks),
          clone_min_(clone_min) {}

    // Answers the number of bytes; an error only if there are none.
    void copy(const Caller& caller, const CopyJob& job, const Done<uint64_t>& done);
    // Replaces all contents of the target, resuming at `from_offset`.
    void replace(const Caller& caller, const CopyJob& job, const StatusDone& done);
    uint64_t bytes_shared() const { return bytes_shared_; }

private:
    bool may_share(const CopyJob& job) const;
    void share(const Caller& caller, const CopyJob& job, const Done<uint64_t>& step_done);
    void pass_through(const Caller& caller, const CopyJob& job, const Done<uint64_t>& step_done);

    KnownNames& names_;
    Inodes& inodes_;
    Flusher& flusher_;
    Reader& reader_;
    ViewFiles& view_files_;
    Writer& writer_;
    Quotas& quotas_;
    const LostLocks& lost_locks_;
    const uint64_t clone_min_;
    uint64_t bytes_shared_ = 0;
};

}  // namespace lumeofs::client
