// SPDX-License-Identifier: Apache-2.0
// OtherCopy: what a chunk's primary knows of one other copy, a member's or the joiner's: what it
// has, what is on its way to it, and what is wrong with it. It changes by the functions here.
// Plain value without a clock; writes are numbered as in Window.
#pragma once

#include "chunkd/replication/base/context.h"

namespace lumeofs::replication {

// No link at all: reported after this long. A restart is often shorter, and nothing is lost by the
// wait: metad answers a removal when the removed node's lease is over, 3 to 4 s after its death.
inline constexpr Nanos kDownPatience = 2500 * kMillisecond;
// After a timeout, a member that would report progress gets one more try of this length.
inline constexpr Nanos kSilentPatience = 1500 * kMillisecond;

struct OtherCopy {
    enum class Trouble : uint8_t { none, down, late, definite };

    NodeId node;

    bool gathered = false;  // it has told `facts`, in this primaryship
    bool asking = false;
    wire::GatheredChunkT facts;
    WriteName acked;           // the last write that it is known to have, durably
    uint64_t acked_count = 0;  // it has all writes below
    WriteName told;            // newest commit point that it was sent
    bool unsure = false;       // it went after a write: measured when it is back

    bool lacks_origin = false;  // it needs the bytes of a clone

    uint64_t next = 0;  // write to send next
    WriteName last_sent;
    uint32_t attempt = 0;  // rises when sending starts over: answers to earlier ones are late
    uint32_t in_flight = 0;

    Trouble trouble = Trouble::none;
    Errc last_error = Errc::ok;
    Nanos failing_since = 0;
    Nanos retry_at = 0;
    Nanos reported_at = 0;
    uint32_t corrupt_replies = 0;
    uint64_t free_bytes = UINT64_MAX;
    Nanos free_at = 0;

    bool gone_for(Nanos patience, Nanos now) const {
        return failing_since != 0 && now - failing_since >= patience;
    }
    bool is_whole() const { return facts.has && facts.complete; }
    // All that was committed, and that is something.
    bool has_data(const WriteName& reached) const {
        return is_whole() && acked >= reached && (acked.sequence != 0 || facts.length != 0);
    }

    // Its answer to the question that each primaryship begins with.
    void heard(wire::GatheredChunkT told_facts);
    // It has this write and all before it.
    void acknowledged(uint64_t number, const WriteName& name);
    void send_from(uint64_t number, const WriteName& previous);
    void failed(Errc why, Nanos now);
};

}  // namespace lumeofs::replication
