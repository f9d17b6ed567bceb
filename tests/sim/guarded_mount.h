// SPDX-License-Identifier: Apache-2.0
// GuardedMount: a client with the kernel and the guard around it. Programs outlive the client:
// their calls wait for its successor, which continues from the crash ledger or from a live upgrade.
//
// A call that a crash interrupts fails with EIO, unless it can be repeated.
// single-thread: the simulation.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "client/crash_ledger.h"
#include "client/drain.h"
#include "client/state_transfer.h"
#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class GuardedMount {
public:
    using Request = std::function<void(client::Vfs&, const client::StatusDone&)>;
    using Configure = std::function<void(client::ClientOptions&)>;

    GuardedMount(Cluster& cluster, const std::string& name, Configure configure);

    // `request` runs on the client's loop, and may use ledger() until it has answered.
    void call(Request request, bool is_repeatable, client::StatusDone done);
    client::CrashLedger& ledger() { return *ledger_; }

    // The calls below must come from an event of the world, not from the client's loop.
    void crash(Nanos downtime);
    // Holds new calls back, and crashes once the running ones and then `last` have been answered.
    void crash_after(Request last);
    void upgrade();  // it is given up if the client cannot be drained soon
    void unmount(const Task& done);

    bool is_serving() const { return ledger_ && !is_holding_; }
    bool is_idle() const { return running_.empty(); }
    ProcessId id() const { return process_.id; }
    // How often its clients have lost a session, a lease, a name log or a write-back.
    uint64_t setbacks() const;
    std::string state() const;  // for people

    Task on_crash = [] {};  // before the interrupted calls fail

private:
    struct Call {
        Request request;
        bool is_repeatable = false;
        client::StatusDone done;
    };

    void start();
    void await_succession(const client::StateTransfer& transfer, Nanos alive_at);
    void serve(Nanos alive_at);
    void dispatch(size_t calls);
    void run(Call call);
    void when_idle(const Task& then);
    void drain(Nanos deadline);
    void client_ended();
    void outside_loop(Task task);

    Cluster& cluster_;
    Process& process_;
    std::deque<Call> queued_;
    std::map<uint64_t, Call> running_;
    uint64_t last_call_ = 0;
    bool is_holding_ = false;
    std::vector<client::CrashLedger::Record> records_;  // the memory that the guard keeps
    std::unique_ptr<client::CrashLedger> ledger_;       // null: no client serves
    std::optional<client::Drain> drain_;
    std::optional<wire::SavedClientT> handed_over_;
    uint64_t earlier_setbacks_ = 0;
};

}  // namespace lumeofs::sim
