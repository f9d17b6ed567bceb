// SPDX-License-Identifier: Apache-2.0
// The requests of the control channel (common/admin/mount_control.h), for a caller who is known.
// Each answers once, and does not wait for an outage to end. single-thread: the loop.
#pragma once

#include "client/vfs.h"
#include "common/admin/api.h"
#include "fuse/serving/activity.h"

namespace lumeofs::fusefs {

struct ControlRequest {
    ProcessFacts user;
    InodeId directory;
    client::HandleId handle = 0;
    std::string route;
    Json arguments;
};

void show_activity(Loop& loop,
                   client::Vfs& vfs,
                   Activity& activity,
                   const ControlRequest& request,
                   const ApiDone& done);
ApiAnswer read_operations(Loop& loop, Activity& activity, const ControlRequest& request);
// The commands about files. The leader decides what the user may see and do.
void ask_leader_for_user(Loop& loop,
                         client::Vfs& vfs,
                         const ControlRequest& request,
                         const ApiDone& done);

}  // namespace lumeofs::fusefs
