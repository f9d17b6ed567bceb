// SPDX-License-Identifier: Apache-2.0
// Drain: brings a client to the state in which another process can take over its session.
//
//   U1  A drained client holds nothing (client/holdings.h) and has no request in progress, and its
//       kernel caches nothing under a lease. Only handles, locks and the record of losses remain.
//
// The caller holds back new requests, except those for which needs_request() is true. Reads and
// lock waits may stay unanswered: the successor repeats them. single-thread: the loop.
#pragma once

#include <string>

#include "client/vfs.h"

namespace lumeofs::client {

class Drain {
public:
    explicit Drain(Vfs& vfs) : mount_(vfs.parts()) {}

    // Does what needs no pause: stops the kernel's caching of names, and starts write-back.
    void prepare();
    bool is_prepared() const;
    // How long the amount of unwritten changes has not reached a new low since prepare().
    Nanos stalled_for();

    // Call it repeatedly during the pause. Returns what it still waits for, or "" once U1 holds.
    // `passes_pages`: the successor can take over the pages that programs store into.
    std::string step(bool passes_pages = true);
    // The kernel cannot give up the file's pages unless such requests are served.
    bool needs_request(InodeId ino) const;
    // The next write may continue an append call, which must stay in one piece (N14).
    bool may_be_appending(InodeId ino);

    void end_pause();  // the client serves again, and stays prepared
    void cancel();

private:
    Mount& mount_;
    std::shared_ptr<bool> flushed_;
    uint64_t least_left_ = 0;
    Nanos progressed_at_ = 0;
};

}  // namespace lumeofs::client
