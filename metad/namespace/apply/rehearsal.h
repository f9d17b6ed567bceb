// SPDX-License-Identifier: Apache-2.0
// Rehearsal: loads the pages that committed commands need, without blocking the loop.
//
// A worker applies the commands on a second connection and rolls them back. That reads exactly the
// pages of the real apply, including those of indexes and page splits, and writes nothing, because
// SQLite keeps changed pages in memory until a commit. Its errors are ignored: the real apply meets
// them again.
//
// The worker holds SQLite's write lock. Meanwhile the loop's connection may read, but must call
// wait() before it writes or makes a checkpoint.
// single-thread: the metad loop; the second connection belongs to the worker while it runs.
#pragma once

#include <memory>
#include <vector>

#include "common/env/io_workers.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

class Rehearsal {
public:
    explicit Rehearsal(std::unique_ptr<IoWorkers> workers) : workers_(std::move(workers)) {}

    // Requires: `live` has committed, and `commands` are its next ones. `done` is a later task.
    void start(const Tables& live, const std::vector<View>& commands, Task done);
    bool is_running() const { return is_running_; }  // until `done`
    void wait();
    void close();  // before the loop's connection

private:
    bool begin(const Db& live, const Tables::Memory& memory);
    void end();

    std::unique_ptr<Db> db_;
    std::unique_ptr<Tables> tables_;
    bool is_running_ = false;
    std::unique_ptr<IoWorkers> workers_;  // ends first
};

}  // namespace lumeofs::metad
