// SPDX-License-Identifier: Apache-2.0
// Space: what the file system of one disk has, and what of it home space must leave free.
// After start(), a worker samples the file system, and growth since the sample is subtracted.
// single-thread: the chunkd loop.
#pragma once

#include <optional>

#include "chunkd/store/chunk_store.h"
#include "chunkd/store/chunks/health.h"
#include "chunkd/store/files/home.h"
#include "chunkd/store/files/wal.h"
#include "common/env/queued_files.h"

namespace lumeofs::store {

class Space {
public:
    Space(FileSystem& fs,
          QueuedFiles& files,
          Loop& loop,
          const StoreOptions& options,
          Health& health,
          const Home& home,
          const Wal& wal)
        : fs_(fs),
          files_(files),
          loop_(loop),
          options_(options),
          health_(health),
          home_(home),
          wal_(wal) {}

    void start();
    // Bytes that home space may still grow by.
    uint64_t growing_room();
    // From now on half of the reserve may be taken, or not any more.
    void open_reserve(bool open) { reserve_open_ = open; }
    DiskSpaceInfo info();
    void warn_if_small();
    uint64_t file_system_id() const { return answer_ ? answer_->file_system : 0; }
    StorageClass detected_class() const { return detected_class_; }

private:
    DiskSpace file_system();
    uint64_t reserve();
    uint64_t taken() const { return home_.grown_bytes() + wal_.allocated_bytes(); }
    void sample();
    void note(const Result<DiskSpace>& sampled);

    FileSystem& fs_;
    QueuedFiles& files_;
    Loop& loop_;
    const StoreOptions& options_;
    Health& health_;
    const Home& home_;
    const Wal& wal_;
    bool reserve_open_ = false;
    StorageClass detected_class_;  // by the first answer

    // The file system's last answer, its time, and how much of the space we had taken then.
    std::optional<DiskSpace> answer_;
    Nanos answered_at_ = 0;
    uint64_t taken_ = 0;
    std::optional<Nanos> silent_since_;
    std::optional<Nanos> sampling_for_;  // counted in timer periods, as in DiskQueue
    Timer timer_{loop_};
};

}  // namespace lumeofs::store
