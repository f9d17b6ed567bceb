// SPDX-License-Identifier: Apache-2.0
// PageLoader: keeps the loop's SQLite connection from waiting for the disk.
//
// During an attempt (db.h), the connection reads only what the kernel's page cache has. The loader
// notes each range that is missing, and workers then read it into that cache. They discard the
// bytes, so they cannot change a result, and need no lock against commits or checkpoints.
//
// A range that was just loaded is read with an ordinary call if it is still missing. So attempts
// make progress under memory pressure, and SQLite reports a bad sector.
// single-thread: the metad loop.
#pragma once

#include <array>
#include <deque>
#include <memory>
#include <set>
#include <string>

#include "common/env/file_system.h"
#include "common/env/io_workers.h"

namespace lumeofs::metad {

class PageLoader {
public:
    enum Part : uint8_t { database, wal };
    enum class Outcome : uint8_t { done, missing, use_blocking_read };

    PageLoader(Loop& loop, FileSystem& files, std::string path);

    // Both files must exist. Closing them releases SQLite's lock on the database, so the
    // connection must be closed first. Waiting tasks survive close().
    Status open();
    void close();

    // An attempt that writes must stop at its first miss. One that reads may collect several.
    void begin_attempt(bool writes);
    void end_attempt() { misses_max_ = 0; }
    bool has_missed() const { return misses_max_ != 0 && !missed_.empty(); }
    bool must_stop() const { return missed_.size() >= misses_max_; }
    Outcome read(Part part, uint64_t offset, MutableView into);

    // Loads what the last attempt has missed, and runs `then` as a later task unless it is empty.
    void load_missed(Task then);
    // Loads the range in the background if its end is not cached.
    void read_ahead(Part part, uint64_t offset, size_t length);

private:
    struct Range {
        Part part = database;
        uint64_t offset = 0;
        size_t length = 0;
        auto operator<=>(const Range&) const = default;
    };
    void start_reads();
    void note_loaded(const Range& range);

    Loop& loop_;
    FileSystem& file_system_;
    const std::string path_;
    std::array<std::unique_ptr<File>, 2> files_;
    std::array<bool, 2> reads_ahead_{};
    bool is_supported_ = true;
    size_t misses_max_ = 0;  // 0 outside an attempt
    size_t width_ = 2;       // ranges that one attempt loads in parallel; follows the disk's speed
    std::set<Range> missed_;
    std::deque<std::pair<Range, Task>> queue_;
    size_t running_ = 0;
    std::set<Range> loaded_;  // since the workers were last idle
    std::deque<Range> load_order_;
    std::set<Range> unreadable_;
    std::unique_ptr<IoWorkers> workers_;  // ends before files_
};

}  // namespace lumeofs::metad
