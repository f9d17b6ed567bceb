// SPDX-License-Identifier: Apache-2.0
// Session: one mounted file system. Reads /dev/fuse and runs the handlers of fuse/ops.
//
// The client's loop waits for /dev/fuse as it does for the daemons' answers, so that one
// thread takes a request through, and often has the next one before it would sleep
// (answering()). Large writes are not copied: the request is received into a counted buffer,
// of which the data is a slice. Workers do the copies of streams (bulk_copies.h).
//
// Two libfuse 3.14 matters are handled here: flags that it does not know are put into the
// INIT reply (device.h; without FUSE_HANDLE_KILLPRIV_V2 the kernel asks for
// security.capability before every write), and what it does not pass on is read from the raw
// request.
//
// Session is large on purpose: it owns the parts that the handlers share.
#pragma once

#include <sys/stat.h>

#include <array>
#include <atomic>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "fuse/callers/thread_inspector.h"
#include "fuse/guard/shared_memory.h"
#include "fuse/kernel/mount_options.h"
#include "fuse/nodes/second_tries.h"
#include "fuse/nodes/stale_retries.h"
#include "fuse/serving/expiry_trial.h"
#include "fuse/serving/kernel_sync.h"
#include "fuse/serving/live_upgrade.h"
#include "fuse/serving/moved_directories.h"
#include "fuse/serving/own_files.h"
#include "fuse/serving/signalled_calls.h"
#include "fuse/serving/working_directories.h"

namespace lumeofs::client {
class Journal;
struct JournalContents;
}  // namespace lumeofs::client

namespace lumeofs::fusefs {

class BulkCopies;
class ControlChannel;
class GroupLookup;
class RequestJournal;

class Session {
public:
    // Reads that wait for a lease must leave room for the dirty pages of other files.
    static constexpr int kBackgroundRequests = 1'024;
    // libfuse's default is 256 pages, which would overrun our buffer where pages exceed 4 KiB.
    static constexpr unsigned kMaxWriteBytes = 1 << 20;
    // The buffer that libfuse gives read(2): the largest write and its header.
    static constexpr size_t kReceiveBytes = kMaxWriteBytes + 4096;

    Session(RealLoop& loop,
            Transport& transport,
            client::Vfs& vfs,
            const MountOptions& options,
            GuardLink& guard);
    // Requires: it is unmounted, and none of its timers is due on a running loop.
    ~Session();

    // --- session_start.cc, for the main thread
    Status mount();  // through the guard
    void unmount();  // without a guard, it only ends the connection
    // Takes the kernel's connection out of a packet of the guard, and answers or replays its INIT.
    // After a crash there may be none any more. The session has then stopped.
    Status connect(GuardPacket& packet);
    void abort();                                         // the connection; thread-safe
    int abort_file() const { return abort_file_.get(); }  // negative without fusectl

    // --- session_ledger.cc; the first three are for the main thread
    // Reads the ledger of a crashed client, and takes over its unanswered requests.
    Result<wire::SavedMountT> recover(OwnedFd ledger);
    // From now on the guard restarts this client, and no predecessor continues. False: it has died.
    bool announce();
    void start_journal();  // announce() does that for a first client
    // Before StateTransfer::resume(), which `restore_journal` follows.
    void restore(wire::SavedMountT& state);
    void restore_journal();
    void end_ledger();  // before the Vfs or the loop ends; a crash during the stop still needs it
    bool replays_journal() const { return replays_journal_; }
    dev_t device() const { return device_; }
    bool is_successor() const { return is_successor_; }
    // Of release 0.4.0. It closes copies of a killed client's descriptors, and hangs at a trigger.
    bool has_old_guard() const { return has_old_guard_; }
    bool follows_crash() const { return follows_crash_; }

    // Serves until the file system is unmounted, or stop() is called (from another thread).
    // `usable` is called once programs may come. Requires: not called on the loop.
    void serve(const Task& usable);
    void stop();
    bool stopping() const { return stopping_; }

    client::Vfs& vfs() { return vfs_; }
    KnownNodes& known_nodes() { return known_nodes_; }
    // The kernel has got the inode under this name, or has forgotten it so many times.
    void named(const client::Attr& attr, const Place& place);
    void forgotten(fuse_ino_t number, uint64_t count);
    void note_attributes(InodeId node, const Result<client::Attr>& attr);  // of a GETATTR
    void release(client::HandleId handle);                                 // a file or directory
    client::CrashLedger* ledger() { return ledger_.get(); }  // null: no restart after a crash
    void record(const Request& request);                     // in it, just before the answer
    ControlChannel* control() { return control_.get(); }     // null unless it is serving
    GroupLookup* groups() { return groups_.get(); }          // likewise, or if no loss fences
    ThreadInspector& inspector() { return *inspector_; }
    LiveUpgrade& upgrade() { return upgrade_; }
    KernelSync& sync() { return *sync_; }
    ReplayBarrier& barrier() { return barrier_; }
    ChangeEvents* events() { return events_.get(); }  // null without -o inotify
    void set_events(std::unique_ptr<ChangeEvents> events) { events_ = std::move(events); }
    SecondTries& second_tries() { return second_tries_; }
    StaleRetries& stale_retries() { return stale_retries_; }
    bool can_notify() const;
    bool opens_own_files() const;
    // All null on a mount that cannot tell its kernel anything.
    Notifier* notifier() { return telling_ ? &telling_->notifier : nullptr; }
    MovedDirectories* moved_directories() { return telling_ ? &telling_->moved : nullptr; }
    ExpiryTrial* expiry_trial() { return telling_ ? &telling_->expiry : nullptr; }
    OwnFiles& own_files() { return telling_->files; }  // requires: opens_own_files()
    // Kernel number <-> inode: the root of the mount is number 1 there. A node may be a stand-in.
    InodeId node(fuse_ino_t number) const {
        return number == kFuseRoot ? vfs_.root() : InodeId{number};
    }
    InodeId inode(fuse_ino_t number) const { return known_nodes_.inode_of(node(number)); }
    fuse_ino_t number(InodeId ino) const { return ino == vfs_.root() ? kFuseRoot : ino.value; }

    // Runs `body` with a Request for `req`. On the loop, as all handlers.
    template <typename F>
    void run(fuse_req_t req, const char* name, F body) {
        auto request = std::make_shared<Request>(*this, req, name);
        arrived(request->caller().pid);
        body(request);
        if (request->raw() != nullptr) watch(*request);
    }

    // The same for a request that is about nodes, not about data. On the mount of a subdirectory it
    // is ESTALE if another mount has moved one of them out. `body` may run later, when the control
    // group of the request's author is known and KernelSync admits it. Its thread waits meanwhile,
    // and so keeps its order.
    using Nodes = std::array<fuse_ino_t, 2>;  // 0: none
    template <typename F>
    void run_at(fuse_req_t req, const char* name, Nodes nodes, F body) {
        run(req, name, [&](RequestPtr request) {
            if (!request->lacks_group_ && is_inside(nodes[0]) && is_inside(nodes[1]) &&
                sync_->admits(request->facts()))
                return body(std::move(request));
            prepare(request, nodes, [this, request, body = std::move(body)] {
                sync_->admit(request->facts(), [request, body] { body(request); });
            });
        });
    }

    // The same for a change. A directory's own node misses one that goes through a stand-in.
    template <typename F>
    void run_change(fuse_req_t req, const char* name, Nodes nodes, F body) {
        if (!KnownNodes::is_stand_in(InodeId{std::max(nodes[0], nodes[1])}))
            return run_at(req, name, nodes, std::move(body));
        run_at(req, name, nodes, [=, this](const RequestPtr& request) {
            take_from_kernel(nodes, [=] { body(request); });
        });
    }

    // A look-up, or a GETATTR of `asked.parent`, may begin a second try. Then `body` runs later.
    template <typename F>
    void after_first_try(const RequestPtr& request, const Place& asked, F body) {
        const InodeId missed = second_tries_.missed(request->caller().pid, asked);
        missed ? lead_second_try(request, missed, std::move(body)) : body();
    }
    // Runs `then` once `request->call` is set.
    void with_call(const RequestPtr& request, Task then);
    // Answers from a permission lease if the kernel only checks permissions.
    void getattr(const RequestPtr& request,
                 InodeId ino,
                 client::HandleId handle,
                 client::Done<client::Attr> done);
    Task after_earlier(Task done);  // requests that the kernel has made by then go first
    // The kernel is to ask again. It waits for no lock of a directory for this.
    void forget_attributes(InodeId node);

    // Shared mappings need pages, or a kernel that gives them to files with direct_io too.
    bool maps_direct() const { return init_flags_.maps_direct(); }
    bool maps_ids() const { return init_flags_.maps_ids(); }
    const RawFacts& raw() const { return raw_; }     // of the request that is being dispatched
    View dispatched() const { return dispatched_; }  // its bytes
    uint64_t requests() const { return requests_; }  // dispatched so far
    const MountOptions& options() const { return options_; }
    // The data of the write that is being dispatched, without a copy where it is large.
    Buffer take_write_data(const fuse_bufvec& data);

    void reply_to_read(fuse_req_t req, const client::ReadData& data, size_t requested);

    // For a request that libfuse has not seen. False: the kernel has not taken the reply.
    bool reply(uint64_t unique, int error, View body = {});
    bool kernel_has(InodeId node) const;

    // `req` is answered next.
    void answering(fuse_req_t req);

    // --- for LiveUpgrade
    void dispatch(std::span<uint8_t> request, bool is_inherited = false);
    size_t unrepeatable_requests() const;
    std::vector<Bytes> repeatable_requests() const;  // unanswered, oldest first
    bool has_walks() const { return telling_ && telling_->moved.has_walks(); }
    bool has_own_files() const { return telling_ && telling_->files.is_busy(); }
    bool is_own_walk(pid_t thread) { return telling_ && telling_->moved.walk_by(thread); }

private:
    struct Telling {  // the kernel: these have threads that may wait in it
        Telling(RealLoop& loop, Session& session, dev_t device);
        Notifier notifier;
        MovedDirectories moved;
        WorkingDirectories working;
        ExpiryTrial expiry;
        OwnFiles files;
    };

    bool is_inside(fuse_ino_t node) const { return node == 0 || vfs_.is_inside(inode(node)); }
    void prepare(const RequestPtr& request, Nodes nodes, Task then);
    void check_inside(const RequestPtr& request, Nodes nodes, Task then);
    void take_from_kernel(Nodes nodes, Task then);
    void start_kernel_caches(Task done);
    void lead_second_try(const RequestPtr& request, InodeId directory, Task then);
    bool stops_at_barrier(View request);
    bool may_run_again(const RawFacts& facts) const;
    void note_inheritance(const fuse_in_header& request, bool is_inherited);
    void recover_request(Bytes request, wire::SavedMountT* state);
    void write_failed(client::HandleId handle);  // because a predecessor has crashed; 0: none
    void receive();
    void receive_batch();
    bool await_request();
    void prepare_buffer();
    bool receive_one();
    void end();
    void let_unmount();
    void start_notifier();
    Status initialize();
    Status create_ledger_memory(bool has_journal = true);
    void start_ledger();
    void arrived(pid_t pid);
    void watch(Request& request);  // it was not answered at once, and may be interrupted
    static void interrupted(fuse_req_t req, void* session);
    static ssize_t write_reply(int fd, iovec* parts, int count, void* session);
    static ssize_t read_request(int fd, void* into, size_t size, void* session);

    RealLoop& loop_;
    Transport& transport_;
    client::Vfs& vfs_;
    MountOptions options_;
    fuse_session* session_ = nullptr;
    GuardLink& guard_;
    dev_t device_ = 0;
    OwnedFd abort_file_, lifeline_;
    Bytes init_request_, init_reply_;
    bool init_answered_ = false;
    InitFlags init_flags_;
    KnownNodes known_nodes_;
    SecondTries second_tries_{loop_, known_nodes_};
    StaleRetries stale_retries_{loop_, vfs_};
    ReplayBarrier barrier_;
    std::unique_ptr<ChangeEvents> events_;
    LiveUpgrade upgrade_{loop_, *this, guard_};
    std::vector<Bytes> inherited_;                 // requests that a predecessor has left
    std::vector<client::HandleId> failed_writes_;  // from its journal
    SharedMemory ledger_memory_;
    std::unique_ptr<client::CrashLedger> ledger_;
    std::unique_ptr<RequestJournal> request_journal_;  // with a ledger, unless the kernel resends
    client::Journal* journal_ = nullptr;               // with a ledger; the mount owns it
    std::shared_ptr<client::JournalContents> crashed_journal_;  // until restore()
    // After a crash, until the first request that is not the predecessor's.
    std::optional<std::set<client::RequestId>> resent_;
    bool replays_journal_ = false;
    Nanos recovered_at_ = 0;
    Timer replay_timer_{loop_};
    std::optional<ThreadInspector> inspector_{std::in_place, loop_};
    Nanos alive_at_ = 0;  // of a crashed predecessor
    bool is_successor_ = false, follows_crash_ = false, has_old_guard_ = false;
    bool serving_ = false;
    bool root_is_gone_ = false;
    std::unique_ptr<Telling> telling_;
    std::optional<KernelSync> sync_{std::in_place, *this};
    std::unique_ptr<ControlChannel> control_;
    std::unique_ptr<GroupLookup> groups_;
    std::atomic<bool> stopping_{false};
    std::mutex end_mutex_;  // guards ended_
    std::condition_variable end_changed_;
    bool ended_ = false;  // unmounted, or stop()

    std::map<fuse_req_t, const Request*> under_way_;  // not answered yet
    std::map<fuse_req_t, Bytes> repeatable_;          // those of them that a successor can repeat
    SignalledCalls signalled_{loop_, vfs_};
    View dispatched_;
    uint64_t requests_ = 0;
    Timer unmount_timer_;
    bool quiet_ = false;    // nothing has come since the timer rang
    Nanos idle_since_ = 0;  // when the last one under way was answered
    pid_t last_pid_ = 0;
    bool alone_ = false;   // the last two requests were of one thread
    bool lively_ = false;  // the last request came soon after the answer to the one before
    Buffer receive_buffer_;
    bool buffer_taken_ = false;
    int bulk_credit_ = 0;  // small requests until no more large writes are expected
    const std::unique_ptr<BulkCopies> copies_;
    RawFacts raw_;
};

// The table of handlers, from fuse/ops.
const fuse_lowlevel_ops& operations();
// The session that a request belongs to.
inline Session& session_of(fuse_req_t req) {
    return *static_cast<Session*>(fuse_req_userdata(req));
}

}  // namespace lumeofs::fusefs
