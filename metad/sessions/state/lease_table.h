// SPDX-License-Identifier: Apache-2.0
// LeaseTable: who has which inode open, who holds its lease, who waits for it. The leader's
// memory; a new leader starts with an empty one and fills it from the sessions that attach [32
// what a new leader forgets]. Lapsed sessions that have not come are not waited for: all that they
// may hold is *taken* from them, by a committed entry, before anybody else is given it. So every
// later leader knows it too.
//
//   F1  An inode has readers, or writers whose chunk spans do not overlap, but never both.
//   F2  A flush or a look is answered only after every other writer has responded.
//   F9  A holder that has yielded its lease still excludes every conflicting lease, and every claim
//       that it has not yielded to.
//
// A reader may cache data, size and layout; a writer may also buffer changes. An operation that
// conflicts with a lease calls claim(): the holders are recalled, and the claim is answered when
// they have obeyed or were evicted. *Recall first, then propose* [22 recall after the commit]:
// while blocked() an inode gives no new leases to anybody. A claim sends one recall per holder.
//
// A claim that changes no data lets a holder *yield*: it gives up all rights of the lease, but its
// kernel keeps the file's pages. It then asks for the lease again, and gets it after that claim.
//
// Recalls are numbered. A claim is answered only by an acknowledgement of a recall that was sent
// after the claim was made: one that was already under way may have been obeyed before the change
// that the claim must not miss. A holder that is fenced can commit nothing more: it is in the way
// of data only, until no chunkd takes its writes [9]. single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/status.h"
#include "common/wire/chunk_span.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

enum class Lease : uint8_t { none = 0, read = 1, write = 2 };
enum class FileUse : uint8_t { write = 1, execute = 2 };  // bits
// drop: a read lease; show: the attributes, and keep everything.
enum class RecallWhat : uint8_t { flush = 1, revoke = 2, drop = 3, show = 4 };
// A demand on the holder of an inode.
enum class Claim : uint8_t {
    look,    // what it had buffered by then is in the state, or its attributes were shown
    flush,   // what it had buffered by then is in the state
    change,  // it has no lease, or can commit nothing under it: names and attributes may change
    data,    // it has no lease, and none of its writes can land any more: another may have it
    share,   // as data, but it may keep a lease in mode read
    pages,   // as change, but it may keep a lease in mode read
};

enum class Yield : bool { no, allowed };

// Grants and recalls of a leader have numbers above all that any earlier leader gave: the
// client compares them with those that it remembers, and what it still says to an earlier one
// counts for nothing [27].
constexpr uint64_t first_number(Term term) { return term.value << 40; }

struct PendingRecall {
    SessionId session;
    InodeId ino;
    uint64_t number = 0;
    uint64_t look = 0;  // of the last who wants to see the attributes, in the same row of numbers
    RecallWhat what = RecallWhat::flush;
    Nanos started = 0;  // when the holder was first told
    Nanos last_sent = 0;
    Nanos heard = 0;  // when the holder last answered or said that it is at it, or was first told
    bool may_yield = false;  // of a revoke
};

// Raises the size and the times of `attr` to those that a writer of some chunks has shown.
void merge_shown(const wire::AttrT& shown, wire::AttrT* attr);

// LeaseTable is large on purpose: opens, leases and claims decide about each other.
class LeaseTable {
public:
    struct Outside {
        // Called with each recall that starts or is strengthened, and again by resend().
        std::function<void(const PendingRecall&)> send;
        // Log index at which the file was last taken from those who had lapsed; nothing: no file.
        std::function<std::optional<uint64_t>(InodeId)> taken;
        // Takes it now; `done` when that is committed.
        std::function<void(InodeId, std::function<void()> done)> take;
    };
    LeaseTable(Term term, Outside outside)
        : last_number_(first_number(term)), outside_(std::move(outside)) {}

    // --- opens: a set per session; open and release may be repeated without harm.
    void add_opener(SessionId session, InodeId ino, bool writer);
    void remove_opener(SessionId session, InodeId ino);
    bool is_open(InodeId ino) const;
    std::vector<SessionId> openers_of(InodeId ino) const;
    bool only_opener(SessionId session, InodeId ino) const;  // nobody else has it open
    bool has_open(SessionId session, InodeId ino) const;
    // The openers that may have the file open for `use` (sessions/running_programs.h).
    std::vector<SessionId> users(InodeId ino, FileUse use) const;
    void set_use(SessionId session, InodeId ino, FileUse use, bool uses);  // if it is an opener

    // An *absent* opener has not attached to this leader (sessions/open_file_register.h).
    // It counts only for is_open().
    void set_absent_opener(SessionId session, InodeId ino, bool is_opener);
    std::vector<SessionId> absent_openers_of(InodeId ino) const;

    // --- passive opens
    // A session may cache more files than one turn of the loop can close. A *passive* open has only
    // a read lease: no lock, use, recall or waiter. So opened_by() omits it, and it can be closed
    // late. Any other call that changes the open, and any claim that waits, makes it ordinary
    // again.
    static constexpr size_t kOrdinaryOpensMin = 1'024, kOpensPerSweep = 16'384;
    // Does nothing unless the open qualifies, and the session has many. Requires: it has no lock.
    void make_passive(SessionId session, InodeId ino);
    void make_ordinary(SessionId session, InodeId ino);
    bool is_ordinary(SessionId session, InodeId ino) const;
    // They are closed by sweep_abandoned(), or before a claim. Until then they may count as open.
    void abandon_passive(SessionId session);
    void sweep_abandoned();

    // --- the lease
    Lease held(SessionId session, InodeId ino) const;
    Lease held_or_yielded(SessionId session, InodeId ino) const;
    bool is_yielded(InodeId ino) const;   // by its writer
    SessionId writer(InodeId ino) const;  // the first, or none
    bool is_recalled(SessionId session, InodeId ino) const {
        return recalled_.contains({ino, session});
    }
    // A session other than `session` holds it in mode write.
    bool written_by_other(SessionId session, InodeId ino) const;
    // Requires: the session holds the lease.
    ChunkSpan span(SessionId session, InodeId ino) const;
    bool has_waiters(InodeId ino) const;
    bool is_split(InodeId ino) const;  // its writers hold only parts of it
    // True if no other lease conflicts and no mutation is under way on it.
    bool grantable(SessionId session,
                   InodeId ino,
                   Lease mode = Lease::write,
                   ChunkSpan span = {}) const;
    // Requires grantable(). A lease never gets weaker or smaller: the request may be a late repeat.
    void grant(SessionId session, InodeId ino, Lease mode, ChunkSpan span = {});
    // The file was incomplete, with this mtime, when the session got the lease that it holds.
    void set_inherited(SessionId session, InodeId ino, uint64_t mtime);
    // The session holds the write lease, and has written to the file if it was incomplete then.
    bool is_author(SessionId session, const wire::AttrT& file) const;
    // Extends `span` up to chunk `limit`, or to the next chunk that another session holds or wants.
    ChunkSpan widened(SessionId session, InodeId ino, ChunkSpan span, uint32_t limit) const;
    // The session holds the write lease that this mutation of `ino` needs.
    bool permits(SessionId session, InodeId ino, const wire::MutationOpUnion& op) const;
    // The session holds a lease, and its mutation has no other holder to recall.
    bool may_skip_claim(SessionId session, InodeId ino, const wire::MutationOpUnion& op) const;
    void give_back(SessionId session, InodeId ino, Nanos now);
    // The holder's pages were written back after recall `number`. False: it is no holder.
    bool prepare_yield(SessionId session, InodeId ino, uint64_t number);
    bool yield(SessionId session, InodeId ino, Nanos now);
    // By a commit, which does not say whether it yields the lease.
    void release(SessionId session, InodeId ino, Nanos now);
    // A recall was obeyed. Unknown or older numbers are ignored.
    void acknowledge(SessionId session, InodeId ino, uint64_t number, Nanos now);

    // Calls `done` (maybe at once) when no other session than `session` holds the inode in a way
    // that contradicts `what`, and (but for a flush) it is not blocked by somebody else's mutation.
    void claim(SessionId session,
               InodeId ino,
               Claim what,
               Nanos now,
               std::function<void()> done,
               Yield yield = Yield::no);
    // Claim::data for some chunks. The span may change while the claim waits.
    using Needed = std::function<ChunkSpan()>;
    void claim_chunks(
        SessionId session, InodeId ino, Needed needed, Nanos now, std::function<void()> done);
    // For whoever only wants to see the attributes: `done` gets those that the holder shows, for
    // this one time, or null: the state has them. Mode 0 marks the merged size and times of
    // partial writers, which are lower bounds.
    using Looked = std::function<void(const wire::AttrT* shown)>;
    void look(SessionId session, InodeId ino, Nanos now, Looked done);
    // They include all that the holder had answered to its programs when it heard of this look.
    void show(SessionId session, uint64_t look, const wire::AttrT& attr, Nanos now);
    // The session says that it is obeying the recall of the inode.
    void obeying(SessionId session, InodeId ino, Nanos now);

    // A mutation on the inode is proposed: no new leases until unblock().
    void block(InodeId ino);
    void unblock(InodeId ino, Nanos now);
    bool blocked(InodeId ino) const;

    // The opens of a dormant session keep unlinked files alive, but only_opener() ignores them.
    void set_dormant(SessionId session, bool dormant);
    bool is_dormant(SessionId session) const { return dormant_.contains(session); }
    // The session is fenced, by a committed entry, and its lease time is over.
    void cut_off(SessionId session, Nanos now);
    // Everything of a session that was fenced and ended.
    void drop_session(SessionId session, Nanos now);

    // Sessions may still attach that hold what nobody here knows of; the last of them has lapsed at
    // this log index. Until there are none (0), an inode counts as open, and as written by one of
    // them unless it was taken since.
    void expect_strangers(uint64_t lapsed) { strangers_ = lapsed; }
    bool expects_strangers() const { return strangers_ != 0; }
    bool stranger_may_hold(InodeId ino) const;
    // Inodes whose lease is held in mode write: all, or `only` this one.
    std::vector<InodeId> written(InodeId only = {}) const;
    std::set<SessionId> writers() const;  // the holders of those
    // Inodes that this session has open (for orphans, status).
    std::vector<InodeId> opened_by(SessionId session) const;

    // Recalls not obeyed since, oldest first.
    std::vector<PendingRecall> pending() const;
    void resend(Nanos now, Nanos older_than);

    size_t inodes() const { return inodes_.size(); }
    size_t count() const { return count_; }     // leases of all sessions
    size_t inodes_of(SessionId session) const;  // opened or held

private:
    struct Waiter {
        SessionId session;
        Claim what;
        Looked done;
        Needed needed = {};  // unset: the whole file
        // Of a flush or look: the writers that must still respond, and to which number.
        std::map<SessionId, uint64_t> awaited = {};
        std::optional<wire::AttrT> shown = {};
        Nanos blocked_since = 0;  // with no holder in its way
        bool allows_yield = false;
        uint64_t last_recall = 0;  // before the claim was made
        std::set<SessionId> yielded = {};

        bool revokes() const { return what != Claim::look && what != Claim::flush; }
    };
    struct Holder {
        ChunkSpan span;
        PendingRecall recall = {};  // number 0 = none
        uint64_t inherited_mtime = 0;
        std::optional<uint64_t> yields_to = {};  // the recall
        bool has_yielded = false;
    };
    struct Inode {
        std::map<SessionId, uint8_t> openers;  // value: bits of FileUse
        std::map<SessionId, Holder> holders;
        Lease mode = Lease::none;  // of all holders
        int blocks = 0;
        std::list<Waiter> waiters;
    };

    Holder* find_holder(SessionId session, InodeId ino);
    static ChunkSpan span_of(const Inode& inode, const Waiter& waiter);
    std::vector<SessionId> obstacles(const Inode& inode, const Waiter& waiter, size_t most) const;
    void wait(InodeId ino, Waiter waiter, Nanos now);
    bool satisfied(const Inode& inode, const Waiter& waiter) const;
    static bool has_yielded_to_earlier(const Inode& inode, const Waiter& waiter);
    void revoke_obstacles(InodeId ino, const Waiter& waiter, Nanos now);
    uint64_t start_recall(SessionId session, InodeId ino, const Waiter& why, Nanos now);
    void end_recall(Holder& holder);
    void responded(
        SessionId session, InodeId ino, uint64_t number, const wire::AttrT* shown, Nanos now);
    void wake(InodeId ino, Nanos now);
    void forget_if_idle(InodeId ino);
    bool take_abandoned(SessionId session, InodeId ino);
    void close_abandoned(InodeId ino);
    void close_passive(SessionId session, InodeId ino);

    uint64_t last_number_;
    Outside outside_;
    std::map<InodeId, Inode> inodes_;
    std::set<std::pair<InodeId, SessionId>> recalled_;   // with a recall under way
    std::map<SessionId, std::set<InodeId>> by_session_;  // opened or held, but not passive
    std::map<SessionId, std::set<InodeId>> passive_;
    std::multimap<SessionId, std::set<InodeId>> abandoned_;
    std::set<InodeId> written_;  // in mode write
    std::set<std::pair<InodeId, SessionId>> absent_openers_;
    std::set<SessionId> dormant_;
    std::set<SessionId> cut_off_;
    uint64_t strangers_ = 0;
    size_t count_ = 0;
};

}  // namespace lumeofs::metad
