// SPDX-License-Identifier: Apache-2.0
// PURE: what a chunkd does with a request on a chunk, decided from plain facts.
//
// plan_write: a client's write. plan_read: a client's read. plan_replica: a message of another
// chunkd that acts as the chunk's primary. Each gives exactly one step; client_requests and
// following carry it out. The order of the checks is part of the meaning: fences come before
// epochs (a fenced session must not even make us ask), epochs before roles, roles before the table
// of taken writes (only the primary decides about repeats). No state, no clock, no I/O.
// thread-safe.
#pragma once

#include <cstdint>

#include "chunkd/replication/base/configuration.h"
#include "common/base/assert.h"
#include "common/base/status.h"

namespace lumeofs::replication {

// Writes up to this size are forwarded to the primary by other members, larger ones redirected.
inline constexpr uint64_t kForwardMax = 64 * 1024;

enum class WriteStep : uint8_t {
    refuse = 1,    // with `errc`; send_config: our newer configuration goes with it
    ask,           // the client names a newer configuration: only metad teaches one (ask_metad)
    forward,       // to the primary, and pass its answer on
    redirect,      // the client sends it to the primary itself
    wait,          // until this primary has settled what its predecessor left in doubt, has
                   // enough members, and has copied the chunk's origin
    join,          // a repeat of a write under way: answer both together
    done_already,  // a repeat of a write that was taken and is not under way: answer ok
    find_room,     // a member has no room for it: metad is asked who has (room.h)
    accept,        // name it, write it, send it
};
enum class ReadStep : uint8_t {
    refuse = 1,
    ask,
    redirect,
    wait,
    settle,       // wait, and look again at each tick
    serve,        // answer from here
    from_origin,  // the chunk has no bytes of its own yet (cloning.h)
};
enum class ReplicaStep : uint8_t {
    refuse = 1,
    adopt,  // the message names a newer configuration: adopt it, then plan again
    accept,
};

struct Refusal {
    Errc errc;
    bool send_config = false;
};

template <typename Step>
struct Plan {
    Plan(Step what) : step(what) { LFS_ASSERT(what != Step::refuse); }  // NOLINT: a step is a plan
    Plan(Refusal why) : errc(why.errc), send_config(why.send_config) {  // NOLINT: so is a refusal
        LFS_ASSERT(errc != Errc::ok);
    }
    Step step = Step::refuse;
    Errc errc = Errc::ok;
    bool send_config = false;
};

enum class Role : uint8_t { outside = 1, joiner, member, recovering, serving };

// This node's knowledge about the chunk and about itself.
struct OwnFacts {
    NodeId self;
    const Configuration* config = nullptr;  // ours; epoch 0 = none
    Role role = Role::outside;
    bool lease_valid = false;  // node lease, by our clock
    bool session_fenced = false;
    bool few_members = false;  // the configuration has fewer than min_write_replicas
    bool given_up = false;     // nobody has had all that was written, for long enough
};

struct RangeFacts {
    uint64_t offset = 0;
    uint64_t length = 0;
};

struct WriteFacts {
    const Configuration* grant = nullptr;
    RangeFacts range;
    uint64_t write_limit = 0;
    bool grant_is_of_session = true;
    bool data = true;  // payload and checksums must be there
    uint64_t payload_bytes = 0;
    uint64_t checksum_count = 0;
    bool forwarded = false;  // by another member: not forwarded once more
    // The chunk's table of this session's writes [10].
    uint64_t write_no = 0;
    uint64_t lowest_outstanding = 0;
    uint64_t known_lowest = 0;
    bool known_taken = false;
    bool under_way = false;
    // Bytes that have no place on the disks yet; room of the fullest member that we heard of
    // lately, or our own [20].
    uint64_t new_bytes = 0;
    uint64_t free_bytes = UINT64_MAX;
    bool full_up = false;  // too many writes wait here
};
Plan<WriteStep> plan_write(const OwnFacts& own, const WriteFacts& write);

struct ReadFacts {
    const Configuration* grant = nullptr;
    RangeFacts range;
    bool has_chunk = false;
    bool shrunk_since_grant = false;  // the chunk was cut after the grant's epoch
    bool undecided = false;           // a write to the range may or may not be committed
    // Our copy is as new as what we and the asker know of (confirmation.h)
    bool confirmed = true;
    bool settled = false;     // the asker wants what can never change: it reads a snapshot
    bool is_overdue = false;  // our recovery lacks a member, and has decided without it
};
Plan<ReadStep> plan_read(const OwnFacts& own, const ReadFacts& read);

// Named (epoch, incarnation): the primaryship that a message acts for.
struct PrimaryshipName {
    Epoch epoch;
    Incarnation incarnation;
    constexpr auto operator<=>(const PrimaryshipName&) const = default;
};
struct ReplicaFacts {
    const Configuration* config = nullptr;  // of the message
    NodeId sender;
    PrimaryshipName sender_is;
    PrimaryshipName promised;  // the newest that we have followed
    bool to_joiner = false;
};
Plan<ReplicaStep> plan_replica(const OwnFacts& own, const ReplicaFacts& message);

}  // namespace lumeofs::replication
