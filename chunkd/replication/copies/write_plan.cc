// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/write_plan.h"

#include <algorithm>

#include "common/base/limits.h"
#include "common/base/planted_bug.h"
#include "common/wire/chunk_state.h"
#include "common/wire/pieces.h"

namespace lumeofs::replication {

namespace {

Refusal refuse(Errc errc, bool send_config = false) { return {errc, send_config}; }

bool range_fits(const RangeFacts& range, uint64_t length_max) {
    return range.length > 0 && range.length <= length_max && range.offset < kChunkSize &&
           range.length <= kChunkSize - range.offset;
}

// A refusal for an old epoch carries our configuration only if nothing was cut since: whoever holds
// a size or a limit from before a cut must ask metad [6, 8].
Refusal refuse_old(const OwnFacts& own, const Configuration& grant) {
    return refuse(Errc::stale_epoch, !shrunk_since(*own.config, grant.epoch));
}

}  // namespace

Plan<WriteStep> plan_write(const OwnFacts& own, const WriteFacts& write) {
    if (!range_fits(write.range, write.data ? kMaxIoBytes : kChunkSize)) return refuse(Errc::inval);
    if (write.data &&
        (write.payload_bytes != write.range.length ||
         write.checksum_count != piece_count(write.range.offset, write.range.length))) {
        return refuse(Errc::corrupt);
    }
    if (!write.grant_is_of_session || write.write_no == 0 ||
        write.lowest_outstanding > write.write_no) {
        return refuse(Errc::inval);
    }
    if (own.session_fenced) return refuse(Errc::fenced);
    if (write.grant->epoch > own.config->epoch) return WriteStep::ask;
    if (write.grant->epoch < own.config->epoch) return refuse_old(own, *write.grant);
    if (!own.config->is_member(own.self)) return refuse(Errc::not_member, true);
    if (!rules_of(own.config->state).takes_writes) return refuse(Errc::stale_epoch);
    if (!own.lease_valid) return refuse(Errc::unavailable);
    if (write.range.offset + write.range.length > write.write_limit) return refuse(Errc::inval);
    if (own.role == Role::member) {
        if (write.forwarded) return refuse(Errc::stale_epoch, true);
        const bool small = write.data ? write.range.length <= kForwardMax : true;
        return small ? WriteStep::forward : WriteStep::redirect;
    }
    if (own.given_up) return refuse(Errc::nodata);
    // Too few copies, or not settled yet: nothing is done, nor is a repeat said to be.
    const bool waits = own.role == Role::recovering ||
                       (own.role == Role::serving && (own.few_members || own.config->origin));
    if (waits) {
        if (write.full_up) return refuse(Errc::busy);
        return WriteStep::wait;
    }
    if (own.role != Role::serving) return refuse(Errc::not_member, true);
    // In this order: what is under way has been taken, too, and has no answer yet.
    if (write.under_way) return WriteStep::join;
    if (write.known_taken) return WriteStep::done_already;
    if (write.write_no < write.known_lowest) return refuse(Errc::superseded);
    if (write.full_up) return refuse(Errc::busy);
    if (write.free_bytes < write.new_bytes) {
        if (planted_bug("client.first_nospc_counts")) return refuse(Errc::nospc);
        return WriteStep::find_room;
    }
    return WriteStep::accept;
}

Plan<ReadStep> plan_read(const OwnFacts& own, const ReadFacts& read) {
    if (!range_fits(read.range, kChunkSize)) return refuse(Errc::inval);
    if (own.session_fenced) return refuse(Errc::fenced);
    if (read.grant->epoch > own.config->epoch) return ReadStep::ask;
    // An older epoch is served if only the membership changed since and we are still in it [38].
    if (read.grant->epoch < own.config->epoch && read.shrunk_since_grant) {
        return refuse(Errc::stale_epoch);
    }
    if (!own.config->is_member(own.self)) return refuse(Errc::not_member, true);
    if (!own.lease_valid) return refuse(Errc::unavailable);
    if (own.config->origin && !planted_bug("chunkd.half_clone_is_read")) {
        if (own.role == Role::member) return ReadStep::redirect;
        if (own.role == Role::serving || own.role == Role::recovering) return ReadStep::from_origin;
    }
    // A fenced session's write may be under way still, and only the primary knows
    // [100 a dead writer changes a snapshot].
    if (read.settled) {
        if (own.role == Role::member) return ReadStep::redirect;
        if (own.role == Role::serving && read.undecided) return ReadStep::settle;
        // The recovery of a lost chunk never decides.
        if (own.role == Role::recovering && !read.is_overdue && !own.given_up)
            return ReadStep::settle;
    }
    switch (own.role) {
        case Role::outside:
        case Role::joiner: return refuse(Errc::not_member, true);
        case Role::serving: return ReadStep::serve;
        case Role::recovering:
            if (own.given_up) return refuse(Errc::nodata);
            // Bytes that nobody can doubt are served; the rest waits for the settlement.
            if (!read.has_chunk || read.undecided || !read.confirmed) {
                return ReadStep::wait;
            }
            return ReadStep::serve;
        case Role::member: break;
    }
    // A member cannot know whether an undecided write was answered already: only the primary can,
    // and it answers with the bytes from before until it was [41 readers wait for a write]. Nor can
    // it tell a chunk that was never written from one that it lost.
    if (!read.has_chunk) return ReadStep::redirect;
    if (read.undecided) {
        return ReadStep::redirect;
    }
    return read.confirmed ? ReadStep::serve : ReadStep::wait;
}

Plan<ReplicaStep> plan_replica(const OwnFacts& own, const ReplicaFacts& message) {
    const Configuration& config = *message.config;
    if (config.epoch < own.config->epoch) return refuse(Errc::stale_epoch, true);
    if (config.primary() != message.sender || message.sender == own.self) {
        return refuse(Errc::protocol);
    }
    if (config.epoch > own.config->epoch) return ReplicaStep::adopt;
    if (message.to_joiner) {
        if (config.joiner != own.self) return refuse(Errc::not_member, true);
    } else if (!own.config->is_member(own.self)) {
        return refuse(Errc::not_member, true);
    }
    if (message.sender_is < message.promised) return refuse(Errc::stale_epoch, true);
    return ReplicaStep::accept;
}

}  // namespace lumeofs::replication
