// SPDX-License-Identifier: Apache-2.0
// Quotas: writes are buffered, so this mount checks them against quotas of bytes itself.
//
// The leader tells the room with each write lease, commit and batch. Uncommitted growth is
// taken off it, and is never more than kUncommittedMax. A write that does not fit has all that
// committed, asks anew, and is refused only then. So one mount passes no quota, and several pass it
// by kUncommittedMax each (I22) [81 two writers, one room].
//
// Where holes are free, a write inside a sparse file is taken to fill one. It is refused only after
// its range was measured, so an overwrite needs no room [120 a hole is filled].
//
// A file has up to three accounts, each with its own room: the nearest directory with a quota, its
// user and its group. single-thread: the loop.
#pragma once

#include <map>
#include <optional>

#include "client/coherence/flusher.h"
#include "common/base/lifetime.h"

namespace lumeofs::client {

class Quotas {
public:
    static constexpr uint64_t kUncommittedMax = uint64_t{64} << 20;
    static constexpr uint64_t kOverdraftMax = uint64_t{64} << 20;

    Quotas(Loop& loop,
           MetaClient& meta,
           ChunkClient& chunks,
           const NameLog& log,
           Inodes& inodes,
           Flusher& flusher)
        : loop_(loop),
          meta_(meta),
          chunks_(chunks),
          log_(log),
          inodes_(inodes),
          flusher_(flusher) {}

    void learn(const wire::MetaReplyT& reply);
    void on_attached();  // another leader may count its log anew
    wire::QuotaRoom room(InodeId account) const { return accounts_.at(account).room; }

    enum class Verdict : uint8_t { fits, ask, refused, overdrawn };
    // Set if the leader was asked just now: so many bytes of the range take space already.
    using Asked = std::optional<uint64_t>;
    // `range` is to be written or reserved. Growth that fits is counted. Requires: the write lease.
    Verdict judge(const Inode& inode, DataRange range, Asked asked);
    void ask(const InodePtr& inode, DataRange range, const std::function<void(Asked)>& then);
    // For a page of a mapping, whose stores have returned already. It is never refused, and it
    // waits for no flush, as a flush may wait for it. `overdrawn`: a quota is exceeded by
    // kOverdraftMax.
    Verdict judge_page(const Inode& inode, DataRange range, Asked asked);
    void ask_for_page(const InodePtr& inode,
                      DataRange range,
                      const std::function<void(Asked)>& then);
    // Errc::dquot for a fault in a hole, while a quota is exceeded by kOverdraftMax.
    void admit_fault(const InodePtr& inode, DataRange range, const StatusDone& done);
    void count_growth(const Inode& inode);  // that did not directly follow judge()
    // After a write. A commit that begins in time lets a writer stream.
    void commit_if_due(const InodePtr& inode);
    // The leader is to lengthen the file. Commits the growth of others first, if it may matter.
    void before_clone(const Inode& inode, uint64_t size, const Task& then);

    // For changes from memory.
    void change_owner(InodeId ino, InodeId owner, bool limits_bytes);
    void note_logged_removal();
    // After the leader's Errc::dquot. True: it may have counted files that are removed and closed
    // here, and `then` is called when they are released.
    bool wait_for_freed_space(const Task& then);

private:
    struct Account {
        wire::QuotaRoom room;
        uint64_t uncommitted = 0;   // an upper bound, which only recount() lowers
        uint64_t grown = 0;         // since commit_if_due() last looked
        uint64_t overdraft = 0;     // for pages, until the leader is asked again
        bool is_overdrawn = false;  // by its last answer
    };

    uint64_t holes_of(const Held& held) const;  // before the uncommitted writes filled any
    uint64_t growth_by(const Held& held, DataRange range, Asked asked) const;
    uint64_t uncommitted_growth(const Inode& inode) const;
    void accept(const Inode& inode, DataRange range, Asked asked);
    void measure(const InodePtr& inode, DataRange range, const std::function<void(uint64_t)>& then);
    void ask_leader(const InodePtr& inode, DataRange range, uint64_t taken, const Task& then);
    void learn_accounts(Inode& inode, const wire::MetaReplyT& reply);
    Verdict compare(const Held& held, DataRange range, Asked asked) const;
    Inodes::Table recount(const std::vector<InodeId>& accounts);  // returns their growing files
    void resume_writers();
    std::vector<InodePtr> unreleased() const;
    void after_releases(std::vector<InodePtr> closed, Nanos until, const Task& then);

    struct Blocked {
        InodePtr inode;
        DataRange range;
        Task then;
    };

    Loop& loop_;
    MetaClient& meta_;
    ChunkClient& chunks_;
    const NameLog& log_;
    Inodes& inodes_;
    Flusher& flusher_;
    std::map<InodeId, Account> accounts_;
    std::map<uint64_t, Blocked> blocked_;  // in ask(), by number
    bool holes_are_free_ = false;
    uint64_t asks_ = 0;
    Nanos removals_until_ = 0;
    Lifetime lifetime_;
};

}  // namespace lumeofs::client
