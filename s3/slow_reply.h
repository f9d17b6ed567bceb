// SPDX-License-Identifier: Apache-2.0
// SlowReply: keeps a client from timing out while its call runs on another thread.
//
// A call that ends within five seconds, or before it is accepted, gets its ordinary reply. For any
// other, S3's protocol is the status 200, the XML declaration, spaces, and at last the result or
// the error. The call runs to its end even if the client leaves, so that a retry finds it done.
// single-thread: that of its connection, except for accept().
#pragma once

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>

#include "http/exchange.h"

namespace lumeofs::s3 {

class SlowReply {
public:
    // Requires: `call` returns a document of XmlWriter, and this object outlives the reply's use.
    http::Reply start(std::function<http::Reply()> call);
    void accept() { is_accepted_ = true; }

private:
    bool ends_within(std::chrono::seconds limit);
    size_t read(MutableView into);

    std::atomic<bool> is_accepted_ = false;
    std::mutex mutex_;  // guards result_ until it is set
    std::condition_variable ended_;
    std::optional<http::Reply> result_;
    std::string_view unsent_;
    bool is_sending_result_ = false;
    std::jthread worker_;  // the last member: destruction waits for the call
};

}  // namespace lumeofs::s3
