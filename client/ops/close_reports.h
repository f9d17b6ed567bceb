// SPDX-License-Identifier: Apache-2.0
// CloseReports: tells the change log of released descriptors that were open for writing.
//
// A close is reported once the file and its data are committed, so it need not wait for the name
// log. The first is sent at once, and later ones are gathered for kInterval.
// The leader records a close under the file's names of that moment, so a rename or link at the
// leader follows a flush(). No other call waits for a report, and none is sent while the change log
// is off. A report that fails is not repeated: the log has the data's `written` record in any case.
// single-thread: the loop.
#pragma once

#include <deque>
#include <set>
#include <vector>

#include "client/inode/inode.h"
#include "client/names/name_log.h"

namespace lumeofs::client {

class CloseReports {
public:
    static constexpr Nanos kInterval = 50 * kMillisecond;

    CloseReports(MetaClient& meta, NameLog& log)
        : loop_(meta.loop()), meta_(meta), log_(log), timer_(loop_) {}

    void released(const Handle& file);
    void send_now();  // those that are ready
    void hurry();     // and each from now on: the mount is about to end
    void stop();

    bool is_idle() const { return waiting_.empty() && requests_.empty(); }
    // Waits for the name log, and then for the reports of all closes whose data is committed.
    // An error is that of the name log.
    void flush(StatusDone done);

private:
    struct Close {
        std::weak_ptr<Inode> inode;  // gone: it has nothing left to write
        uint64_t last_change = 0;
        wire::ClosedFile file;
    };
    struct Flush {
        uint64_t last_request = 0;
        StatusDone done;
    };

    void send_committed();
    bool send_request();  // false: no close is ready
    void end_flushes();

    Loop& loop_;
    MetaClient& meta_;
    NameLog& log_;
    std::vector<Close> waiting_;
    Nanos interval_ = kInterval;
    Nanos quiet_until_ = 0;
    uint64_t last_request_ = 0;
    std::set<uint64_t> requests_;  // under way
    std::deque<Flush> flushes_;
    Timer timer_;
};

}  // namespace lumeofs::client
