// SPDX-License-Identifier: Apache-2.0
// SignalledCalls: decides which signals interrupt a waiting request.
//
// Programs do not expect EINTR from files, and FUSE does not restart a call for SA_RESTART. So a
// SIGCHLD or a timer during a failover must not end it. The kernel reports only the first signal of
// a request, and not its number, so the caller is inspected periodically until it has its answer.
// single-thread: the loop.
#pragma once

#include <map>

#include "fuse/serving/request.h"

namespace lumeofs::fusefs {

class SignalledCalls {
public:
    SignalledCalls(Loop& loop, client::Vfs& vfs)
        : vfs_(vfs), inspection_(loop), interruption_(loop) {}

    void add(const Request& request);  // never answers it from inside
    void remove(const Request& request);
    void clear();

private:
    struct Call {
        pid_t thread = 0;
        bool ends = false;
    };

    void schedule_inspection();
    void inspect();
    void interrupt_ending();

    client::Vfs& vfs_;
    std::map<client::OpId, Call> calls_;
    Timer inspection_, interruption_;
};

}  // namespace lumeofs::fusefs
