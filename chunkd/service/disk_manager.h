// SPDX-License-Identifier: Apache-2.0
// DiskManager: carries out `lumeofs disk` on this chunkd, and takes up disks that are mounted late.
//
// Invariants: a disk gets chunks only after the disks file lists it, and a working disk leaves that
// file only when it is empty or was declared lost. No disk is ever erased.
//
// Orders run one at a time, and may be repeated. Opening a disk can take minutes or hang, so it has
// a queue per directory, and only the steps that change the disks file are orders.
// A path names a data directory, its store, or the mount point above a directory `lumeofs`. Files
// are touched only by workers.
// single-thread: the chunkd loop.
#pragma once

#include <deque>
#include <map>

#include "chunkd/service/disk_check.h"
#include "chunkd/service/disks_file.h"
#include "chunkd/store/disk_set.h"
#include "chunkd/store/moves/mover.h"

namespace lumeofs::chunkd {

struct ManagedDisk {
    size_t number = 0;
    std::string dir;  // the data directory
    store::DiskInfo info;
    std::string_view state;
};

class DiskManager {
public:
    struct Parts {
        Loop& loop;
        FileSystem& fs;
        store::ChunkStore& store;
        NodeIdentity& identity;
        std::shared_ptr<EncryptionGate> encryption;
        Prng prng;
        Task disks_changed;
        Task chunks_changed;  // see store::DiskSet
    };
    using Done = store::Done;

    DiskManager(Parts parts, DisksFile file);
    // Moves wait for a registration, which names the disks that were rolled back. Before it, they
    // would take outdated chunks out of doubt, and advance the log that reveals the rollback.
    void note_registered() { mover_.set_paused(false); }

    // Class 0 stands for the detected one. A replacement inherits an assigned class.
    void add(const std::string& path, bool anyway, const Done& done, StorageClass assigned = {});
    void set_class(const std::string& path, StorageClass assigned, const Done& done);
    void replace(const std::string& path, const std::string& with, bool anyway, const Done& done);
    void remove(const std::string& path, bool lost, const Done& done);
    void drain(const std::string& path, bool on, const Done& done);
    void balance(bool on, const Done& done);
    void probe_all(const Task& done) { set_.probe(done); }

    std::vector<ManagedDisk> disks() const;
    Result<std::string> directory_of(const std::string& path) const;  // also of a new disk
    store::MoveProgress progress() const;

private:
    using Order = std::function<void(const Done&)>;
    using Queue = std::deque<Task>;  // the first one is running
    struct Probe {
        bool running = false;
        Nanos not_before = 0;
    };

    Status check_accepts(const Queue& queue) const;
    void submit(const Order& order, const Done& done);
    void submit_opening(const std::string& dir, const Order& opening, const Done& done);
    void enqueue(Queue& queue, const Order& order, const Done& done);
    void on_worker(std::function<Status()> call, const Done& done);
    void save(DisksFile file, const Done& done);
    void apply_file();
    Result<ManagedDisk> find(const std::string& path) const;
    std::string store_dir_of(const std::string& dir) const;
    Status check_can_drain(const ManagedDisk& disk, bool needs_space) const;
    void add_now(DiskCandidate candidate, StorageClass assigned, bool balances, const Done& done);
    void open(const std::string& dir, const Order& record, const Done& done);
    void remove_now(const std::string& path, bool lost, const Done& done);
    void detach(const ManagedDisk& disk, const Done& done);
    void close_disk(const ManagedDisk& disk, const Task& done);
    void watch();
    void probe(const std::string& dir, bool is_new);

    Parts parts_;
    OwnLoop loop_;
    DisksFile file_;
    Queue orders_;
    std::map<std::string, Queue> openings_;  // by data directory
    std::string closing_;                    // a data directory
    std::map<std::string, Probe> probes_;
    std::unique_ptr<IoWorkers> workers_;
    store::DiskSet set_;
    store::Mover mover_;
    Timer watch_timer_{loop_};
};

}  // namespace lumeofs::chunkd
