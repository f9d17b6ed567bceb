// SPDX-License-Identifier: Apache-2.0
// Kernel: what Linux does between programs and a mount, as far as locks and pages go.
//
// - A page is locked while it is read or written back. A store into it sends nothing.
// - Whoever has faulted runs a moment after the answer: the page may be gone again.
// - A sweep goes from page to page, waits for locked ones and writes dirty ones back.
// - Most clients can also have the dirty pages written back, which keeps them.
// - close(2) sends FLUSH, and RELEASE some time after it has returned.
//
// Of a page only the first eight bytes count. It dies with its client. single-thread: the
// simulation.
#pragma once

#include <map>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class Kernel {
public:
    struct File {
        InodeId ino;
        client::HandleId handle = 0;
        bool writes = false;
    };
    struct Page {
        uint64_t value = 0;
        bool filled = false;
        client::HandleId dirty = 0;  // through this one
        bool locked = false;
        std::vector<Task> waiters;
    };
    using Place = std::pair<InodeId, uint64_t>;  // and offset

    Kernel(Process& client, Prng random);

    void open(const client::Caller& caller,
              InodeId ino,
              bool writes,
              const client::Done<File>& done);
    void close(const File& file, uint64_t process, const Task& done);
    // Through a mapping. Null: SIGBUS.
    void touch(const File& file, uint64_t offset, const std::function<void(Page*)>& use);
    // Past the pages.
    void read(const File& file, uint64_t offset, const client::Done<uint64_t>& done);
    void write(const client::Caller& caller,
               const File& file,
               uint64_t offset,
               uint64_t value,
               const client::StatusDone& done);
    void fsync(const File& file, const client::StatusDone& done);

    const std::map<Place, Page>& pages() const { return pages_; }

private:
    void soon(Task task);
    void unlock(Place place, bool stays);
    // All pages of the file from there on that lie in the ranges.
    void write_back(Place from,
                    const std::vector<client::DataRange>& ranges,
                    bool drop,
                    const Task& done);

    Loop& loop_;
    client::Vfs& vfs_;
    Prng random_;
    std::map<Place, Page> pages_;
};

}  // namespace lumeofs::sim
