// SPDX-License-Identifier: Apache-2.0
// The bytes of a backup of the metadata. This comment IS the format; numbers are little-endian.
//
// A file is a head, pieces, and a tail. A *full* backup has the database file in its pieces. A
// *log* has the commands of the entries (from.index, at.index], each as u32 length and bytes; an
// entry without a command has length 0, and no command lies in two pieces. Neither holds a secret.
//
// Head                                       Position
//    0  8  magic "LFSBACK\n"                    0  8  index of the last entry
//    8  4  kRevision                            8  8  reign that has proposed the last command
//   12  4  Kind                                16  8  index of that command
//   16 16  id of the cluster (high, low)       24  8  its time
//   32  4  generation
//   36  4  revision of the database          Piece
//   40  8  node_id of the metad                 0  4  bytes unpacked, 1 to kPieceBytesMax
//   48  8  its term                             4  4  n: bytes packed
//   56  8  when it was taken                    8  n  one frame of zstd
//   64 32  Position `at`                      8+n  8  XXH3-64 of bytes 0..8+n, seeded with the
//   96 32  Position `from`; zeros if full             checksum before it
//  128  8  inodes
//  136  8  XXH3-64 of bytes 0..135           Tail: a piece with 0 and n = 0. Nothing follows it.
//
// Each byte lies under a checksum, and each checksum under the next. So a file that is cut, flipped
// or spliced anywhere is refused. A crash leaves a file without its name (folder.h). Pure.
#pragma once

#include <functional>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs::backup {

inline constexpr uint32_t kRevision = 1;
inline constexpr size_t kHeadBytes = 144;
inline constexpr size_t kPieceBytes = 1u << 20;  // as a rule
inline constexpr size_t kPieceBytesMax = 4u << 20;

// The numbers are stored: never change or reuse one.
enum class Kind : uint32_t { full = 1, log = 2 };

// A place in one history. Two states with the same reign and last command have had the same
// commands, also where an older state was restored and has gone another way [18].
struct Position {
    uint64_t index = 0, reign = 0, last_command = 0;
    Nanos time = 0;
    bool operator==(const Position&) const = default;
};

struct Head {
    Kind kind = Kind::full;
    uint64_t cluster_high = 0, cluster_low = 0;
    uint32_t generation = 0, database_revision = 0;
    NodeId node = {};
    Term term = {};
    Nanos taken_at = 0;
    Position at = {}, from = {};
    uint64_t inodes = 0;

    bool operator==(const Head&) const = default;
    std::string cluster() const;  // as `lumeofs status` names it
};

// The file is head(), piece() for each one, and tail(), in this order.
class Encoder {
public:
    Bytes head(const Head& head);
    Bytes piece(View bytes);  // 1 to kPieceBytesMax
    Bytes tail();

private:
    Bytes sealed(Bytes bytes);

    uint64_t chain_ = 0;
};

// Errors: corrupt; config for a revision of a later release; those of `read`.
class Decoder {
public:
    using Read = std::function<Result<size_t>(uint64_t offset, MutableView into)>;  // as File does

    explicit Decoder(Read read) : read_(std::move(read)) {}
    Result<Head> head();
    // Empty at the tail: only then is the file known to be whole.
    Result<Bytes> piece();
    uint64_t offset() const { return offset_; }

private:
    Status append(size_t count, Bytes* to);
    Status check_sum(View bytes);

    Read read_;
    uint64_t offset_ = 0, chain_ = 0;
};

void append_command(View command, Bytes* piece);
Result<std::vector<View>> commands_in(View piece);

}  // namespace lumeofs::backup
