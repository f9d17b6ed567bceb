// SPDX-License-Identifier: Apache-2.0
// CloseReports: tells the change log of released descriptors that were open for writing.
//
// A close is reported once the file and its data are committed, so it need not wait for the name
// log. The first is sent at once, and later ones are gathered for kInterval.
// No call waits for a report, and none is sent while the log is off.
// A report that fails is not repeated: the log has the data's `written` record in any case.
// single-thread: the loop.
#pragma once

#include <vector>

#include "client/inode/inode.h"
#include "client/names/name_log.h"

namespace lumeofs::client {

class CloseReports {
public:
    static constexpr Nanos kInterval = 50 * kMillisecond;

    CloseReports(Loop& loop, MetaClient& meta, const NameLog& log)
        : loop_(loop), meta_(meta), log_(log), timer_(loop) {}

    void released(const Handle& file);
    void send_now();  // those that are ready
    void hurry();     // and each from now on: the mount is about to end
    void stop();

private:
    struct Close {
        std::weak_ptr<Inode> inode;  // gone: it has nothing left to write
        uint64_t last_change = 0;
        wire::ClosedFile file;
    };

    void send_committed();

    Loop& loop_;
    MetaClient& meta_;
    const NameLog& log_;
    std::vector<Close> waiting_;
    Nanos interval_ = kInterval;
    Nanos quiet_until_ = 0;
    size_t requests_ = 0;  // under way
    Timer timer_;
};

}  // namespace lumeofs::client
