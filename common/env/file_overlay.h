// SPDX-License-Identifier: Apache-2.0
// What is in memory of one file behind a DiskQueue: its queued writes and its fetched ranges.
// Implements Q4 and Q5 of queued_files.h. single-thread: the loop, except for Fetched::step().
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/env/file_system.h"

namespace lumeofs {

class FileOverlay {
public:
    struct Write {
        uint64_t offset = 0;
        uint64_t end = 0;
        std::vector<Buffer> parts;
    };
    using WritePtr = std::shared_ptr<const Write>;

    struct Fetched {
        uint64_t offset = 0;
        uint64_t end = 0;
        std::vector<WritePtr> newer = {};  // than what the disk may have returned
        bool ready = false;
        bool is_lent = false;  // a reader uses `data` as its own buffer
        // The rest belongs to the worker until `ready`.
        Buffer data = {};
        uint64_t read = 0;                       // less than requested at the end of the file
        uint64_t careful_until = 0;              // after an error: one block at a time
        std::map<uint64_t, Status> errors = {};  // by file offset of the block

        bool step(File& file);  // true: call again
    };
    using FetchedPtr = std::shared_ptr<Fetched>;

    WritePtr add_write(uint64_t offset, const std::vector<Buffer>& parts);
    void retire_write() { writes_.pop_front(); }
    // Before its first step. It serves reads from when it is ready until its last owner lets go.
    void begin_fetch(const FetchedPtr& range);

    bool is_being_written(uint64_t offset, uint64_t length) const;
    FetchedPtr find_fetched(uint64_t offset, uint64_t length) const;
    // Nothing: the range is not in memory.
    std::optional<Result<size_t>> read(uint64_t offset, MutableView into) const;
    // Applies the queued writes to `count` bytes from the disk, and returns the new count.
    size_t patch(uint64_t offset, MutableView into, size_t count) const;

private:
    std::list<WritePtr> writes_;
    std::vector<std::weak_ptr<Fetched>> fetched_;
};

}  // namespace lumeofs
