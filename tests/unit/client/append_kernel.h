// SPDX-License-Identifier: Apache-2.0
// AppendKernel: how Linux appends to one file through its page cache, as it does for a descriptor
// with O_RDWR | O_APPEND before 6.6 (fuse_perform_write, fuse_change_attributes).
//
// - A call starts at the kernel's own size, and ends by raising that size by its own count.
// - Bytes are copied into the pages before each request. Whole pages become valid.
// - A request ends at a partial page that is not valid, which stays locked until the answer.
// - Attributes are ignored during a call, and if anything has touched the inode since the request.
// - An invalidation and a raise of the size wait for locked pages.
// single-thread: the simulation.
#pragma once

#include <deque>
#include <map>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

class AppendKernel {
public:
    using Read = std::function<void(const Bytes&)>;

    AppendKernel(Cluster& cluster, uint64_t seed, uint64_t page_bytes);
    void open(InodeId ino, uint32_t flags);
    void append(const Bytes& data, const Task& done);
    void read(const Read& done);      // the whole file
    void sendfile(const Read& done);  // the same, without asking for attributes
    void soon(Task task);

private:
    struct Page {
        Bytes bytes;
        bool valid = false;
        bool locked = false;
        std::vector<Task> waiters;
    };
    using Order = std::function<void(Task done)>;

    ClientOptions options();
    void unlock(uint64_t page);
    void send_part(const Bytes& rest, uint64_t position, const Task& done);
    void read_on(Bytes so_far, uint64_t end, const Read& done);
    void invalidate(uint64_t page, const std::vector<DataRange>& ranges, const Task& done);
    void raise(uint64_t size, const Task& done);
    void in_turn(const Order& order, const Task& done);  // as fusefs::Notifier

    ThreadState thread_{0, false, 0};
    TestClient client_;
    Prng random_;
    const uint64_t page_bytes_;
    InodeId ino_;
    HandleId handle_ = 0;
    uint64_t size_ = 0;
    uint64_t attr_version_ = 0;
    std::map<uint64_t, Page> pages_;  // by offset
    std::deque<Task> turns_;
};

}  // namespace lumeofs::client_test
