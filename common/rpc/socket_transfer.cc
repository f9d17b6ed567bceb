// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/socket_transfer.h"

#include <algorithm>

namespace lumeofs {
namespace {

constexpr uint64_t kBytesPerTurn = uint64_t{2} << 20;

bool is_bulk(const Frame& frame) { return frame.payload.size() >= Buffer::kBulkBytes; }

void precompute_checksums(Reception* reception) {
    for (Frame& frame : reception->frames) {
        if (is_bulk(frame)) frame.payload.precompute_checksums();
    }
}

}  // namespace

bool Reception::has_bulk_payload() const { return std::ranges::any_of(frames, is_bulk); }

bool receive_once(NngDescriptor& socket, Speaker& speaker, size_t most, Reception* into) {
    MutableView places[2];
    const size_t count = speaker.places(places);
    size_t room = 0;
    for (MutableView& place : places) {
        place = place.first(std::min(place.size(), most - room));
        room += place.size();
    }
    const ssize_t got = socket.receive(places, count);
    if (got <= 0) {
        into->end = got;
        return false;
    }
    into->is_short = static_cast<size_t>(got) < room;
    into->bytes += static_cast<uint64_t>(got);
    into->status = speaker.filled(static_cast<size_t>(got), &into->frames);
    return into->status.is_ok();
}

void receive_bulk(NngDescriptor& socket, Speaker& speaker, Reception* into) {
    while (into->frames.empty() && into->bytes < kBytesPerTurn) {
        if (!receive_once(socket, speaker, SIZE_MAX, into)) break;
    }
    precompute_checksums(into);
}

bool receive_all(NngDescriptor& socket, Speaker& speaker, size_t most, Reception* into) {
    while (into->bytes < most && receive_once(socket, speaker, SIZE_MAX, into)) {
    }
    precompute_checksums(into);
    return into->bytes < most;
}

Transmission send_bulk(NngDescriptor& socket, Speaker& speaker) {
    Transmission done;
    View pieces[FrameWriter::kMaxPieces];
    while (!done.is_blocked && done.bytes < kBytesPerTurn) {
        const size_t count = speaker.gather(pieces);
        if (count == 0) break;
        const size_t taken = socket.send(pieces, count);
        speaker.sent(taken);
        done.bytes += taken;
        done.is_blocked = taken == 0;
    }
    return done;
}

}  // namespace lumeofs
