// SPDX-License-Identifier: Apache-2.0
// KernelSync: makes sync(2) and syncfs(2) wait until the mount's changes are durable. It learns of
// them by FUSE_SYNCFS, or else by a trigger (fuse/sync/README.md).
//
//   Y1  A mount that cannot learn of them has no private directories, unless `sole_writer` or
//       `nosyncfs` asks for them.
//
// single-thread: the loop, but for the destructor.
#pragma once

#include <memory>
#include <string>
#include <unordered_set>
#include <utility>

#include "client/base/types.h"
#include "fuse/kernel/device.h"
#include "fuse/serving/sync_trigger.h"

namespace lumeofs::fusefs {

class KernelSync {
public:
    explicit KernelSync(Session& session) : session_(session) {}

    // Before the first request. `tested` is called once obstacle() is known, or after a moment.
    void start(RealLoop& loop, const InitFlags& flags, const Task& tested);
    void log_obstacle();  // from now on, each new one that affects a change is logged too
    void end();

    const Status& obstacle() const;  // why these calls do not wait
    client::Deferred limit(client::Deferred wanted) const;

    // The barrier of `lumeofs sync`, but it leaves the report of a loss for that command.
    void run_barrier(client::Caller caller, client::StatusDone done);

    // --- for the trigger
    bool answer(View request) { return trigger_ && trigger_->answer(request); }
    bool admits(const RawFacts& request) { return !request.leaves_changes || admits_change(); }
    template <typename F>
    void admit(const RawFacts& request, F body) {
        admits(request) ? body() : trigger_->wait(std::move(body));
    }
    // While this is true, no change may return from memory.
    bool is_late() const { return trigger_ && trigger_->is_late(); }
    // For the changes that neither limit() nor client::Sync governs.
    template <typename Done>
    Done committed_if_late(Done done) {
        if (!is_late()) return done;
        return [this, done](const auto& result) { flush([=] { done(result); }); };
    }
    // A store into a mapping makes no request, so a handle that allows one keeps the trigger armed.
    void opened(client::HandleId handle, uint32_t flags);
    void released(client::HandleId handle) { mappers_.erase(handle); }
    bool is_idle() const;
    bool pause() { return !trigger_ || trigger_->close(); }  // for a drain; true once it has paused
    void resume();

private:
    bool admits_change();
    void flush(const Task& done);

    Session& session_;
    Status obstacle_;  // without a trigger
    std::unique_ptr<SyncTrigger> trigger_;
    std::unordered_set<client::HandleId> mappers_;
    bool logs_ = false;
    std::string logged_;
};

}  // namespace lumeofs::fusefs
