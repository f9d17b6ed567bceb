// SPDX-License-Identifier: Apache-2.0
// SnapshotStore: receives a snapshot in pieces and puts it in place.
//
// Receiving: room for all of it is taken first, or it is refused: a full disk is no failed one.
// Then pieces go to `snapshot/incoming` in order; each is checked against its own sum and the chain
// over all before it; a gap or a repeat is answered with the offset that is wanted, so a stream
// resumes after a lost connection. When the last byte is there the file is synced, read back and
// checked against the chain, renamed to `snapshot/<id>.snapshot`, and the directory is synced.
// Installing, in the driver, in this order:
//   1. `install` names the file and the descriptor (atomic, durable). From here on it is decided.
//   2. the state machine takes the file   3. the log is reset to the descriptor
//   4. `install` is removed
// `install`: magic "LFSINST\n", u64 XXH3-64 of what follows, u64 id, a floor body (log_format.h).
// A start that finds it does 2-4 again: 2 is skipped if the file is gone (the state machine
// has it already). So neither can a new state stand beside an old log nor the reverse. Files of
// streams that ended half-way are removed at the next start; nothing else ever is.
//
// SnapshotReceiver: answers the leader that sends it, piece after piece, until all of it has
// arrived, was checked and is in place or of no use. The last piece is answered only then, also if
// an impatient sender repeats it. One snapshot at a time; another one waits.
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/lifetime.h"
#include "common/env/file_system.h"
#include "common/env/loop.h"
#include "common/rpc/peer.h"
#include "metad/consensus/raft_codec.h"

namespace lumeofs::consensus {

struct PendingInstall {
    raft::SnapshotDescriptor snapshot;
    std::string path;
};

class SnapshotStore {
public:
    // `dir` exists; `install_path` is the file of step 1.
    SnapshotStore(Loop& loop, FileSystem& fs, std::string dir, std::string install_path);
    ~SnapshotStore();

    // The install that was interrupted, if any; removes files that were not received to their end.
    Result<std::optional<PendingInstall>> open();

    struct Outcome {
        uint64_t next_offset = 0;
        bool complete = false;  // all bytes are here: call finish()
    };
    // nospc: there is no room for it, and nothing has changed. Another error is one of this disk;
    // the bytes were checked by decode_piece.
    Result<Outcome> put(const SnapshotPieceHead& head, View bytes);

    // Verifies what was received, a few MiB per task so that heartbeats go on. The descriptor's id
    // names the file. corrupt: it is not what was sent and was thrown away.
    void finish(std::function<void(Result<raft::SnapshotDescriptor>)> done);

    std::string path_of(uint64_t id) const;
    Status remove(uint64_t id);
    Status begin_install(const raft::SnapshotDescriptor& snapshot);
    Status end_install();

private:
    struct Incoming;
    void verify_some();
    Result<raft::SnapshotDescriptor> publish();

    Loop& loop_;
    FileSystem& fs_;
    std::string dir_;
    std::string install_path_;
    std::shared_ptr<Incoming> incoming_;
    uint64_t last_id_ = 0;
};

class SnapshotReceiver {
public:
    struct Events {
        // All of it is here and is what was sent. Its sender waits for end().
        std::function<void(const SnapshotPieceHead&, const raft::SnapshotDescriptor&)> arrived;
        // A file that is kept for people only may go: the leader has a state.
        std::function<void()> no_room;
        std::function<void(const Status&)> failed;  // of this disk
    };

    SnapshotReceiver(SnapshotStore& store, Events events)
        : store_(store), events_(std::move(events)) {}

    // Requires: of the present leader, as far as this metad knows.
    void take(const SnapshotPieceHead& head, View bytes, const Responder& responder);
    // The snapshot that arrived is in place, or of no use.
    void end();
    void give_up(const Status& why);

private:
    void checked(const SnapshotPieceHead& head, const Result<raft::SnapshotDescriptor>& snapshot);

    SnapshotStore& store_;
    Events events_;
    std::optional<SnapshotPieceHead> arrived_, ended_;  // all bytes are here; the last one that was
    std::vector<Responder> waiters_;                    // of arrived_
    Lifetime lifetime_;
};

}  // namespace lumeofs::consensus
