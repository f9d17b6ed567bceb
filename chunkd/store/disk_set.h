// SPDX-License-Identifier: Apache-2.0
// DiskSet: adds disks to a running store and takes them away, one at a time. All calls to a disk
// that is being opened run on a worker. single-thread: the chunkd loop.
#pragma once

#include <list>
#include <memory>
#include <string>

#include "chunkd/store/chunk_store.h"
#include "common/env/own_loop.h"

namespace lumeofs::store {

class DiskSet {
public:
    // `chunks_changed`: chunks have appeared or vanished as in a restart of the chunkd. All state
    // about chunks must be dropped at once.
    DiskSet(ChunkStore& store, Task chunks_changed);
    ~DiskSet();  // waits for a disk that is being opened

    // Opens or initialises `dir`, which may be that of a removed or missing disk. `commit` runs on
    // the worker, last; the disk is used only if it succeeds. Errors as ChunkStore::open.
    void open(const std::string& dir, uint64_t seed, std::function<Status()> commit, Done done);
    // The disk is out of use at once. `done` when its files are closed. Nothing on it is erased.
    void close(size_t number, Task done);

private:
    struct Opening;

    void claimed();
    void recovered();
    void finish(const Status& status);
    std::shared_ptr<Disk> placeholder(size_t number, const std::string& dir) const;
    void resolve_doubles(Disk& arrived);
    void write_records();
    void await_unused(std::list<std::shared_ptr<Disk>>::iterator disk, const Task& done);

    ChunkStore& store_;
    OwnLoop loop_;
    const Task chunks_changed_;
    std::list<std::shared_ptr<Disk>> closing_;
    std::unique_ptr<Opening> opening_;
};

}  // namespace lumeofs::store
