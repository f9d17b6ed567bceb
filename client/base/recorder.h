// SPDX-License-Identifier: Apache-2.0
// Recorder: the events that the journal (client/journal/journal.h) must hear of. Each is reported
// before its effect can be seen by a program or a server. This class ignores them all, for a client
// that nobody restarts. single-thread: the loop.
#pragma once

#include <memory>
#include <optional>

#include "client/base/types.h"
#include "common/base/lock.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

struct Inode;

// The steps of a program's request that must not run twice. An open can take the first two.
enum class Effect : uint8_t { names, attributes, write };

// Such a step has succeeded.
struct Outcome {
    InodeId ino;           // whose attributes are the answer, if any
    bool existed = false;  // a creation has found this file
};

struct RecordedWrite {
    uint64_t offset = 0;
    View data;
    RequestId request = 0;
    int32_t thread = 0;
    bool is_append = false;
    bool is_batched = false;  // a page of a PageBatch
    bool keeps_size = false;  // Inode::reserve()
};

class Recorder {
public:
    using File = std::shared_ptr<Inode>;

    // After a crash, a successor finds all events of its lifetime, or none. No reply or request may
    // leave meanwhile.
    class Transaction {
    public:
        explicit Transaction(Recorder& recorder) : recorder_(recorder) { recorder_.begin(); }
        ~Transaction() { recorder_.commit(); }
        Transaction(const Transaction&) = delete;
        Transaction& operator=(const Transaction&) = delete;

    private:
        Recorder& recorder_;
    };

    Recorder() = default;
    virtual ~Recorder() = default;
    Recorder(const Recorder&) = delete;
    Recorder& operator=(const Recorder&) = delete;

    // A successor could not continue now, so no change may return from memory.
    virtual bool lacks_records() const { return false; }

    // --- the session and its mutations
    virtual void session_changed() {}
    virtual void mutation_sent(const wire::MutationT&, View /*encoded*/, RequestId) {}
    virtual void mutation_succeeded(const wire::MutationT&, const wire::MetaReplyT&, RequestId) {}
    virtual void slot_released(uint32_t /*slot*/) {}  // all consequences have been reported

    // --- the name log, by position
    virtual void entry_changed(uint64_t /*position*/) {}
    virtual void entries_ended(uint64_t /*last*/) {}

    // --- files, by the numbers of their changes
    virtual void file_changed(const File&) {}  // it may have: an extra call is cheap
    virtual void data_written(const File&, const RecordedWrite&) {}
    virtual void commit_began(const File&, uint64_t /*covered*/) {}
    virtual void data_settled(const File&, uint64_t /*change*/) {}
    virtual uint64_t written_bytes(const Inode&) const { return 0; }  // that are not settled
    virtual bool is_full() const { return false; }

    // --- locks. One of type `none` is an unlock.
    virtual void lock_changed(InodeId, const Lock&) {}

    // --- the requests of programs
    virtual void request_answered(RequestId) {}
    // A predecessor may have carried the request out. Its outcome is known after the replay.
    virtual bool is_inherited(RequestId) const { return false; }
    virtual Result<std::optional<Outcome>> outcome(RequestId, Effect) const {
        return std::optional<Outcome>();
    }
    // False if no replay is running. Otherwise `then` gets an error if directory changes were lost.
    virtual bool wait_for_replay(const StatusDone& /*then*/) { return false; }

private:
    virtual void begin() {}
    virtual void commit() {}
};

}  // namespace lumeofs::client
