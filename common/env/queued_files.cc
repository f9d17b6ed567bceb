// SPDX-License-Identifier: Apache-2.0
#include "common/env/queued_files.h"

#include "common/env/file_overlay.h"

namespace lumeofs {
namespace {

struct Fetch {
    struct Part {
        std::shared_ptr<File> file;
        std::shared_ptr<FileOverlay> overlay;
        FileOverlay::FetchedPtr range;
    };
    std::vector<Part> parts;
    std::vector<FileOverlay::FetchedPtr> kept;
    std::atomic<size_t> next = 0;

    bool step() {
        const Part& part = parts[next];
        return part.range->step(*part.file) || ++next < parts.size();
    }
};

}  // namespace

template <typename Call>
auto QueuedFiles::call_now(Call call) -> decltype(call()) {
    if (!started_) return call();
    const auto result = std::make_shared<decltype(call())>(Status(Errc::io));
    LFS_TRY(queue_.run_now([result, call = std::move(call)] {
        *result = call();
        // Only the loop can free a descriptor, so that shortage is left to the caller.
        return result->code() == Errc::nomem;
    }));
    return std::move(*result);
}

class QueuedFiles::QueuedFile final : public File {
public:
    QueuedFile(QueuedFiles& files, std::string path, std::shared_ptr<File> file)
        : below(std::move(file)), files_(files), path_(std::move(path)) {}

    Result<size_t> read_at(uint64_t offset, MutableView into) override {
        if (auto known = overlay->read(offset, into)) return *known;
        if (!files_.started_) return below->read_at(offset, into);
        ++files_.blocking_calls_;
        const auto data = std::make_shared<Buffer>(Buffer::allocate(into.size()));
        const auto read = [=, file = below] { return file->read_at(offset, data->mutable_view()); };
        LFS_ASSIGN(const size_t count, files_.call_now(read));
        std::copy_n(data->data(), count, into.data());
        return overlay->patch(offset, into, count);
    }
    Status write_at(uint64_t offset, View bytes) override {
        return write_vector_at(offset, {bytes});
    }
    Status write_vector_at(uint64_t offset, const std::vector<View>& parts) override {
        if (!files_.started_) return below->write_vector_at(offset, parts);
        std::vector<Buffer> copies;
        copies.reserve(parts.size());
        for (const View part : parts) copies.push_back(Buffer::copy_of(part));
        return write_buffers(offset, copies);
    }
    Status write_buffers(uint64_t offset, const std::vector<Buffer>& parts) override {
        if (!files_.started_) return below->write_buffers(offset, parts);
        const FileOverlay::WritePtr write = overlay->add_write(offset, parts);
        return files_.submit(
            {[file = below, write] { return file->write_buffers(write->offset, write->parts); },
             write->end - offset,
             [kept = overlay] { kept->retire_write(); }});
    }
    Status sync() override {
        return files_.submit({[file = below] { return file->sync(); }});
    }
    Status truncate(uint64_t size) override {
        LFS_TRY(files_.block());
        files_.preallocated_.erase(path_);
        return files_.call_now([=, file = below] { return file->truncate(size); });
    }
    Status allocate(uint64_t offset, uint64_t length) override {
        if (const auto it = files_.preallocated_.find(path_); it != files_.preallocated_.end()) {
            const Allocation& done = it->second->allocation;
            if (done.offset <= offset && offset + length <= done.offset + done.length)
                return ok_status();
        }
        LFS_TRY(files_.block());
        return files_.call_now([=, file = below] { return file->allocate(offset, length); });
    }
    Result<uint64_t> size() override {
        LFS_TRY(files_.block());
        return files_.call_now([=, file = below] { return file->size(); });
    }
    Status punch(uint64_t offset, uint64_t length) override {
        LFS_TRY(files_.block());
        return files_.call_now([=, file = below] { return file->punch(offset, length); });
    }
    uint64_t allocated_bytes() override { return below->allocated_bytes(); }

    const std::shared_ptr<File> below;
    const std::shared_ptr<FileOverlay> overlay = std::make_shared<FileOverlay>();

private:
    QueuedFiles& files_;
    const std::string path_;
};

QueuedFiles::QueuedFiles(FileSystem& below,
                         Loop& loop,
                         const std::string& dir,
                         DiskQueue::Events events)
    : below_(below), queue_(loop, below.make_workers(loop, dir), std::move(events)) {}

Status QueuedFiles::submit(DiskQueue::Write write) {
    if (!started_) return write.call();
    queue_.write(std::move(write));
    return ok_status();
}

Status QueuedFiles::block() {
    if (!started_) return ok_status();
    ++blocking_calls_;
    return queue_.drain();
}

bool QueuedFiles::fetch(const std::vector<FileRange>& ranges,
                        IoPriority priority,
                        const Task& retry) {
    std::vector<Fetch::Part> parts;
    std::vector<FileOverlay::FetchedPtr> kept;  // from an earlier attempt
    for (const auto& [opened, offset, length] : ranges) {
        const auto& file = static_cast<const QueuedFile&>(*opened);
        if (length == 0 || file.overlay->is_being_written(offset, length)) continue;
        if (auto fetched = file.overlay->find_fetched(offset, length)) {
            kept.push_back(std::move(fetched));
        } else if (!parts.empty() && parts.back().file == file.below &&
                   parts.back().range->end == offset) {
            parts.back().range->end += length;
        } else {
            const FileOverlay::Fetched range{offset, offset + length};
            parts.push_back(
                {file.below, file.overlay, std::make_shared<FileOverlay::Fetched>(range)});
        }
    }
    if (parts.empty()) return true;
    const auto job = std::make_shared<Fetch>();
    job->parts = std::move(parts);
    job->kept = std::move(kept);
    const auto start = [job]() -> IoWorkers::Step {
        for (const Fetch::Part& part : job->parts) part.overlay->begin_fetch(part.range);
        return [job] { return job->step(); };
    };
    queue_.read(priority, start, [this, job, retry] {
        for (size_t i = 0; i < job->next; ++i) job->parts[i].range->ready = true;
        run_with(job, retry);
    });
    return false;
}

Buffer QueuedFiles::buffer_for(const FileRange& range) {
    const auto fetched =
        static_cast<QueuedFile*>(range.file)->overlay->find_fetched(range.offset, range.length);
    const bool is_intact =
        fetched && fetched->newer.empty() && fetched->read == fetched->data.size();
    if (!is_intact || std::exchange(fetched->is_lent, true)) return Buffer::allocate(range.length);
    return fetched->data.slice(range.offset - fetched->offset, range.length);
}

void QueuedFiles::run_with(std::shared_ptr<void> fetched, const Task& task) {
    const auto alive = lifetime_.watch();
    fetched_ = std::move(fetched);
    task();
    if (!alive.expired()) fetched_.reset();
}

Task QueuedFiles::keep_fetched(Task task) {
    return [this, fetched = fetched_, task = std::move(task)] { run_with(fetched, task); };
}

void QueuedFiles::preallocate(const Allocation& allocation, std::function<void(bool)> done) {
    const auto job = std::make_shared<Preallocated>(Preallocated{allocation, nullptr});
    const auto call = [&fs = below_, job] {
        const Allocation& wanted = job->allocation;
        auto file = fs.open(wanted.path, wanted.options);
        const Status status =
            file ? (*file)->allocate(wanted.offset, wanted.length) : file.status();
        if (status.is_ok()) job->file = std::move(*file);
        return status.code() == Errc::nospc ? ok_status() : status;
    };
    const auto publish = [this, job] {
        if (job->file) preallocated_[job->allocation.path] = job;
    };
    ++preallocating_;
    queue_.write({call, 0, publish});
    queue_.when_written([this, path = allocation.path, done = std::move(done)] {
        --preallocating_;
        done(preallocated_.contains(path));
        preallocated_.erase(path);
    });
}

void QueuedFiles::replace(const std::string& path, Bytes bytes) {
    queue_.write(
        {[&fs = below_, path, bytes = std::move(bytes)] { return replace_file(fs, path, bytes); }});
}

void QueuedFiles::punch(const FileRange& range, std::function<void(Errc)> done) {
    const auto code = std::make_shared<std::atomic<Errc>>(Errc::canceled);
    queue_.write({[file = static_cast<QueuedFile*>(range.file)->below, range, code] {
        const Status status = file->punch(range.offset, range.length);
        *code = status.code();
        return *code == Errc::opnotsupp || *code == Errc::nospc ? ok_status() : status;
    }});
    queue_.when_written([code, done = std::move(done)] { done(*code); });
}

void QueuedFiles::save_hint(const std::string& path, Bytes bytes) {
    queue_.write({[&fs = below_, path, bytes = std::move(bytes)] {
        ignore(replace_file(fs, path, bytes), "only a hint");
        return ok_status();
    }});
}

Result<std::unique_ptr<File>> QueuedFiles::open(const std::string& path,
                                                const OpenOptions& options) {
    if (!preallocated_.contains(path)) LFS_TRY(block());
    std::shared_ptr<File> file;
    if (const auto it = preallocated_.find(path); it != preallocated_.end()) {
        file = it->second->file;
    } else {
        LFS_ASSIGN(file, call_now([=, &fs = below_] { return fs.open(path, options); }));
    }
    return std::unique_ptr<File>(std::make_unique<QueuedFile>(*this, path, std::move(file)));
}

std::unique_ptr<File> QueuedFiles::adopt(std::unique_ptr<File> file) {
    return std::make_unique<QueuedFile>(*this, "", std::move(file));
}

Status QueuedFiles::make_dirs(const std::string& path) {
    LFS_TRY(block());
    return call_now([=, &fs = below_] { return fs.make_dirs(path); });
}

Result<std::vector<std::string>> QueuedFiles::list(const std::string& dir) {
    LFS_TRY(block());
    return call_now([=, &fs = below_] { return fs.list(dir); });
}

Result<bool> QueuedFiles::exists(const std::string& path) {
    LFS_TRY(block());
    return call_now([=, &fs = below_] { return fs.exists(path); });
}

Status QueuedFiles::rename(const std::string& from, const std::string& to) {
    return submit({[&fs = below_, from, to] { return fs.rename(from, to); }});
}

Status QueuedFiles::remove(const std::string& path) {
    preallocated_.erase(path);
    return submit({[&fs = below_, path] { return fs.remove(path); }});
}

Status QueuedFiles::sync_dir(const std::string& dir) {
    return submit({[&fs = below_, dir] { return fs.sync_dir(dir); }});
}

}  // namespace lumeofs
