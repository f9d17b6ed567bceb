// SPDX-License-Identifier: Apache-2.0
// The files of one disk behind a DiskQueue, for code that is written as a sequence of calls.
//
// After start(), writes, syncs and removals only join the queue. They are durable when
// DiskQueue::when_written() says so, and their errors stop the queue. Calls that have a result are
// prepared by fetch() or preallocate(), and then return from memory. An unprepared call is still
// correct, but it blocks the loop, and blocking_calls() counts it.
//
//   Q4  A read returns the bytes of all writes submitted before it, even if they are still queued.
//   Q5  That includes writes submitted while its fetch was in progress.
//
// single-thread: the loop; before start(), any one thread.
#pragma once

#include <map>
#include <optional>

#include "common/base/lifetime.h"
#include "common/env/disk_queue.h"
#include "common/env/file_system.h"

namespace lumeofs {

struct FileRange {
    File* file = nullptr;  // opened through QueuedFiles
    uint64_t offset = 0;
    uint64_t length = 0;
};

struct Allocation {
    std::string path;
    OpenOptions options;
    uint64_t offset = 0;
    uint64_t length = 0;
};

class QueuedFiles final : public FileSystem {
public:
    QueuedFiles(FileSystem& below, Loop& loop, const std::string& dir, DiskQueue::Events events);

    void start() { started_ = true; }
    DiskQueue& queue() { return queue_; }
    const DiskQueue& queue() const { return queue_; }
    uint64_t blocking_calls() const { return blocking_calls_; }
    Status block();  // drains the queue, as a blocking call

    // Puts a file that was opened without the queue behind it.
    std::unique_ptr<File> adopt(std::unique_ptr<File> file);
    // True if the ranges can be read from memory now. Otherwise they can while `retry` runs.
    bool fetch(const std::vector<FileRange>& ranges, IoPriority priority, const Task& retry);
    // Memory to read the range into. If the range was fetched, that read copies nothing.
    static Buffer buffer_for(const FileRange& range);
    // For a `retry` that must wait once more: its ranges stay in memory until `task` has run.
    Task keep_fetched(Task task);
    // While `done(true)` runs, opening the file and allocating the range do not block.
    void preallocate(const Allocation& allocation, std::function<void(bool)> done);
    bool is_preallocating() const { return preallocating_ > 0; }
    // Queues replace_file(). An error stops the queue.
    void replace(const std::string& path, Bytes bytes);
    // Queues File::punch(). The errors opnotsupp and nospc do not stop the queue.
    void punch(const FileRange& range, std::function<void(Errc)> done);
    // Queues replace_file(), and ignores its errors.
    void save_hint(const std::string& path, Bytes bytes);

    Result<std::unique_ptr<File>> open(const std::string& path,
                                       const OpenOptions& options) override;
    Status make_dirs(const std::string& path) override;
    Result<std::vector<std::string>> list(const std::string& dir) override;
    Result<bool> exists(const std::string& path) override;
    Status rename(const std::string& from, const std::string& to) override;
    Status remove(const std::string& path) override;
    Status sync_dir(const std::string& dir) override;
    Result<DiskSpace> space(const std::string& dir) override { return below_.space(dir); }
    Result<std::unique_ptr<FileLock>> lock(const std::string& path) override {
        return below_.lock(path);
    }

private:
    class QueuedFile;
    struct Preallocated {
        Allocation allocation;
        std::shared_ptr<File> file;  // null: there was no space
    };

    void run_with(std::shared_ptr<void> fetched, const Task& task);
    Status submit(DiskQueue::Write write);
    template <typename Call>
    auto call_now(Call call) -> decltype(call());  // `call` must own its arguments

    FileSystem& below_;
    DiskQueue queue_;
    bool started_ = false;
    std::shared_ptr<void> fetched_;  // of the retry that is running
    Lifetime lifetime_;
    uint64_t blocking_calls_ = 0;
    size_t preallocating_ = 0;
    std::map<std::string, std::shared_ptr<Preallocated>> preallocated_;
};

}  // namespace lumeofs
