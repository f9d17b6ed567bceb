// SPDX-License-Identifier: Apache-2.0
// ChangeReader: follows the change log below the mount's root, a page at a time.
//
// It leaves out the records of this mount's sessions, whose events the kernel has raised by itself.
// Its waiting query bypasses MetaClient, where it would keep a handover from ever finding the
// client idle. single-thread: the loop.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <set>

#include "client/rpc/meta_client.h"
#include "common/base/lifetime.h"
#include "fuse/serving/replay_barrier.h"

namespace lumeofs::fusefs {

class ChangeReader {
public:
    // It continues at the barrier's cursor, or else at the end of the log.
    ChangeReader(
        Loop& loop, client::MetaClient& meta, ReplayBarrier& barrier, InodeId root, Task arrived);
    void end();

    const wire::ChangeRecordT* next() const;  // null: `arrived` is called when there is one
    void pass();                              // that record is done
    bool has_reached_end() const { return has_reached_end_; }  // at some time
    bool is_log_off() const { return is_log_off_; }
    Nanos lag() const;

private:
    void read();
    void read_later(const Status& failure);
    void take(wire::ChangePageT& page);
    void finish_page();

    Loop& loop_;
    client::MetaClient& meta_;
    ReplayBarrier& barrier_;
    const InodeId root_;
    const Task arrived_;
    std::set<uint64_t> own_sessions_;
    std::deque<std::unique_ptr<wire::ChangeRecordT>> records_;
    uint32_t generation_ = 0;
    uint64_t page_end_ = 0;
    bool is_last_page_ = false;
    bool has_reached_end_ = false;
    bool is_log_off_ = false;
    std::optional<Nanos> failing_since_;
    Errc last_failure_ = Errc::ok;
    Timer timer_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::fusefs
