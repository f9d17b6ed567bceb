// SPDX-License-Identifier: Apache-2.0
// NameLog: the changes that this mount has answered from memory, until the leader has them.
//
//   N2  A change is in the log before it is answered. The log has the order of the answers.
//   N3  The cluster always has a prefix of it: one batch is under way at a time, and when a change
//       fails all that is behind it is dropped.
//
// After the loss of a lease the log is *replayed*: its entries go to the leader one at a time, with
// their original inode numbers and times, and the first conflict is such a failure.
//
// Entries have *positions*, which count from 1. A request that depends on one waits until the
// leader has answered its position [68 a request overtakes the log]. Write-backs may travel with
// the names; they are not answered from memory, and each gets its own outcome.
// single-thread: the loop.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class NameLog {
public:
    static constexpr Nanos kDelay = 5 * kMillisecond;  // of a batch that is not full, or hurried
    // The minimum between two batches that the timer sends. A commit costs the metads more than
    // dozens of changes in it. A request that needs an entry must therefore call hurry().
    static constexpr Nanos kInterval = 25 * kMillisecond;
    static constexpr size_t kEntriesMax = 4'096;
    static constexpr size_t kBytesMax = 4 << 20;
    static constexpr size_t kBatchBytes = 256 * 1024;

    // The effect of a change on the attributes of one inode, at its time.
    using Effect = std::function<void(Attr&, Nanos time)>;
    struct Entry {
        wire::LoggedOpT op;
        std::vector<std::pair<InodeId, Effect>> touched;  // an effect may be null
        MetaDone done;                                    // of a write-back
        int32_t thread = 0;                               // that was answered
        RequestId request = 0;
        size_t bytes = 0;
        Nanos appended_at = 0;
        bool answered = false;                // by the leader
        std::shared_ptr<MetaAnswer> outcome;  // null: plain success
        std::optional<Attr> before;           // of its subject, for a replay (R2)

        bool must_succeed() const { return !done || op.vital; }
    };
    // Changes that were answered will never be carried out. Comes before any `done` of them.
    using Lost = std::function<void(const std::deque<Entry>&, Errc why)>;

    NameLog(Loop& loop, MetaClient& meta, Lost on_lost)
        : loop_(loop), meta_(meta), on_lost_(std::move(on_lost)), timer_(loop) {}

    // --- appending
    bool full() const;
    // Another mount waits for the whole log. For a while it takes no more than keeps batches full.
    void keep_short();
    bool has_inodes() const { return !ranges_.empty(); }
    // `then` is called when more of the log is answered. Requires: full(), or no inodes.
    void wait_for_room(Task then);
    InodeId next_inode();
    Nanos next_time();
    // The next entry touches this inode, which has this version before it. A replay tells the
    // leader the version before the inode's first entry: later ones are only predicted (R2).
    void note_version(InodeId ino, uint64_t version);
    void append(Entry entry);
    // The file's last entry, a creation or a commit, leaves it with or without
    // InodeFlags::kDataPending after all. False: nothing changes, or that entry has been sent.
    bool set_pending_mark(InodeId ino, bool is_pending);

    // --- depending on it
    bool empty() const { return entries_.empty(); }
    size_t size() const { return entries_.size(); }
    Nanos age() const { return empty() ? 0 : loop_.now() - entries_.front().appended_at; }
    uint64_t end() const { return answered_ + entries_.size(); }  // its last position
    uint64_t first_position() const { return answered_ + 1; }
    uint64_t position_of(InodeId ino) const;  // of the last entry that touches it; 0: none
    void hurry(uint64_t position);
    // If a write-back of the file fails that is in the log now, all behind it is lost too.
    void rest_on(InodeId ino);
    // An error: changes up to there were lost.
    void when_answered(uint64_t position, StatusDone then);
    // Attributes from the leader lack the changes that it does not have yet.
    void lay_over(wire::AttrT* attr) const;

    // Called when a replay begins and ends: cached names and directory leases may be out of date.
    void on_replay(Task on_stale) { replay_.on_stale = std::move(on_stale); }
    bool replaying() const { return replay_.active; }
    uint64_t replays() const { return replay_.count; }
    const std::deque<Entry>& entries() const { return entries_; }

    // Called for each change that was answered from memory, once the leader has it.
    using Committed = std::function<void(const Entry&, uint64_t position)>;
    void on_committed(Committed tell) { on_committed_ = std::move(tell); }

    // --- for the journal
    void describe_for_replay(const Entry& entry, wire::BatchT* batch) const;
    void on_lease_lost(InodeId ino);
    // A successor appends the entries of a crashed client between the first call and one of the
    // others. The result of inherit_batch() takes the answer to the batch that was under way.
    void begin_inheritance(uint64_t first_position);
    MetaDone inherit_batch(uint64_t first_position);
    void end_inheritance();

    void lose_session();
    void say_left() const;  // in the log file, when the mount gives up
    uint64_t changes_lost() const { return changes_lost_; }

private:
    struct Range {
        uint64_t next = 0;
        uint64_t end = 0;
    };

    struct Pending {
        uint64_t position = 0;  // of the last entry that touches the inode
        uint64_t seen_version = 0;
    };

    struct Replay {
        Task on_stale;
        bool active = false;  // until the log is empty
        bool sent = false;    // the first entry was last sent without a lease
        uint64_t count = 0;
    };

    static std::string describe(const wire::MutationOpUnion& op);
    bool needs_inodes() const;
    void send_if_due();
    void send();
    void on_answer(MetaAnswer answer, size_t retired = 0);  // entries of its batch
    void retire_answered();
    void end_batch(const Status& failure);
    Entry pop();
    void drop_all(const Status& why);
    void wake(const Status& status);

    bool replay_after(const Status& failure);  // of the first entry; false: it is final

    Loop& loop_;
    MetaClient& meta_;
    const Lost on_lost_;
    Committed on_committed_;
    std::deque<Entry> entries_;
    size_t bytes_ = 0;
    uint64_t answered_ = 0;  // position
    uint64_t sent_ = 0;      // likewise
    uint64_t hurried_ = 0;   // likewise
    std::unordered_map<InodeId, Pending> positions_;
    std::multimap<uint64_t, StatusDone> waiting_;
    std::vector<Task> wait_for_room_;
    std::deque<Range> ranges_;
    Nanos last_time_ = 0;
    Nanos short_until_ = 0;
    Nanos interval_ends_ = 0;
    uint64_t sending_ = 0;  // number of the batch under way
    uint64_t last_batch_ = 0;
    uint64_t changes_lost_ = 0;
    Replay replay_;
    Timer timer_;
};

}  // namespace lumeofs::client
