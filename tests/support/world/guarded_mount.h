// SPDX-License-Identifier: Apache-2.0
// GuardedMount: a client with the kernel and the guard around it. Programs outlive the client:
// their calls wait for its successor, which continues from the journal, from the crash ledger alone
// or from a live upgrade. The steps are those of fuse/serving/session_start.cc.
//
// A call that a crash interrupts is repeated. Without a journal, only a repeatable one is, and the
// others fail with EIO. single-thread: the simulation.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "client/crash_ledger.h"
#include "client/drain.h"
#include "client/state_transfer.h"
#include "tests/support/world/cluster.h"
#include "tests/support/world/journal_memory.h"

namespace lumeofs::client {
class Journal;
}

namespace lumeofs::sim {

struct Crash {
    Nanos downtime = 0;
    bool damages_journal = false;
    bool is_fault = false;  // a fatal signal other than SIGKILL
};

// It comes at a commit of the journal.
struct PlannedCrash {
    uint64_t commits_left = 0;
    bool is_after_commit = false;
    Crash crash = {};
};

// GuardedMount is large on purpose: it plays the kernel, the guard and the client's main function.
class GuardedMount {
public:
    using Request = std::function<void(client::Vfs&, const client::StatusDone&)>;
    using Configure = std::function<void(client::ClientOptions&)>;

    GuardedMount(Cluster& cluster, const std::string& name, Configure configure);
    ~GuardedMount();
    GuardedMount(const GuardedMount&) = delete;
    GuardedMount& operator=(const GuardedMount&) = delete;

    // `request` runs on the client's loop, and may use ledger() until it has answered.
    void call(Request request, bool is_repeatable, client::StatusDone done);
    client::RequestId request_id() const { return request_id_; }  // of the one that begins
    client::CrashLedger& ledger() { return *ledger_; }
    // After a planned crash the client's task runs to its end, but no answer of it counts.
    bool has_died() const { return has_died_; }

    // The first one is for the client that serves, and each further one for the next.
    void plan(const PlannedCrash& crash) { planned_.push_back(crash); }
    void cancel_plans() { planned_.clear(); }
    // The calls below must come from an event of the world, not from the client's loop.
    void crash(const Crash& how = {});
    // Holds new calls back, and crashes once the running ones and then `last` have been answered.
    void crash_after(Request last, const Crash& how);
    void upgrade();  // it is given up if the client cannot be drained soon
    void unmount(const Task& done);

    bool is_serving() const { return ledger_ && !is_holding_ && !has_died_; }
    bool is_idle() const { return running_.empty(); }
    ProcessId id() const { return process_.id; }
    // How often its clients have lost a session, a lease, a name log or a write-back.
    uint64_t setbacks() const;
    std::string state() const;  // for people
    JournalMemory& journal() const { return *memory_; }
    uint64_t commits() const { return commits_; }  // of the client that serves

    std::function<void(client::Vfs&)> on_start = [](client::Vfs&) {};  // of each client
    // A crash has left no journal that can be continued. It precedes the failure of the calls.
    std::function<void(bool interrupts_calls)> on_journal_lost = [](bool) {};

private:
    struct Call {
        Request request;
        bool is_repeatable = false;
        client::StatusDone done;
        client::RequestId id = 0;  // 0: no client has received it
    };
    // The guard's file, as the last client that served has left it.
    struct Remains {
        std::shared_ptr<JournalMemory> journal;
        std::vector<client::CrashLedger::Record> ledger;
    };

    void start();
    void install_journal();
    void await_succession(const client::StateTransfer& transfer, Nanos alive_at);
    void serve(Nanos alive_at);
    void dispatch(size_t calls);
    void run(Call call);
    void when_idle(const Task& then);
    void drain(Nanos deadline);
    void before_commit();
    void client_ended();
    void fail_interrupted_calls();
    void outside_loop(Task task);

    Cluster& cluster_;
    const Configure configure_;
    Process& process_;
    Prng random_;
    size_t journal_bytes_ = 0;
    std::deque<Call> queued_;
    std::map<client::RequestId, Call> running_;
    client::RequestId last_id_ = 0, request_id_ = 0;
    std::optional<std::set<client::RequestId>> resent_;  // until the first new call
    bool is_holding_ = false;

    std::shared_ptr<JournalMemory> memory_;
    client::Journal* journal_ = nullptr;
    std::vector<client::CrashLedger::Record> records_;
    std::unique_ptr<client::CrashLedger> ledger_;  // null: no client serves
    std::optional<client::Drain> drain_;
    uint64_t commits_ = 0;

    std::deque<PlannedCrash> planned_;
    Crash crash_;  // that is under way
    bool has_died_ = false;
    std::optional<Remains> remains_;
    struct Predecessor;
    std::unique_ptr<Predecessor> crashed_;
    std::optional<wire::SavedClientT> handed_over_;
    uint64_t earlier_setbacks_ = 0;
};

}  // namespace lumeofs::sim
