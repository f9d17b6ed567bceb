// SPDX-License-Identifier: Apache-2.0
// Mount: the parts that do the work of Vfs; README.md draws them. Calls go downwards only; what
// must go up are events, which are connected here.
//
// Rules that every part keeps:
//   - an Inode is used through InodePtr; after a callback its state is looked at anew;
//   - a callback that a user gave is the last thing that a function does, or the state is settled;
//   - what a recall needs (flush, commit, give-back) never waits for what needs the lease [29].
// Mount is large on purpose: it has a field for each part.
// single-thread: the loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/base/op_tracker.h"
#include "client/ops/append_calls.h"
#include "client/ops/copier.h"
#include "client/ops/directory_prefetch.h"
#include "client/ops/holes.h"
#include "client/ops/lock_fence.h"
#include "client/ops/loss_keeper.h"
#include "client/ops/names.h"
#include "client/ops/salvage.h"
#include "client/ops/space.h"
#include "client/ops/xattrs.h"
#include "common/rpc/lanes.h"

namespace lumeofs::client {

struct Holdings;

class Mount {
public:
    Mount(Loop& loop, Transport& transport, Prng prng, ClientOptions options);

    void start(StatusDone done);
    // As Vfs::stop. While changes cannot be written, `keeps_trying` is asked repeatedly: they are
    // kept for as long as it agrees, and the session can return.
    void stop(Nanos patience, StatusDone done, std::function<bool()> keeps_trying = {});
    ClientStatus status() const;
    const wire::ExportT* exported() const { return meta_.exported(); }
    std::vector<OpStatus> waiting() const;
    // For `lumeofs client list`.
    void describe_host(std::string kernel_release, bool restarts);
    void flush_all(const Task& done);
    // The barrier: everything acknowledged so far is committed or salvaged, or it reports a loss.
    void sync_all(const Caller& caller, StatusDone done);
    Holdings holdings();
    void count_view(InodeId number, int64_t more) { meta_.views.count(number, more); }
    Losses& losses() { return inodes_.losses(); }
    KernelView& kernel() { return known_names_.kernel(); }
    MetaClient& meta() { return meta_; }
    ChunkClient& chunks() { return chunks_; }
    CacheBudget& cache_budget() { return *cache_budget_; }
    HandlePtr handle(HandleId id) const { return inodes_.handle(id); }  // null if unknown

private:
    friend class CrashLedger;
    friend class Drain;
    friend class Journal;
    friend class Replay;
    friend class StateTransfer;

    void connect();
    MetaEvents meta_events();
    bool wait_for_log(InodeId ino, StatusDone then);
    void on_recall(const wire::RecallT& recall);
    void on_log_lost(const std::deque<NameLog::Entry>& entries, Errc why);
    void on_change_failed(const NameLog::Entry& entry);
    void report(wire::RenewT* renewal);
    std::string why_stop_is_unconfirmed();
    void forget_names();
    void remember_paths();
    ChunkEvents chunk_events();
    void advance(const InodePtr& file);  // coherence/advance.h
    struct Stopping {
        Nanos patience = 0;
        std::function<bool()> keeps_trying;
        Nanos progressed_at = 0;
        uint64_t left = UINT64_MAX;  // bytes, changes and files, at the last look
        bool has_stalled = false;
    };
    void wait_clean(Stopping stopping, StatusDone done);
    void keep_changes(const Holdings& held, bool is_news);
    void say_unwritten() const;  // to the log
    void finish_stop(Nanos patience, const Status& status, StatusDone done);
    // For people: the request that this operation has in flight. "": none is known.
    std::string waits_for(InodeId ino,
                          std::string_view operation = "flush",
                          const FatePtr& call = {}) const;

    OwnLoop loop_;
    const ClientOptions options_;
    const std::shared_ptr<CacheBudget> cache_budget_;
    MetadataBudget metadata_budget_{loop_, options_.metadata_cache_limit};
    Lanes lanes_;
    LaneTransport way_{lanes_, 0};  // of the volume, once group 0 has named it
    Lanes express_lanes_;           // in the same trunk, a lane would overtake nothing
    LaneTransport express_way_{express_lanes_, 0};
    Inodes inodes_;
    MetaClient meta_;
    ChunkClient chunks_;
    KnownNames known_names_;
    WrittenDirectories directories_;
    RecoveryPaths recovery_paths_{meta_, known_names_};
    const Advance advance_ = [this](const InodePtr& inode) { advance(inode); };
    Flusher flusher_;
    EarlyAcks acks_{loop_, meta_, known_names_, flusher_, options_};
    Quotas quotas_;
    QuotaLoans loans_{loop_, meta_, known_names_.log()};
    LogQuotas log_quotas_{meta_, known_names_.cache(), directories_, quotas_, loans_};
    Leases leases_;
    Atimes atimes_;
    Timer tick_timer_;
    std::string kernel_release_;
    bool restarts_ = false;        // after a crash
    uint64_t confirmed_stop_ = 0;  // in the last renewal

public:
    OpTracker tracker;
    LostLocks lost_locks;
    Changes changes;
    Locks locks;
    Pages pages;
    Attributes attributes;
    Xattrs xattrs;
    OpenFiles files{loop_,
                    meta_,
                    known_names_,
                    changes,
                    flusher_,
                    inodes_,
                    leases_,
                    attributes,
                    locks,
                    pages,
                    advance_};
    Names names;
    Reader reader;
    Writer writer{meta_,
                  leases_,
                  flusher_,
                  acks_,
                  pages,
                  quotas_,
                  locks,
                  lost_locks,
                  inodes_.losses(),
                  advance_};
    ViewFiles view_files;
    Copier copier;
    Space space{known_names_,
                chunks_,
                leases_,
                flusher_,
                pages,
                attributes,
                reader,
                writer,
                quotas_,
                lost_locks,
                inodes_.losses()};
    Holes holes;
    MetadataBudget::Account kernel_nodes{metadata_budget_, [](uint64_t) {}};
    AppendCalls appends{loop_, inodes_, pages, options_};
    DirectoryPrefetch prefetch{metadata_budget_, known_names_, inodes_, files, view_files, reader};
    Salvage salvage{loop_, recovery_paths_, inodes_, changes, files, writer, options_};
    LossKeeper loss_keeper{loop_, known_names_, inodes_, options_};
    LockFence lock_fence{options_, meta_, inodes_, known_names_.log(), leases_, pages, locks};
    std::function<wire::WatchReportT()> report_watch;  // set if the mount raises inotify events
    std::function<std::string()> why_ignores_syncfs;   // set by a mount; "" = it does not
    bool is_host_stopping = false;                     // see common/admin/shutdown_wait.h
};

}  // namespace lumeofs::client
