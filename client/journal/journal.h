// SPDX-License-Identifier: Apache-2.0
// Journal: the changes that this client has acknowledged and the cluster may lack, in memory that
// outlives the process. After a crash, Replay continues the same session with them.
//
//   J2  A mutation is recorded before it is sent, and stays until its consequences are recorded.
//       Its slot is not reused before, so the leader can repeat the answer. The writes of a lost
//       file stay until its recovery copy is committed.
//   J3  The outcome of a program's request stays until that is answered, so no change runs twice.
//   J4  A replay records all that it restores before it sends anything, so it can crash and repeat.
//   J5  A journal that is damaged, or has crashed its clients, is not continued.
//   J6  Its writes take at most 6 times the limit of dirty data. Further ones wait for a commit.
//       While a record is missing for lack of memory, no later call returns from memory.
//
// docs/design/HANDOVER.md lists the records. single-thread: the loop.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <set>
#include <unordered_map>

#include "client/base/recorder.h"
#include "client/journal/record_store.h"
#include "client/journal/replay.h"

namespace lumeofs::client {

class Journal final : public Recorder {
public:
    static size_t memory_for(uint64_t dirty_limit);
    // The mount owns the result. Requires: the mount has acknowledged no change yet.
    static Journal& install(Mount& mount, RecordMemory memory);

    // --- for a successor, before StateTransfer::resume(). Both take over the count of faults.
    // Requires: `contents` can be continued. Nothing is sent before start_replay().
    void inherit(JournalContents contents, wire::SavedClientT* state);
    // The requests that the crashed client has left may have run, and this journal cannot tell. So
    // it cannot be continued before end_inheritance().
    void replace(JournalContents contents);
    void restore();  // after StateTransfer::resume()
    // Requires: a successor would get this journal, and the kernel's cached names have expired.
    void start_replay();
    // All requests of the predecessor have come again, and these are still unanswered.
    void end_inheritance(const std::set<RequestId>& unanswered);

    // For Replay: as mutation_sent(), with what the predecessor had noted.
    void record_mutation(const wire::JournalRecordT& record, uint32_t slot, View encoded);

    // The log or a repeated mutation is lost, so no inherited request knows whether it has run.
    void lose_outcomes();

    // --- Recorder
    bool lacks_records() const override { return store_.has_missing(); }
    void session_changed() override;
    void mutation_sent(const wire::MutationT& mutation, View encoded, RequestId request) override;
    void mutation_succeeded(const wire::MutationT& mutation,
                            const wire::MetaReplyT& reply,
                            RequestId request) override;
    void slot_released(uint32_t slot) override { store_.erase(std::exchange(slots_.at(slot), 0)); }
    void entry_changed(uint64_t position) override;
    void entries_ended(uint64_t last) override;
    void file_changed(const File& inode) override;
    void data_written(const File& inode, const RecordedWrite& write) override;
    void commit_began(const File& inode, uint64_t covered) override;
    void data_settled(const File& inode, uint64_t change) override;
    uint64_t written_bytes(const Inode& inode) const override;
    bool is_full() const override;
    void lock_changed(InodeId ino, const Lock& lock) override;
    void request_answered(RequestId request) override;
    bool is_inherited(RequestId request) const override { return inherited_.contains(request); }
    Result<std::optional<Outcome>> outcome(RequestId request, Effect effect) const override;
    bool wait_for_replay(const StatusDone& then) override { return replay_ && replay_->wait(then); }

private:
    using Id = RecordStore::Id;
    // The record of a file is written again when any of this changes.
    struct FileState {
        wire::JournalLease lease = wire::JournalLease::held;
        ChunkSpan span;
        uint64_t first_byte = 0;
        uint64_t version = 0;
        uint64_t last_change = 0;
        uint64_t committed = 0;
        PendingMark mark = PendingMark::ending;
        bool is_shared = false;
        bool is_closed = false;
        SetAttrs gathered;
        SetAttrs requested;

        static FileState of(const Inode& inode);
        bool operator==(const FileState&) const = default;
    };
    struct Write {
        uint64_t change = 0;
        Id id = 0;
        uint32_t space = 0;
    };
    struct JournaledFile {
        InodePtr inode;
        Id id = 0;
        FileState state;
        std::deque<Write> writes;
        uint64_t space = 0;    // of those
        uint64_t covered = 0;  // by the commit under way
    };
    struct Output {
        InodePtr inode;
        Id id = 0;
        uint64_t data_version = 0;
    };
    struct Entry {
        Id id = 0;
        uint64_t covered = 0;
    };
    struct KnownOutcome {
        Id id = 0;
        Outcome outcome;
    };

    Journal(Mount& mount, RecordMemory memory);
    void begin() override { store_.begin(); }
    void commit() override { store_.commit(); }
    Id add(const wire::JournalRecordT& record, View data = {});
    void replace(Id* id, const wire::JournalRecordT& record, View data = {});
    JournaledFile* find(const Inode& inode);
    void record_output(const File& inode, bool is_leased);
    uint64_t covered_by(const wire::MutationOpUnion& op) const;
    void drop_writes(JournaledFile& file, uint64_t last_change);
    void set_aside(JournaledFile& file);
    void set_aside(const JournalContents::File& saved);
    void forget_saved_files();
    void record_lock(InodeId ino, const Lock& lock);
    void record_outcome(RequestId request, Effect effect, Outcome outcome);
    void record_locks(InodeId ino);
    void add_missing_records();
    void tick();

    Mount& mount_;
    RecordStore store_;
    flatbuffers::FlatBufferBuilder builder_;
    Id session_ = 0;
    std::array<Id, kSlotsPerSession> slots_ = {};
    std::map<uint64_t, Entry> entries_;
    std::unordered_map<InodeId, JournaledFile> files_;
    std::unordered_map<InodeId, Output> outputs_;
    std::map<InodeId, std::vector<Id>> locks_;
    std::map<std::pair<RequestId, Effect>, KnownOutcome> outcomes_;
    std::set<RequestId> inherited_;
    uint64_t written_space_ = 0;
    std::vector<Id> set_aside_;  // the records of lost files, until all recovery copies are saved
    uint64_t set_aside_space_ = 0;
    bool was_whole_ = true;  // at the last tick
    bool knows_all_requests_ = true;
    bool has_lost_outcomes_ = false;  // until the inherited requests have failed
    Nanos written_at_ = 0;
    Nanos faults_end_at_ = 0;
    std::optional<JournalContents> predecessor_;  // until restore()
    std::unique_ptr<Replay> replay_;
    Timer timer_;
};

}  // namespace lumeofs::client
