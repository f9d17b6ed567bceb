// SPDX-License-Identifier: Apache-2.0
// SimDisk: the file system of one simulated machine, in memory, that forgets what was not synced.
//
// It promises what common/env/file_system.h promises and no more. At a power cut
//  - each 4 KiB page written since its file's last sync is, by the seed, lost, kept, or torn at 512
//    byte sectors; a file's new size is kept or not;
//  - names made, renamed or removed since sync_dir() of their directory are kept or not, each
//    change on its own or as a prefix (a rename is one change).
// While the power is off every call fails with Errc::io and no handle from before works again.
// single-thread: the test or the simulator.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/base/prng.h"
#include "common/env/file_system.h"
#include "tests/support/world/disk_model.h"
#include "tests/support/world/sim_pages.h"

namespace lumeofs::sim {

enum class DiskOp : uint8_t {
    read,
    write,
    sync,
    truncate,
    allocate,
    create,
    rename,
    remove,
    sync_dir,
    space,
    cold_read
};

// Makes matching calls fail. `path` matches if it is part of the file's path; "" matches all.
struct DiskFault {
    DiskOp op = DiskOp::sync;
    std::string path;
    Errc error = Errc::io;
    uint64_t after = 0;           // so many matching calls succeed first
    uint64_t times = UINT64_MAX;  // then so many fail
};

class SimDisk final : public FileSystem {
public:
    explicit SimDisk(uint64_t capacity_bytes = uint64_t{64} << 30);
    ~SimDisk() override;

    // --- faults ---------------------------------------------------------------------------------
    // Decides what survives and turns the power off. Locks are released.
    void power_cut(uint64_t seed);
    void power_on();
    bool powered() const { return powered_; }
    // The power fails during the `op`-th changing call from now (1 = the next one): that call and
    // all later ones fail, what it did is as uncertain as anything unsynced. power_cut() must
    // follow.
    void fail_power_after(uint64_t op);
    // Called once when that happens (the simulator then ends the machine's processes).
    void set_power_lost_hook(std::function<void()> hook) { power_lost_ = std::move(hook); }
    uint64_t changes() const { return changes_; }  // changing calls so far
    void inject(DiskFault fault) { faults_.push_back(std::move(fault)); }
    void clear_faults() { faults_.clear(); }
    // Other programs take or give back the rest of the disk.
    void set_capacity(uint64_t bytes) { capacity_ = bytes; }
    // Syncs say that they are done and do nothing, as disks do that keep what they have in a cache.
    void set_lying(bool lying) { lying_ = lying; }
    // The speed of the disk that holds `dir`, for calls through make_workers().
    DiskModel& model(const std::string& dir) { return models_[dir.substr(0, dir.find('/', 1))]; }
    DiskModel* working_model() const { return working_; }  // null: the call blocks the loop
    // Called before every call: a slow disk takes its time there.
    void set_delay_hook(std::function<void(DiskOp)> hook) { delay_ = std::move(hook); }
    // Drops each page of the files with `part` in their path from the page cache, with a chance of
    // one in `one_in`. A read of such a page calls the delay hook with DiskOp::cold_read.
    void evict(std::string_view part, Prng& random, uint64_t one_in = 1);
    // Rot: flips one bit of what is stored; false if the file has no such byte.
    bool flip_bit(const std::string& path, uint64_t offset, int bit);
    // A bad sector: no read gets past it until something is written there.
    bool spoil(const std::string& path, uint64_t offset);
    // Takes a whole tree away, or empties it, as a disk that was not mounted.
    void lose_tree(const std::string& dir);
    // Takes one file away, as a repair tool or a hand would.
    void lose_file(const std::string& path);
    // The bytes of a file, and other ones in their place: no fault or power cut touches these
    // calls.
    Bytes content(const std::string& path) const;
    void put(const std::string& path, View bytes);
    // Zeros from an offset on, of the same size.
    void blank(const std::string& path, uint64_t from);
    // Everything as it is now, and back to it. No process may be running then.
    struct Image;
    std::shared_ptr<const Image> image() const;
    void restore(const Image& image);
    uint64_t size_of(const std::string& path) const;  // 0: no such file
    // Ends all locks and handles as the death of the process would; what it wrote stays.
    void kill_process();
    uint64_t syncs() const { return syncs_; }
    std::vector<std::string> files(std::string_view part = "") const;  // paths with it, sorted
    uint64_t used_bytes() const;

    // --- FileSystem -----------------------------------------------------------------------------
    Result<std::unique_ptr<File>> open(const std::string& path,
                                       const OpenOptions& options) override;
    Status make_dirs(const std::string& path) override;
    Result<std::vector<std::string>> list(const std::string& dir) override;
    Result<bool> exists(const std::string& path) override;
    Status rename(const std::string& from, const std::string& to) override;
    Status remove(const std::string& path) override;
    Status sync_dir(const std::string& dir) override;
    Result<DiskSpace> space(const std::string& dir) override;
    Result<std::unique_ptr<FileLock>> lock(const std::string& path) override;
    std::unique_ptr<IoWorkers> make_workers(Loop& loop, const std::string& dir) override;

private:
    friend class SimFile;
    friend class SimLock;

    static constexpr uint64_t kPage = SimPages::kPage;
    struct Inode {
        SimPages pages;
        uint64_t size = 0;
        uint64_t durable_size = 0;
        std::set<uint64_t> unreadable = {};  // pages with a bad sector
        std::set<uint64_t> holes = {};       // punched pages; a power cut does not undo a punch
        std::set<uint64_t> evicted = {};
        uint64_t page_count() const { return (size + kPage - 1) / kPage; }
    };
    using InodeRef = std::shared_ptr<Inode>;
    struct NameChange {  // one directory operation, not yet synced
        std::set<std::string> dirs;
        std::map<std::string, InodeRef> to;  // null = no such name afterwards
    };

    Status check(DiskOp op, const std::string& path, bool changes);
    void change_names(NameChange change);
    static void settle_inode(Inode& inode, Prng& random);
    void settle_names(Prng& random);

    const uint64_t total_;
    uint64_t capacity_;
    bool powered_ = true;
    uint64_t generation_ = 1;  // handles of older ones are dead
    uint64_t changes_ = 0;
    uint64_t power_fails_at_ = 0;
    bool lying_ = false;
    std::map<std::string, DiskModel> models_;  // by top-level directory
    DiskModel* working_ = nullptr;
    bool failing_now_ = false;  // the call under way is the one during which the power fails
    uint64_t syncs_ = 0;
    std::function<void()> power_lost_;
    std::function<void(DiskOp)> delay_;
    std::vector<DiskFault> faults_;
    std::map<std::string, InodeRef> names_;
    std::map<std::string, InodeRef> durable_names_;
    std::vector<NameChange> name_changes_;
    std::set<std::string> dirs_;
    std::set<std::string> locks_;
};

struct SimDisk::Image {
    std::map<std::string, Inode> files;
    std::set<std::string> dirs;
};

}  // namespace lumeofs::sim
