// SPDX-License-Identifier: Apache-2.0
// Changes: the way of each change of a name or of attributes that a program asks for.
//
// It is answered from memory, and goes into the name log, if this mount has leased all that it
// touches and knows that it will succeed. Everything else goes to the leader, behind the log: also
// whatever is to fail. Both ways give the same answer.
//
//   check -> lease -> plan -> write_data -> follow_closed_data -> report_closes -> submit
//
// Any wait may void the plan, so the change then begins again at `check`. It waits at most once for
// each lease, and in each phase that concerns data. single-thread: the loop.
#pragma once

#include <optional>

#include "client/coherence/early_acks.h"
#include "client/coherence/log_quotas.h"
#include "client/coherence/lost_locks.h"
#include "client/names/bulk_change.h"
#include "client/names/log_plan.h"
#include "client/names/view_changes.h"
#include "client/names/written_directories.h"
#include "client/ops/close_reports.h"

namespace lumeofs::client {

class Changes {
public:
    Changes(MetaClient& meta,
            KnownNames& names,
            WrittenDirectories& directories,
            Inodes& inodes,
            Flusher& flusher,
            const LostLocks& lost_locks,
            EarlyAcks& acks,
            LogQuotas& quotas)
        : meta_(meta),
          names_(names),
          directories_(directories),
          inodes_(inodes),
          flusher_(flusher),
          lost_locks_(lost_locks),
          acks_(acks),
          quotas_(quotas),
          closes_(meta, names.log()) {}

    // `op` is a Make, Link, Unlink, Rename, SetAttr, SetXattr or RemoveXattr.
    template <typename T>
    void carry_out(const Caller& caller, T op, MetaDone done) {
        auto change = std::make_shared<Change>(Change{caller, {}, std::move(done)});
        change->op.Set(std::move(op));
        lost_locks_.after_late_close(caller.pid, [this, change] { begin(change); });
    }

    // False: the request is to be carried out. Otherwise a crashed client may have done that, and
    // either `done` gets its answer, or `retry` is called (J3).
    bool answer_inherited(const Caller& caller,
                          Effect effect,
                          const Task& retry,
                          const MetaDone& done);

    EarlyAcks& acks() const { return acks_; }
    LogQuotas& quotas() const { return quotas_; }
    CloseReports& closes() { return closes_; }
    bool would_log(const Caller& caller, const wire::SetAttrT& op) const;
    bool logs_acls_of(const Caller& caller, InodeId ino) const {
        return may_log(caller) && directories_.logs_acls() && names_.cache().cover(ino);
    }

    // Whether a fence lets the caller shorten the file.
    void admit_truncation(const Caller& caller, InodeId ino, const StatusDone& done);

    // A program begins to list it. If it is changing a tree, it is going to need the lease. The
    // listing comes with that, so `list` is called after it.
    void before_listing(const Caller& caller, InodeId dir, const Task& list);

    // For an fsync of the inode: all changes so far are durable. It tells of earlier losses.
    // 0: for a barrier of the whole mount.
    void sync(const Caller& caller, InodeId ino, StatusDone done);

private:
    enum class Phase : uint8_t {
        check,               // fail if it may depend on a loss
        lease,               // take the write leases of its directories
        plan,                // decide whether it goes into the log
        write_data,          // of the files that get a new name (N9)
        follow_closed_data,  // of all files (A4)
        report_closes,       // under the names that the files had then
        submit,              // to the log or the leader
        suspended,           // a callback runs it again, or it is over
    };

    struct Change {
        Caller caller;
        wire::MutationOpUnion op;
        MetaDone done;
        Losses::Counts began = {};
        bool is_bulk = false;
        InodeId directory = {};  // whose lease may cover a change of attributes

        InodeId victim = {};  // of an unlink or rename; known only if fenced
        size_t leases_tried = 0;
        bool lease_refused = false;
        Phase next_data_phase = Phase::write_data;  // the earlier ones are not repeated

        // Valid until the next wait.
        std::vector<InodeId> dirs = {};
        std::optional<LogPlan> plan = {};
    };
    using ChangePtr = std::shared_ptr<Change>;

    void begin(const ChangePtr& change);
    void run(const ChangePtr& change);
    Task again(const ChangePtr& change);
    // Each returns the next phase.
    Phase check(const ChangePtr& change);
    Phase lease(const ChangePtr& change);
    Phase choose_plan(const ChangePtr& change);
    Phase write_data(const ChangePtr& change);
    Phase follow_closed_data(const ChangePtr& change);
    Phase report_closes(const ChangePtr& change);
    Phase submit(const ChangePtr& change);

    void after_data(const ChangePtr& change,
                    InodeId dir,
                    const std::string& name,
                    const Task& then);
    void after_data(const ChangePtr& change, InodeId ino, const Task& then);
    bool find_victim(const ChangePtr& change, const Status& fenced);
    void watch_for_bulk(Change& change);
    void commit(const ChangePtr& change);
    std::optional<LogPlan> plan_of(const Change& change) const;
    bool may_log(const Caller& caller) const;
    std::vector<InodeId> directories_of(const wire::MutationOpUnion& op) const;
    void answer(Change& change, LogPlan plan);

    MetaClient& meta_;
    KnownNames& names_;
    WrittenDirectories& directories_;
    Inodes& inodes_;
    Flusher& flusher_;
    const LostLocks& lost_locks_;
    EarlyAcks& acks_;
    LogQuotas& quotas_;
    CloseReports closes_;
    BulkChange bulk_;
    Nanos removing_until_ = 0;  // cluster time
};

}  // namespace lumeofs::client
