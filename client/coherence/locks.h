// SPDX-License-Identifier: Apache-2.0
// Locks: those of the programs on this mount. metad/sessions/lock_service.h tells the
// protocol.
//
// Under the lock lease of a file all is decided here, without a message. Programs also wait here,
// for holders that wait for nothing themselves: such a wait is part of no deadlock. Any other wait
// ends the lease, so that the leader sees every cycle. Without it each change is declared, one
// declaration of a file at a time. Less counts here at once, and more when the leader has said yes.
//
// A lock goes with the handle that it was taken through, not only with its owner: the kernel says
// nothing when the last close ends a lock of an open file, and gives the next open file the same
// owner [52 an old release drops a new lock]. single-thread: the loop.
#pragma once

#include <algorithm>
#include <map>
#include <set>

#include "client/coherence/lost_locks.h"
#include "client/rpc/meta_client.h"
#include "common/base/lock_set.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class Locks {
public:
    Locks(OwnLoop& loop, MetaClient& meta, LostLocks& lost, const ClientOptions& options)
        : loop_(loop), meta_(meta), lost_(lost), options_(options) {}

    // --- for programs
    // The answer to a test is a lock that is in the way, or one of type none.
    void ask(const Caller& caller, InodeId ino, Lock lock, LockWish wish, Done<Lock> done);
    // These two are done when other mounts can see it, or after two seconds [54].
    void unlock(InodeId ino, const Lock& range, const StatusDone& done);
    void descriptor_closed(InodeId ino, HandleId handle, uint64_t owner, const Task& done);
    void handle_closed(InodeId ino, HandleId handle);
    void interrupt(OpId op);  // one that waits ends at once, whatever the network does
    bool ends_writing(InodeId ino, Lock range) const;
    bool has_any(InodeId ino) const;                                 // held, or asked for
    bool tracks(InodeId ino) const { return files_.contains(ino); }  // also for a lock lease
    bool holds_any() const {
        return std::ranges::any_of(files_,
                                   [](const auto& one) { return !one.second.held.empty(); });
    }
    const LostLocks& lost() const { return lost_; }

    // --- the leader knows that the file is open here; not any more
    void opened(InodeId ino, const wire::MetaReplyT& reply) { take_lease(ino, reply.lock_lease); }
    void closed(InodeId ino);

    // --- what the session tells
    void on_recall(const wire::RecallT& recall);
    void on_time();  // leases count again
    // For an Attach. Answers to all earlier declarations are void; the result says which these are.
    uint64_t declare(std::vector<wire::OpenRecordT>& opens);
    // Files with a lock that is held, or was released when the leader may have given it away.
    std::set<InodeId> held_in_outage() const;
    struct Loss {
        bool was_held = false;
        bool holders_known = true;  // LostLocks has all of them
    };
    Loss lose(InodeId ino);  // another client has had the locks of this file
    void tick();
    void lose_all();

    // --- for a successor process
    std::vector<InodeId> in_use() const;
    const LockSet& held(InodeId ino) const;
    void restore(InodeId ino, const Lock& lock) { set(ino, lock); }
    void may_have_released(InodeId ino);  // a lock, in an outage before the crash
    uint64_t last_serial() const { return last_number_; }
    void skip_serials_to(uint64_t last) { last_number_ = last; }

private:
    struct Asked {
        Caller caller;
        Lock lock;
        LockWish wish = LockWish::once;
        Done<Lock> done;
        Nanos since = 0;
    };
    struct File {
        uint64_t lease = 0;  // the number of its grant
        LockSet held;        // changed only by set and remove_if below
        // What became of `held` since the last declaration, unless it is too much to remember.
        std::optional<std::vector<Lock>> changes;
        uint64_t base = 0;  // the serial of that declaration, once the leader has kept it
        std::map<uint64_t, Asked> asked;
        uint64_t declaring = 0;                       // serial of the one under way
        bool changed = false;                         // since that one was made
        std::vector<std::pair<uint64_t, Task>> told;  // wait for the answer to a later serial
        Nanos closing_until = 0;

        void remember(const Lock& change);
        bool overtakes_waiter(const Lock& lock, uint64_t number) const;
        // A request that can be part of a deadlock waits for a lock of such an owner.
        bool waits_for(const std::function<bool(uint64_t owner)>& is_meant) const;
    };

    void set(InodeId ino, const Lock& lock);
    std::vector<Lock> remove_if(InodeId ino, const LockSet::Filter& goes);
    void take_lease(InodeId ino, uint64_t grant);
    void end_lease(File& file);
    void changed(InodeId ino, const Task& told = {});
    void advance(InodeId ino);
    void decide_here(InodeId ino, File& file);
    void declare_waits_for(uint64_t owner);
    wire::LocksT declaration(InodeId ino, const File& file) const;
    void on_answer(InodeId ino, uint64_t serial, const MetaAnswer& answer);
    void settle(InodeId ino, uint64_t number, Errc verdict, const Lock& obstacle = {});
    void after_earlier_unlocks(InodeId ino, const Task& done);
    void when_told(File& file, const Task& done);
    void confirm(File& file, uint64_t serial);
    void time_out_waiters();  // with `soft`, while no leader answers
    bool is_in_outage(Nanos time) const {
        return time >= std::min(meta_.last_heard(), meta_.lease_until());
    }
    void drop_held(InodeId ino);

    OwnLoop& loop_;
    MetaClient& meta_;
    LostLocks& lost_;
    const ClientOptions& options_;
    std::map<InodeId, File> files_;
    std::map<OpId, InodeId> waiting_;
    std::multiset<uint64_t> waiting_owners_;  // of all requests with LockWish::wait
    std::set<InodeId>
        local_waits_;           // all files with a wait under their lease, and some that had one
    uint64_t last_number_ = 0;  // of requests and declarations
    uint64_t attached_at_ = 0;  // that number
    uint64_t void_grants_ = 0;
    std::map<InodeId, Nanos> released_;  // the last time for each file
};

}  // namespace lumeofs::client
