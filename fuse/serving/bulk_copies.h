// SPDX-License-Identifier: Apache-2.0
// BulkCopies: the calls to /dev/fuse in which the kernel copies much data, made by workers of the
// loop. One request is read at a time, so requests keep their order. single-thread: the loop.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "client/base/types.h"
#include "common/env/loop.h"
#include "fuse/kernel/convert.h"

namespace lumeofs::fusefs {

class BulkCopies {
public:
    explicit BulkCopies(Loop& loop) : loop_(loop) {}
    ~BulkCopies() { wait(); }
    BulkCopies(const BulkCopies&) = delete;
    BulkCopies& operator=(const BulkCopies&) = delete;

    // Reads the next request into `buffer`, if there is one. `ready` follows, unless another
    // read has been started by then.
    void start_receive(fuse_session* session, Buffer buffer, Task ready);
    bool is_receiving() const { return shared_->receiving; }
    // That of fuse_session_receive_buf(). Waits for the worker. Nothing: no read was started.
    std::optional<int> take_received();

    static void reply_now(fuse_req_t req, const client::ReadData& data);
    void reply(fuse_req_t req, client::ReadData data);

    size_t under_way() const;  // requests that only a worker knows
    void wait();               // until no worker uses the session

private:
    struct Shared {
        uint64_t receives = 0;  // these two belong to the loop
        bool receiving = false;
        std::mutex mutex;  // guards the rest
        std::condition_variable changed;
        size_t jobs = 0;
        std::optional<int> received;
    };

    void run(const std::function<std::optional<int>()>& call, Task done);

    Loop& loop_;
    const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace lumeofs::fusefs
