// SPDX-License-Identifier: Apache-2.0
// ChangeEvents: all that the session knows of fuse/inotify, which raises events for the changes of
// other hosts. single-thread: the loop, but for the destructor.
#pragma once

#include "client/base/types.h"
#include "common/env/loop.h"
#include "fuse/nodes/known_nodes.h"

namespace lumeofs::fusefs {

class ChangeEvents {
public:
    // Requires: the kernel waits for no answer any more.
    virtual ~ChangeEvents() = default;

    virtual void start() = 0;  // the session serves requests
    virtual void end() = 0;
    // For a handover. True once nothing is replayed or held; until then, call it again.
    virtual bool pause() = 0;
    virtual void resume() = 0;

    // A request of the running replay. No handler sees it.
    virtual void answer(View request) = 0;
    // The kernel must not keep a program's answer about this name, since a replay may move it.
    virtual bool replays_at(const Place& place) const = 0;
    virtual void attributes_sent(const client::Attr& attr) = 0;
    // Just before a lookup or a listing is answered with this node.
    virtual void before_naming(InodeId node) = 0;
    // True: a replay is setting the file's size in the kernel, and `then` runs after it. Newer
    // attributes must not overtake it (V4).
    virtual bool delays_attributes(InodeId file, const Task& then) = 0;
    // `reply` answers the open of an execve(2), possibly later (V5).
    virtual void before_exec(InodeId file, client::HandleId handle, Task reply) = 0;
    // Passes the news on to MovedDirectories, once the event of the move is raised.
    virtual void before_following(client::DirectoryNews news) = 0;
};

}  // namespace lumeofs::fusefs
