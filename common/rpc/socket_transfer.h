// SPDX-License-Identifier: Apache-2.0
// Moves bytes between a socket and a Speaker without waiting. This includes encryption, so it is
// most of the work on bulk data. For the loop or a worker, whichever owns that direction.
#pragma once

#include <vector>

#include "common/rpc/nng_descriptor.h"
#include "common/rpc/speaker.h"

namespace lumeofs {

struct Reception {
    uint64_t bytes = 0;
    std::vector<Frame> frames;
    Status status;          // of the speaker; the frames before an error are good
    ssize_t end = 0;        // NngDescriptor::kEnded or kBroken
    bool is_short = false;  // the last read emptied the socket, but its end may be pending

    bool has_bulk_payload() const;
};

// One system call for at most `most` bytes. False: it has found none, or the stream is over.
bool receive_once(NngDescriptor& socket, Speaker& speaker, size_t most, Reception* into);
// Until a frame is complete or the socket is empty. Precomputes the checksums of large payloads.
void receive_bulk(NngDescriptor& socket, Speaker& speaker, Reception* into);
// The same, but goes on after a frame, until it has `most` bytes. False: more may be there.
bool receive_all(NngDescriptor& socket, Speaker& speaker, size_t most, Reception* into);

struct Transmission {
    uint64_t bytes = 0;
    bool is_blocked = false;  // the socket is full or broken
};

// A few megabytes at most, so that every connection gets its turn.
Transmission send_bulk(NngDescriptor& socket, Speaker& speaker);

}  // namespace lumeofs
