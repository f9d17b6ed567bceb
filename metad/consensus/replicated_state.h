// SPDX-License-Identifier: Apache-2.0
// Consensus needs this of the state machine that it replicates, and nothing more.
//
// Consensus hands over committed commands in order, in batches; the state machine makes each batch
// one transaction with the applied index inside it. apply() is a pure function of (state, command):
// the same log gives the same state on every node (I4).
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/result.h"

namespace lumeofs {

// The database file as of one applied index, pinned for as long as this object lives; the state
// machine goes on meanwhile.
class PinnedSnapshot {
public:
    virtual ~PinnedSnapshot() = default;
    virtual LogIndex applied() const = 0;
    virtual uint64_t size_bytes() const = 0;
    virtual Result<Bytes> read(uint64_t offset, size_t length) = 0;
};

// The digest of a part of the state, and where the next part begins.
struct Compared {
    uint64_t digest = 0;
    Bytes next;  // empty: that was the last part
};

class ReplicatedState {
public:
    virtual ~ReplicatedState() = default;

    // The index of the last command that the durable or in-cache state contains.
    virtual LogIndex applied() const = 0;
    // Applies commands first, first+1, …; one reply each, in order. An empty command (length 0: the
    // first entry of a term, a membership change) only moves the index; its reply is empty.
    // A failed Status is final: the process must stop (an entry is never skipped on one node).
    virtual Result<std::vector<Bytes>> apply(LogIndex first, const std::vector<View>& commands) = 0;
    // The same without waiting for the disk: applies the first commands, as many as it has replies.
    // If there are none, it calls `resume` as a later task, when another call will make progress.
    virtual Result<std::vector<Bytes>> try_apply(LogIndex first,
                                                 const std::vector<View>& commands,
                                                 const std::function<void()>& /*resume*/) {
        return apply(first, commands);
    }
    // Makes what is applied now durable in the main database file, beside the loop if that takes
    // long. Then `done` gets the index up to which all is there: the log may be cut up to it, never
    // further [12]. `done` may come from inside the call, and never if this object goes before.
    using CheckpointDone = std::function<void(Result<LogIndex>)>;
    virtual void checkpoint(CheckpointDone done) = 0;
    // Of the state as it is now, or of the pinned one if there is any. Takes long unless a
    // checkpoint has just been done.
    virtual Result<std::unique_ptr<PinnedSnapshot>> pin_snapshot() = 0;
    // A snapshot names its revision in its first bytes. An error: this program cannot read it.
    virtual Status check_snapshot(View /*start*/) const { return ok_status(); }
    // Replaces the whole state by the snapshot file at `path` (same disk), which was
    // checked and synced; the file is moved. All caches and read transactions are dropped
    // first [31 cache filled late].
    virtual Status install_snapshot(const std::string& path) = 0;
    // Of a bounded number of rows from `place` on; empty = from the beginning. Equal states give
    // equal answers at the same applied index.
    virtual Result<Compared> compare(View place) = 0;
    // True: compare(place) would not wait for the disk. Otherwise `done` follows when that is so.
    virtual bool preload_comparison(View /*place*/, const std::function<void()>& /*done*/) {
        return true;
    }
    // Of what compare() reads, and how: only where this is equal do its answers say anything.
    virtual uint64_t comparison_revision() const = 0;
    // The state is not what the others have: it must never be used again. The process ends, maybe
    // before this returns.
    virtual void condemn(const Status& why) = 0;
};

}  // namespace lumeofs
