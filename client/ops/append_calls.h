// SPDX-License-Identifier: Apache-2.0
// AppendCalls: keeps the write lease from the first request of an append call to its last.
//
//   N14  No other client's data lands between the parts of one append call.
//
// The kernel splits a call after 256 pages or segments, or at a partial page that it has not
// cached, and does not say that more follows. It locks the inode, so a file has one call at a time.
// A recall that arrives after a request that may have been split is delayed until that call has
// ended: its thread has finished a write since, is blocked elsewhere, or has used too much
// processor time to be between two requests. The thread is inspected only while a recall waits.
// Time limits protect the other clients.
// single-thread: the loop.
#pragma once

#include <map>
#include <vector>

#include "client/coherence/pages.h"
#include "common/base/lifetime.h"

namespace lumeofs::client {

class AppendCalls {
public:
    AppendCalls(OwnLoop& loop, Inodes& inodes, Pages& pages, const ClientOptions& options)
        : loop_(loop), inodes_(inodes), pages_(pages), options_(options) {}

    void set_segments_max(uint64_t count) { segments_max_ = count; }  // of one request

    // An append request has arrived. It must be answered through the result.
    Done<uint64_t> begin(InodeId ino, Way way, DataRange assumed, Done<uint64_t> done);
    // `write` runs once the recalls that may precede the request have been obeyed.
    void admit(const InodePtr& inode, int32_t thread, Way way, const Task& write);
    void on_recall(const wire::RecallT& recall);  // passes it on to Pages
    // Before the kernel gets attributes, which it requests for each read. If its size was `raised`
    // during a call, the call's displaced pages lie inside the file until it ends (pages.h).
    void before_attributes(InodeId ino, bool raised, const Task& go);
    void tick();
    // True once no call can be in progress. Until then the thread is inspected as for a recall.
    bool await_boundary(InodeId ino);

private:
    struct Call {
        int32_t thread = 0;
        int unanswered = 0;
        bool may_continue = false;
        Nanos answered_at = 0;
        std::vector<wire::RecallT> recalls;
        Nanos recalled_at = 0;
        std::optional<ThreadState> seen;  // after the recall and the latest request
        uint64_t requests = 0;
        uint64_t ended_after = 0;  // so many requests
        bool polling = false;
        bool fills_pages = false;
        std::vector<Task> readers;  // wait for the end of that
    };

    bool may_be_running(InodeId ino, const Call& call) const;
    bool has_ended(const Call& call, const ThreadState& now) const;
    // nullopt: there was no answer in time.
    using Inspected = std::function<void(const std::optional<ThreadState>&)>;
    void inspect(int32_t thread, const Inspected& done);
    void delay(InodeId ino, Call& call, const wire::RecallT& recall);
    void poll(InodeId ino);
    void pass_on(const wire::RecallT& recall);
    void pass_recalls_on(Call& call);
    void end_filling(InodeId ino, uint64_t requests);

    OwnLoop& loop_;
    Inodes& inodes_;
    Pages& pages_;
    const ClientOptions& options_;
    std::map<InodeId, Call> calls_;
    uint64_t segments_max_ = 256;
    Lifetime lifetime_;
};

}  // namespace lumeofs::client
