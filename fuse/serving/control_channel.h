// SPDX-License-Identifier: Apache-2.0
// ControlChannel: the mount's end of common/admin/mount_control.h. It identifies the caller, and
// keeps one conversation for each open directory.
//
// The leader's page cursors stay here, because they are the times of other users' removals. The
// caller gets a page number instead. A live upgrade ends all conversations.
// single-thread: the loop.
#pragma once

#include "common/base/lifetime.h"
#include "common/env/side_threads.h"
#include "fuse/serving/control_routes.h"
#include "fuse/serving/request.h"

namespace lumeofs::fusefs {

class ControlChannel {
public:
    ControlChannel(RealLoop& loop, client::Vfs& vfs);
    ~ControlChannel();  // requests that still wait get EIO

    Activity& activity() { return activity_; }
    void receive(const RequestPtr& request,
                 InodeId directory,
                 client::HandleId handle,
                 View message);
    void write_checked(const Request& request, InodeId directory);
    void closed(client::HandleId handle);

private:
    struct Conversation {
        uint32_t uid = 0;
        pid_t thread = 0;
        InodeId directory;
        Nanos used_at = 0;
        RequestPtr waiting = {};
        std::unique_ptr<SideJob> lookup = {};
        bool may_write = false;
        std::string reply = {};  // the part that was not fetched yet
        uint64_t page = 0;
        Json cursor = {};
    };

    bool make_room(uint32_t uid);
    void run(ControlRequest request);
    void answer(client::HandleId handle, ApiAnswer result);
    static void send_piece(Conversation& talk, Request& request);

    RealLoop& loop_;
    client::Vfs& vfs_;
    SideThreads threads_{loop_};
    Activity activity_{loop_, threads_};
    std::map<client::HandleId, Conversation> conversations_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::fusefs
