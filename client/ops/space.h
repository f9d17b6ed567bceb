// SPDX-License-Identifier: Apache-2.0
// Space: fallocate reserves it, and gives it back.
//
//   I14  A write into a reserved range needs no room at any chunkd.
//
// It goes in *steps* of one chunk, or of one run of chunks that go as a whole. A step has the file
// to itself, with nothing dirty, and ends with a commit. Others have their turn between the steps.
// Space that is reserved before the room ends stays so, as on ext4. A small reservation for a new
// file takes no step: it is buffered like a write (Writer::reserve_in_memory).
//
// At the chunkds a reservation is a write of zeros that takes space. It sets its blocks outright,
// and is settled and copied as any write is [60 reserved on some members]. So the holes of a range
// are asked for first, unless its chunk is still empty. single-thread: the loop.
#pragma once

#include "client/coherence/flusher.h"
#include "client/coherence/leases.h"
#include "client/coherence/lost_locks.h"
#include "client/coherence/pages.h"
#include "client/coherence/quotas.h"
#include "client/names/known_names.h"
#include "client/ops/attributes.h"
#include "client/ops/reader.h"
#include "client/ops/writer.h"
#include "client/rpc/chunk_client.h"

namespace lumeofs::client {

class Space {
public:
    Space(KnownNames& names,
          ChunkClient& chunks,
          Leases& leases,
          Flusher& flusher,
          Pages& pages,
          Attributes& attributes,
          Reader& reader,
          Writer& writer,
          Quotas& quotas,
          const LostLocks& lost_locks,
          const Losses& losses)
        : names_(names),
          chunks_(chunks),
          leases_(leases),
          flusher_(flusher),
          pages_(pages),
          attributes_(attributes),
          reader_(reader),
          writer_(writer),
          quotas_(quotas),
          lost_locks_(lost_locks),
          losses_(losses) {}

    void fallocate(const Caller& caller,
                   const HandlePtr& file,
                   uint32_t mode,
                   DataRange range,
                   StatusDone done);

private:
    struct Job;
    using JobPtr = std::shared_ptr<Job>;

    void check_room(const JobPtr& job);
    void begin_step(const JobPtr& job);
    void end_step(const JobPtr& job, const Status& status);
    template <typename Next>
    auto then(const JobPtr& job, Next next);
    void punch(const JobPtr& job);
    void punch_whole(const JobPtr& job);
    void check_quota(const JobPtr& job, Quotas::Asked asked);
    void reserve(const JobPtr& job);
    void reserve_inline(const JobPtr& job);
    void make_writable(const JobPtr& job, bool tail, const Task& next);
    void zero_ranges(const JobPtr& job, const ChunkPtr& chunk);

    KnownNames& names_;
    ChunkClient& chunks_;
    Leases& leases_;
    Flusher& flusher_;
    Pages& pages_;
    Attributes& attributes_;
    Reader& reader_;
    Writer& writer_;
    Quotas& quotas_;
    const LostLocks& lost_locks_;
    const Losses& losses_;
};

}  // namespace lumeofs::client
