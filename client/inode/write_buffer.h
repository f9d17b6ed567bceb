// SPDX-License-Identifier: Apache-2.0
// WriteBuffer: the bytes of one file that were written here and are not yet on the chunkds.
//
// Two layers of extents. *Waiting* ones do not overlap; a new write cuts what it covers. take()
// makes a piece of waiting extents and moves it to the *in-flight* layer until finish(). A waiting
// extent that overlaps a piece in flight stays until that one was answered: two overlapping writes
// of a client are never under way at once [10 old write after a new one]. A reader sees waiting
// over in-flight over the chunkds' bytes.
//
// Large buffers are kept and sent as they came, if they end aligned or offer room to be filled up.
// Other sequential writes are appended to a block that ends at a multiple of kPieceBytes, so that a
// stream goes out in aligned pieces with one copy. Bytes that were handed out (pieces, overlays)
// are never changed afterwards. Pure; guarded by its owner.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/limits.h"

namespace lumeofs::client {

class WriteBuffer {
public:
    static constexpr uint64_t kPieceBytes = uint64_t{1} << 20;
    // Large ones in flight. The rest of a stream goes to the next chunk, and so to other disks.
    static constexpr ptrdiff_t kPiecesPerChunk = 16;

    struct Piece {
        uint64_t offset = 0;  // in the file
        Buffer data;
        uint64_t end() const { return offset + data.size(); }
    };

    // Takes the bytes in, or counts a change without any. `data` must not be changed afterwards.
    void write(uint64_t offset, const Buffer& data);
    // Forgets all that waits (pieces in flight must still be finished).
    void skip_to(uint64_t last_write) { last_write_ = std::max(last_write_, last_write); }
    void discard_all();
    // Makes all pieces in flight wait again, on top of `older`. Every flush waits for them.
    void requeue(std::vector<Piece> older);

    // The next piece to send; it is in flight from now on. take_full: only pieces that would not
    // grow any more; take_any: whatever has bytes written up to the number `target` (see
    // last_write()).
    std::optional<Piece> take_full();
    std::optional<Piece> take_any(uint64_t target);
    // Both require waiting bytes and no piece in flight. `base` must cover the span if it has gaps.
    std::pair<uint64_t, uint64_t> waiting_span() const;  // [from, to)
    Piece take_joined(const Piece& base);
    // The piece that starts there was answered (well or badly: its bytes are no longer ours).
    void finish(uint64_t offset);

    // The pieces that lie over the chunkds' bytes in [offset, offset+length):
    // ascending, not overlapping.
    std::vector<Piece> overlay(uint64_t offset, uint64_t length) const;

    bool empty() const { return waiting_.empty() && in_flight_.empty(); }
    size_t pieces_in_flight() const { return in_flight_.size(); }
    // For a piece that is not full. Many small ones share a sync on each chunkd.
    bool has_room_for_short() const;
    // Nothing written up to the number `target` is left.
    bool clean_up_to(uint64_t target) const;
    uint64_t last_clean() const;                         // the highest such number
    uint64_t last_write() const { return last_write_; }  // number of the newest write, from 1
    uint64_t bytes() const { return bytes_; }
    uint64_t memory() const { return std::max(bytes_, waiting_.size() * Buffer::kAlignment); }

private:
    struct Extent {
        Buffer block;  // capacity
        uint64_t used = 0;
        uint64_t number = 0;  // of the oldest write in it, or that it has replaced
    };
    using Extents = std::map<uint64_t, Extent>;

    uint64_t discard(uint64_t offset, uint64_t length);  // of what waits; the oldest number there
    bool in_flight_overlaps(uint64_t offset, uint64_t length) const;
    bool is_saturated(uint64_t offset) const;                         // its chunk
    bool keep(uint64_t offset, const Buffer& data, uint64_t number);  // false: it must be copied
    void copy_in(uint64_t offset, const Buffer& data, uint64_t number);
    Extents::iterator ending_at(uint64_t offset);
    bool append(uint64_t offset, const Buffer& data, uint64_t number);
    Piece take_from(Extents::iterator first);
    static bool is_full(Extents::const_iterator at);
    void put(uint64_t offset, Extent extent);
    Extents::iterator remove(Extents::iterator waiting);
    static Extent part(const Extent& extent, uint64_t skip, uint64_t length);

    Extents waiting_;
    Extents in_flight_;
    std::set<uint64_t> full_;  // offsets of waiting extents that were full when last looked at
    std::multiset<uint64_t> numbers_;  // of the waiting extents: no answer searches them all
    uint64_t taken_to_ = 0;            // take_any() goes on from there
    uint64_t last_write_ = 0;
    uint64_t bytes_ = 0;
};

}  // namespace lumeofs::client
