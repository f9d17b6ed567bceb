// SPDX-License-Identifier: Apache-2.0
// SyncTrigger: the interface of fuse/sync, which learns of sync(2) and syncfs(2) on kernels that
// send no request for them. single-thread: the loop, but for the destructor.
#pragma once

#include <memory>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/env/real_loop.h"

namespace lumeofs::fusefs {

class Session;

class SyncTrigger {
public:
    // Requires: end() was called, and the kernel waits for no answer any more.
    virtual ~SyncTrigger() = default;

    virtual bool answer(View request) = 0;  // false: it is not about a trigger
    // A change is about to run. False: it must go through wait().
    virtual bool admits() = 0;
    virtual void wait(Task change) = 0;
    virtual bool is_late() const = 0;  // changes run without a trigger, and must be committed
    virtual const Status& failure() const = 0;  // of the last attempt to arm one
    // Requires: the mount holds no changes. Call it until it returns true.
    virtual bool close() = 0;
    virtual void end() = 0;
};

// The error says why this mount can have none.
Result<std::unique_ptr<SyncTrigger>> create_sync_trigger(RealLoop& loop, Session& session);

}  // namespace lumeofs::fusefs
