// SPDX-License-Identifier: Apache-2.0
// HashThread: hashes a large body while its connection receives and writes the next pieces.
// It shares the write buffers, and stays at most 8 MiB behind.
// single-thread: that of its connection, which may wait.
#pragma once

#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

#include "common/base/bytes.h"
#include "s3/protocol/body.h"

namespace lumeofs::s3 {

class HashThread {
public:
    // Null if the body is small, or enough other bodies have a thread to keep the processors busy.
    static std::unique_ptr<HashThread> start(Body& body);
    HashThread(Body& body, std::shared_ptr<void> place);

    void add(const Buffer& piece);

private:
    void run(Body& body, const std::stop_token& stop);

    const std::shared_ptr<void> place_;
    std::mutex mutex_;
    std::condition_variable_any changed_;
    std::deque<Buffer> pieces_;
    std::jthread thread_;  // the last member: destruction waits until all pieces are hashed
};

}  // namespace lumeofs::s3
