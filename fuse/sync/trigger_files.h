// SPDX-License-Identifier: Apache-2.0
// TriggerFiles: the hidden files that serve as triggers (README.md). It runs the calls that arm and
// close them, and answers every request about them, also about those of a crashed client.
// single-thread: the loop, but for the destructor.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "client/base/view_numbers.h"
#include "fuse/nodes/job_thread.h"
#include "fuse/serving/session.h"
#include "fuse/sync/trigger_calls.h"

namespace lumeofs::fusefs {

class TriggerFiles {
public:
    // Between the numbers of views and those of KnownNodes.
    static constexpr uint64_t kFirstNode = uint64_t{0xfffe} << 48, kNodes = uint64_t{1} << 47;
    static_assert(client::ViewNumbers::kFirst + client::ViewNumbers::kCount <= kFirstNode &&
                  kFirstNode + kNodes <= KnownNodes::spare_number());

    struct Events {
        client::StatusDone armed;
        std::function<void(bool is_own)> fired;
    };
    TriggerFiles(RealLoop& loop, Session& session, Events events);

    void arm();  // requires: no trigger is armed, and no arming runs
    bool answer(View request);
    // Null, or a task that answers the write-backs so far, and closes their triggers.
    Task take_write_backs();
    bool has_write_backs() const { return !write_backs_.empty(); }
    void close();  // also ends an arming, without an event
    bool is_closed() const;
    void end();

private:
    using Thread = JobThread<TriggerCalls>;
    struct Attempt {
        std::shared_ptr<Arming> shared;
        int number = 0;
        bool holds = true;   // the next two
        uint64_t write = 0;  // requests
        std::array<uint64_t, kTriggerPages> reads = {};
        bool has_fired = false;
        bool is_synchronous = false;  // the write has cleaned the inode again
    };

    void try_arming(int number);
    void run_step(int (TriggerCalls::*step)(Arming&), std::function<void(int error)> next);
    void release_requests();
    void end_attempt(int error);
    bool is_being_armed(uint64_t node) const { return attempt_ && attempt_->shared->node == node; }
    void answer_node(const fuse_in_header& header, View request);
    void on_write_back(const fuse_in_header& header);
    void on_read(uint64_t unique, uint64_t page);
    void answer_read(size_t page);
    void answer_write();
    void answer_attributes(uint64_t unique, uint64_t node);
    void run(Thread::Job job, Thread::Done done = {});
    void run_next();

    Session& session_;
    const Events events_;
    const uint64_t first_node_;  // of this client
    uint64_t next_node_;
    uint64_t armed_ = 0;
    std::optional<Attempt> attempt_;
    std::map<uint64_t, uint64_t> write_backs_;  // the nodes of unanswered SETATTRs, by request
    std::vector<uint64_t> untaken_;             // of those requests
    std::deque<std::pair<Thread::Job, Thread::Done>> jobs_;
    bool has_ended_ = false;
    Thread thread_;
};

}  // namespace lumeofs::fusefs
