// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/other_copy.h"

namespace lumeofs::replication {
namespace {

constexpr Nanos kBusyRetry = 50 * kMillisecond;
constexpr Nanos kDownRetry = 100 * kMillisecond;
constexpr Nanos kDefiniteRetry = 500 * kMillisecond;

}  // namespace

void OtherCopy::heard(wire::GatheredChunkT told_facts) {
    gathered = true;
    trouble = Trouble::none;
    failing_since = 0;
    facts = std::move(told_facts);
    acked = last_sent = from_wire(facts.applied.get());
}

void OtherCopy::acknowledged(uint64_t number, const WriteName& name) {
    trouble = Trouble::none;
    failing_since = 0;
    corrupt_replies = 0;
    if (number < acked_count) return;
    acked_count = number + 1;
    acked = name;
    if (next >= acked_count) return;
    next = acked_count;
    last_sent = name;
}

void OtherCopy::send_from(uint64_t number, const WriteName& previous) {
    ++attempt;
    in_flight = 0;
    next = number;
    last_sent = previous;
}

void OtherCopy::failed(Errc why, Nanos now) {
    send_from(acked_count, acked);
    last_error = why;
    if (failing_since == 0) failing_since = now;
    Trouble found = Trouble::late;
    Nanos delay = kBusyRetry;
    if (why == Errc::disconnected || why == Errc::shutting_down) {
        found = Trouble::down;
        delay = kDownRetry;
    } else if (why == Errc::io || why == Errc::poisoned || why == Errc::nospc ||
               why == Errc::not_found || why == Errc::not_member ||
               // Our own store has verified these bytes, and so has each earlier try: it is not
               // the wire.
               (why == Errc::corrupt && ++corrupt_replies > 3)) {
        found = Trouble::definite;
        delay = kDefiniteRetry;
    }
    // "Late" after "down" stays down: a link that comes and goes is no sign of life.
    if (trouble == Trouble::none || found != Trouble::late) trouble = found;
    retry_at = now + delay;
}

}  // namespace lumeofs::replication
