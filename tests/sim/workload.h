// SPDX-License-Identifier: Apache-2.0
// Actors: each does one random operation after the other on one client and knows what must come
// out.
//
// Private files (a directory per actor): a reference file system, exact to the byte. After the
// client died or lost its session the directory must be as it was at some moment since the last
// fsync, and every byte as it was synced or as some later write left it; what is found then counts.
// In some runs half of them begin just below the end of a chunk, behind a hole.
// Shared files: every actor of every client writes and reads whole pages, see history.h.
// A log to which everybody appends: what was answered is there once (workload_log.cc).
// Clones: of private files onto each other; of shared files, to freeze them (workload_clones.cc).
// A lock file, made with O_EXCL and removed again: two holders at once are a violation.
// Modes, set while a file is written: what any client sees of them, see modes.h.
// Actor is large on purpose: each operation is a method, and all recover in the same way.
// single-thread: the simulation.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/lifetime.h"
#include "tests/sim/history.h"
#include "tests/sim/modes.h"
#include "tests/sim/pending_files.h"
#include "tests/sim/private_file.h"
#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

inline constexpr uint32_t kReadWrite = 2;  // of open

// State that the actors of all clients share.
// Shared is large on purpose: it has a switch for each kind of program.
struct Shared {
    History history;
    Modes modes;
    InodeId directory;  // 0: nobody made it yet
    struct Hold {       // of the lock file
        int actor = 0;
        Nanos got = 0;
        Nanos let_go = INT64_MAX;  // when the removal was asked for
    };
    std::vector<Hold> holds;
    std::map<int, InodeId> inodes;  // of the shared files
    struct Record {  // of the log that everybody appends to; their numbers count from 1
        size_t client = 0;
        uint64_t epoch = 0;
        Nanos answered = INT64_MAX;
        bool durable = false;
    };
    std::vector<Record> records;
    // The seed's own mix.
    int files = 3;                        // that are shared
    uint64_t share = 36;                  // of 100 operations go to them
    uint64_t truncates = 0;               // of 100 of those change a size
    uint64_t keep_open = 0;               // of 100 leave their file open
    uint64_t appends = 0;                 // of 100 go to the log
    uint64_t clones = 0;                  // of 100 make one
    Nanos pause_max = 30 * kMillisecond;  // between two operations, mostly
    bool is_brief = false;
    bool behind_hole = false;
    bool lockers = false, namers = false, actors_rest = false;
    bool snapshots = false, quotas = false, trash = false;  // keepers.h
    bool owner_quotas = false;  // the fillers run into a group's quota instead of a directory's
    bool launchers = false, uploaders = false, maintainer = false;
    bool stripers = false, appenders = false, pollers = false, loaders = false;
    bool publishers = false;                            // and claimers
    std::function<void(size_t client)> disturb_client;  // by any fault; may be unset
    std::function<void(size_t client)> kill_client;     // in a moment; may be unset
    std::function<void(size_t client)> cut_client;      // at once; likewise
    std::function<void(size_t client)> isolate_client;  // from all servers; set: depositors run
    uint64_t sparse_chunks = 0;  // somebody writes a byte into each of so many, then syncs once
};

class Actor {
public:
    static constexpr int kSharedFiles = 3;
    static constexpr uint64_t kSharedPages = 48;
    static constexpr int kLastSteps = 8;  // private operations after the end of all trouble

    Actor(Cluster& cluster, Shared& shared, size_t client, int number, uint64_t seed);

    // Begins, or goes on after the client was started again.
    void client_started();
    void client_died();
    // No new operations; finished() when the last one is through and the final checks are.
    void finish();
    bool finished() const { return finished_; }
    uint64_t operations() const { return operations_; }
    std::string state() const;  // for people: what it is doing

private:
    using FilePtr = std::shared_ptr<PrivateFile>;
    using Names = std::map<std::string, FilePtr>;  // null: a directory
    using Step = std::function<void()>;

    client::Vfs& vfs() { return *cluster_.client(client_).vfs; }
    Process& process() { return cluster_.client(client_); }
    uint64_t epoch();
    // Wraps a callback: dropped when the client died; an error because the session was lost leads
    // to recover(); any other that `allowed` does not name is a violation.
    template <typename T>
    std::function<void(Result<T>)> want(std::function<void(T)> next,
                                        std::vector<Errc> allowed = {},
                                        std::function<void()> instead = {});
    std::function<void(Status)> want_ok(Step next,
                                        std::vector<Errc> allowed = {},
                                        Step instead = {});
    bool troubled(const Status& status, const std::vector<Errc>& allowed, const Step& instead);

    void begin(const char* what);
    void done();
    void next();
    void setup();
    void setup_private();
    void recover();
    void settle_names();
    void compare_names(const client::DirPage& page);
    void compare_file(const std::vector<std::string>& names, size_t at);
    void read_whole(const std::string& name, bool after_loss, std::function<void(Bytes)> then);
    void list(std::function<void(client::DirPage)> then);

    void create_file();
    void write_file(const std::string& name);
    void read_file(const std::string& name);
    void truncate_file(const std::string& name);
    void allocate_file(const std::string& name);
    void clone_file(const std::string& name);
    void clone_open(const FilePtr& source, client::HandleId from, const FilePtr& target);
    void write_a_little(const FilePtr& file, client::HandleId handle, Step then);
    void shared_clone();
    void rename_name(const std::string& name);
    void unlink_name(const std::string& name);
    void stat_name(const std::string& name);
    void list_names();
    void make_or_remove_directory();
    void shared_write();
    void shared_truncate();
    void append_record();
    void check_records(Step then);
    void write_sparse();
    void write_fields();
    void write_every(
        client::HandleId handle, uint64_t step, uint64_t at, uint64_t count, Step then);
    void shared_read(int file, uint64_t page, uint64_t count);
    void create_shared(const std::string& name,
                       uint32_t flags,
                       const client::Done<client::Opened>& done) {
        create_or_touch(cluster_, client_, {shared_.directory, name}, flags, done);
    }
    void open_shared(int file, uint32_t flags, std::function<void(client::HandleId)> then);
    void close_shared(int file, client::HandleId handle, Step then);
    void lock_step();
    void hold_lock(Nanos from, client::HandleId handle);
    void set_modes(const std::string& name);
    void set_mode(const std::string& name, InodeId ino, client::HandleId handle, int left);
    void see_mode();
    void close(client::HandleId handle, Step then);
    void final_checks(int file);
    void check_last_files(const std::vector<std::string>& names, size_t at);
    std::optional<std::string> any_file();
    static Bytes flat(const client::ReadData& data);
    Bytes random_bytes(size_t size);

    Cluster& cluster_;
    Shared& shared_;
    const size_t client_;
    const int number_;
    const uint64_t shift_;  // where in private files the modelled bytes begin
    Prng random_;
    Prng aside_;  // of the modes and the log
    Lifetime lifetime_ = Lifetime::inactive();
    const char* doing_ = "nothing";
    Nanos began_ = 0;
    uint64_t op_epoch_ = 0;
    uint64_t operations_ = 0;
    bool finishing_ = false;
    bool finished_ = false;
    Nanos private_from_ = 0;  // no private work before (the old session may still act)
    bool recovering_needed_ = false;
    InodeId home_;
    Names names_;
    std::vector<Names> unsynced_;  // as it was before each change since the last fsync
    std::optional<Names> doubt_;   // as it is if the operation under way was carried out
    bool holding_ = false;
    size_t hold_ = 0;
    int last_steps_ = 0;
    std::map<int, client::HandleId> kept_;  // shared files that stay open between operations
    uint64_t kept_epoch_ = 0;
};

template <typename T>
std::function<void(Result<T>)> Actor::want(std::function<void(T)> next,
                                           std::vector<Errc> allowed,
                                           std::function<void()> instead) {
    return [this,
            alive = lifetime_.watch(),
            next = std::move(next),
            allowed = std::move(allowed),
            instead = std::move(instead)](Result<T> result) {
        if (alive.expired()) return;
        // From a task of its own: answers out of memory come from inside the call.
        auto shared = std::make_shared<Result<T>>(std::move(result));
        process().loop->post([this, alive, next, allowed, instead, shared] {
            if (alive.expired()) return;
            if (!troubled(shared->is_ok() ? Status() : shared->status(), allowed, instead)) {
                next(std::move(**shared));
            }
        });
    };
}

}  // namespace lumeofs::sim
