// SPDX-License-Identifier: Apache-2.0
// DiskSet: adds disks to a running store and takes them away. All calls to a disk that is being
// opened run on a worker of its own, so one that hangs delays nothing else.
// single-thread: the chunkd loop.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <string>

#include "chunkd/store/chunk_store.h"
#include "common/env/io_workers.h"
#include "common/env/own_loop.h"

namespace lumeofs::store {

class DiskSet {
public:
    // `chunks_changed`: chunks have appeared or vanished as in a restart of the chunkd. All state
    // about chunks must be dropped at once.
    DiskSet(ChunkStore& store, Task chunks_changed);
    ~DiskSet();  // abandons disks that are being opened, which is as safe as a crash

    // Opens or initialises `dir`, which may be that of a removed or missing disk. `prepare` runs on
    // the worker, last, and may outlive this object. Errors as ChunkStore::open.
    // After a success, attach() or drop() must follow before `dir` is opened again.
    void open(const std::string& dir, uint64_t seed, std::function<Status()> prepare, Done done);
    Status attach(const std::string& dir);  // after an error, the disk is listed as failed
    void drop(const std::string& dir);
    const std::string& opened_uuid(const std::string& dir) const { return openings_.at(dir).uuid; }
    // The disk is out of use at once. `done` when its files are closed. Nothing on it is erased.
    void close(size_t number, Task done);
    // Writes to each disk in use. `done` when all have answered, failed or stalled.
    void probe(const Task& done);

private:
    struct Job;
    struct Opening {
        std::shared_ptr<Job> job;
        Done done;
        std::unique_ptr<IoWorkers> workers;
        std::string uuid = {};  // once it is claimed
    };

    void claimed(const std::string& dir);
    void opened(const std::string& dir, const Status& status);
    uint32_t number_for(const std::string& dir) const;
    std::shared_ptr<Disk> placeholder(size_t number, const std::string& dir) const;
    void resolve_doubles(Disk& arrived);
    void write_records();
    void await_unused(std::list<std::shared_ptr<Disk>>::iterator disk, const Task& done);

    ChunkStore& store_;
    OwnLoop loop_;
    const Task chunks_changed_;
    std::list<std::shared_ptr<Disk>> closing_;
    std::map<std::string, Opening> openings_;
};

}  // namespace lumeofs::store
