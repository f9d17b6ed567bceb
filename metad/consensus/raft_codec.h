// SPDX-License-Identifier: Apache-2.0
// Raft messages <-> frames (schema/raft.fbs). Several messages travel in one frame; the bytes of
// entries travel as raw payload. Bytes from the network are checked with our own limits before they
// become a raft::Message: bytes that do not fit give Errc::corrupt. Pure functions; thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "metad/consensus/witness.h"
#include "metad/raft/types.h"

namespace lumeofs::consensus {

// A metad's digest when it applied the entry `index`; 0 = it has not compared since its start.
struct Finding {
    LogIndex index;
    uint64_t digest = 0;
    bool operator==(const Finding&) const = default;
};

using Addresses = std::map<NodeId, std::string>;

struct Sender {
    Uuid cluster;
    NodeId node;
    Uuid disk;
    std::string address;  // in batches only, as what follows
    uint64_t peers = 0;   // has no log: checksum of the list of peers in its configuration
    bool disk_full = false;
    LogIndex wants_state = {};   // not 0: it has a log, but no state that the log goes on from
    bool in_vain = false;        // it waits for answers of the receiver, who may be unable to send
    Witness start = {};          // its disk, when its present life began (witness.h)
    Witness seen = {};           // what it remembers of the receiver's
    LogIndex stable = {};        // up to where its log is on its disk
    Term stable_term = {};       // of that entry; only of one that is no member
    bool member = false;         // its log names its disk: it may have voted under that name
    Finding found = {};          // what it found when the states were compared last (comparison.h)
    Finding right = {};          // what a majority found then, if it knows
    Witnesses others = {};       // in introductions: what it remembers of the members' disks
    bool detached = false;       // in a volume: it knows no leader of group 0
    Addresses moved = {};        // in introductions: see PeerLinks::moved()
    bool cannot_accept = false;  // see RaftDriver::note_cannot_accept()
};

struct EncodedFrame {
    Bytes body;
    Buffer payload;
};

struct DecodedBatch {
    Sender sender;
    NodeId to;
    std::vector<raft::Message> messages;
};

struct SnapshotPieceHead {
    Sender sender;
    NodeId to;
    Uuid to_disk;
    Term term;
    uint64_t stream = 0;
    raft::SnapshotDescriptor snapshot;
    uint64_t size = 0;
    uint64_t offset = 0;
    uint64_t checksum = 0;
    uint64_t chain = 0;
};

struct SnapshotPieceAnswer {
    uint64_t next_offset = 0;
    bool done = false;
};

inline constexpr size_t kMaxMessagesPerFrame = 256;

// The bytes of entries in a message; a frame holds at most kMaxPayloadBytes of them.
uint64_t payload_bytes(const raft::Message& message);

// Requires: at most kMaxMessagesPerFrame messages, all to the same disk.
EncodedFrame encode_batch(const Sender& sender,
                          NodeId to,
                          const std::vector<raft::Message>& messages);
Result<DecodedBatch> decode_batch(View body, View payload);

Bytes encode_piece(const SnapshotPieceHead& head);
// Checks the form, and the payload against its checksum.
Result<SnapshotPieceHead> decode_piece(View body, View payload);

Bytes encode_piece_answer(const SnapshotPieceAnswer& answer);
Result<SnapshotPieceAnswer> decode_piece_answer(View body);

}  // namespace lumeofs::consensus
