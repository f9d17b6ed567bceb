// SPDX-License-Identifier: Apache-2.0
#include "common/env/startup_files.h"

#include <algorithm>
#include <atomic>
#include <mutex>

namespace lumeofs {

struct StartupFiles::Disk {
    enum class State : uint8_t { starting, running, hung };
    using Locks = std::vector<std::unique_ptr<FileLock>>;

    // `call` must own its arguments.
    template <typename Call>
    auto run(Call call, bool may_be_slow = false) -> decltype(call()) {
        if (is_running()) return call();
        const auto result = std::make_shared<decltype(call())>(Status(Errc::io));
        const auto step = [result, call] {
            *result = call();
            return false;
        };
        if (state != State::hung && (may_be_slow ? slow_workers : workers)->run_now(step))
            return std::move(*result);
        state = State::hung;
        return Status(Errc::io, "the disk of " + dir + " did not respond at startup");
    }
    bool is_running() const { return state == State::running; }

    std::string dir;
    std::atomic<State> state = State::starting;
    std::mutex locks_mutex;
    std::shared_ptr<Locks> locks = std::make_shared<Locks>();
    const std::unique_ptr<IoWorkers> workers = make_blocking_io_threads();
    const std::unique_ptr<IoWorkers> slow_workers = make_blocking_io_threads();
};

// A hung call outlives its caller, so it works on copies of the buffers.
class StartupFiles::LimitedFile final : public File {
public:
    LimitedFile(std::shared_ptr<Disk> disk, std::shared_ptr<File> file)
        : disk_(std::move(disk)), file_(std::move(file)) {}

    Result<size_t> read_at(uint64_t offset, MutableView into) override {
        if (disk_->is_running()) return file_->read_at(offset, into);
        const auto data = std::make_shared<Buffer>(Buffer::allocate(into.size()));
        const auto read = [=, file = file_] { return file->read_at(offset, data->mutable_view()); };
        LFS_ASSIGN(const size_t count, disk_->run(read));
        std::copy_n(data->data(), count, into.data());
        return count;
    }
    Status write_at(uint64_t offset, View bytes) override {
        return disk_->is_running() ? file_->write_at(offset, bytes)
                                   : write_vector_at(offset, {bytes});
    }
    Status write_vector_at(uint64_t offset, const std::vector<View>& parts) override {
        if (disk_->is_running()) return file_->write_vector_at(offset, parts);
        std::vector<Buffer> copies;
        copies.reserve(parts.size());
        for (const View part : parts) copies.push_back(Buffer::copy_of(part));
        return disk_->run([=, file = file_] { return file->write_buffers(offset, copies); });
    }
    Status truncate(uint64_t size) override {
        return disk_->run([=, file = file_] { return file->truncate(size); }, true);
    }
    Status allocate(uint64_t offset, uint64_t length) override {
        return disk_->run([=, file = file_] { return file->allocate(offset, length); }, true);
    }
    Status punch(uint64_t offset, uint64_t length) override {
        return disk_->run([=, file = file_] { return file->punch(offset, length); }, true);
    }
    Status sync() override {
        return disk_->run([file = file_] { return file->sync(); }, true);
    }
    Result<uint64_t> size() override {
        return disk_->run([file = file_] { return file->size(); });
    }
    uint64_t allocated_bytes() override {
        const auto bytes =
            disk_->run([file = file_] { return Result<uint64_t>(file->allocated_bytes()); });
        return bytes ? *bytes : 0;
    }

private:
    const std::shared_ptr<Disk> disk_;
    const std::shared_ptr<File> file_;
};

StartupFiles::StartupFiles(FileSystem& below, const std::vector<std::string>& dirs, Nanos limit)
    : below_(below) {
    for (const std::string& dir : dirs) {
        Disk& disk = *disks_.emplace_back(std::make_shared<Disk>());
        disk.dir = dir;
        disk.workers->limit_waits(limit, disk.locks);
        disk.slow_workers->limit_waits(4 * limit, disk.locks);
    }
    // One disk may be mounted inside another.
    std::ranges::sort(disks_, std::greater(), [](const auto& disk) { return disk->dir.size(); });
}

StartupFiles::~StartupFiles() = default;

void StartupFiles::end_startup() {
    for (const auto& disk : disks_) {
        Disk::State expected = Disk::State::starting;
        if (!disk->state.compare_exchange_strong(expected, Disk::State::running)) continue;
        // From now on only their users hold the locks, so that a removed disk can be unmounted.
        const std::lock_guard guard(disk->locks_mutex);
        disk->locks.reset();
        for (const auto* workers : {&disk->workers, &disk->slow_workers})
            (*workers)->limit_waits(kLimit, nullptr);
    }
}

std::shared_ptr<StartupFiles::Disk> StartupFiles::disk_of(const std::string& path) const {
    for (const auto& disk : disks_) {
        const size_t end = disk->dir.size();
        if (path.starts_with(disk->dir) && (path.size() == end || path[end] == '/')) return disk;
    }
    return nullptr;
}

template <typename Call>
auto StartupFiles::run(const std::string& path, Call call) -> decltype(call()) {
    const auto disk = disk_of(path);
    return disk ? disk->run(call) : call();
}

Result<std::unique_ptr<File>> StartupFiles::open(const std::string& path,
                                                 const OpenOptions& options) {
    auto file = run(path, [=, &fs = below_] { return fs.open(path, options); });
    const auto disk = disk_of(path);
    if (!file || !disk || disk->is_running()) return file;
    return std::unique_ptr<File>(std::make_unique<LimitedFile>(disk, std::move(*file)));
}

Result<std::unique_ptr<FileLock>> StartupFiles::lock(const std::string& path) {
    auto held = run(path, [=, &fs = below_] { return fs.lock(path); });
    const auto disk = disk_of(path);
    if (!held || !disk || disk->is_running()) return held;
    const std::lock_guard guard(disk->locks_mutex);
    if (!disk->locks) return held;
    disk->locks->push_back(std::move(*held));
    // The disk queue keeps the lock for its own hung calls.
    struct Shared final : FileLock {
        std::shared_ptr<Disk::Locks> locks;
    };
    auto shared = std::make_unique<Shared>();
    shared->locks = disk->locks;
    return std::unique_ptr<FileLock>(std::move(shared));
}

Status StartupFiles::make_dirs(const std::string& path) {
    return run(path, [=, &fs = below_] { return fs.make_dirs(path); });
}

Result<std::vector<std::string>> StartupFiles::list(const std::string& dir) {
    return run(dir, [=, &fs = below_] { return fs.list(dir); });
}

Result<bool> StartupFiles::exists(const std::string& path) {
    return run(path, [=, &fs = below_] { return fs.exists(path); });
}

Status StartupFiles::rename(const std::string& from, const std::string& to) {
    return run(from, [=, &fs = below_] { return fs.rename(from, to); });
}

Status StartupFiles::remove(const std::string& path) {
    return run(path, [=, &fs = below_] { return fs.remove(path); });
}

Status StartupFiles::sync_dir(const std::string& dir) {
    const auto sync = [=, &fs = below_] { return fs.sync_dir(dir); };
    const auto disk = disk_of(dir);
    return disk ? disk->run(sync, true) : sync();
}

Result<Encryption> StartupFiles::encryption(const std::string& dir) {
    return run(dir, [=] { return detect_encryption(dir); });
}

Result<DiskSpace> StartupFiles::space(const std::string& dir) {
    return run(dir, [=, &fs = below_] { return fs.space(dir); });
}

}  // namespace lumeofs
