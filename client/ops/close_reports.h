// SPDX-License-Identifier: Apache-2.0
// CloseReports: tells the change log of released descriptors that were open for writing.
//
// A close is reported once the file and its data are committed, so it need not wait for the name
// log. The first is sent at once, and later ones are gathered for kInterval.
// The leader records a close under the file's names of that moment. So before a rename or link, the
// waiting closes join the name log, which that change follows. No other call waits for a report,
// and none is sent while the change log is off.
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

    CloseReports(MetaClient& meta, NameLog& log)
        : loop_(meta.loop()), meta_(meta), log_(log), timer_(loop_) {}

    void released(const Handle& file);
    void send_now();  // those that are ready
    void hurry();     // and each from now on: the mount is about to end
    void stop();

    bool awaits_data_of(InodeId file) const;  // before precede() can report its close
    // Puts the closes whose data is committed or logged ahead of the caller's next change.
    // False: `again` is called when it is worth another try.
    bool precede(const Task& again);

private:
    struct Close {
        std::weak_ptr<Inode> inode;  // gone: it has nothing left to write
        uint64_t last_change = 0;
        wire::ClosedFile file;

        bool is_committed() const;
    };

    void send_committed();
    void request_ended();
    bool may_log() const { return loop_.now() >= refused_until_; }
    void append_to_log(const Close& close);

    Loop& loop_;
    MetaClient& meta_;
    NameLog& log_;
    std::vector<Close> waiting_;
    Nanos interval_ = kInterval;
    Nanos quiet_until_ = 0;
    Nanos refused_until_ = 0;      // before format 5, a batch cannot have closes
    size_t requests_ = 0;          // under way
    std::vector<Task> followers_;  // changes that wait for those
    Timer timer_;
};

}  // namespace lumeofs::client
