// SPDX-License-Identifier: Apache-2.0
// A client that reads, overwrites and syncs one file after another whenever the simulated cluster
// runs. It checks the data and counts its slow operations on virtual time. single-thread.
#pragma once

#include "tests/unit/health/site.h"

namespace lumeofs::client_test {

class VerifiedLoad {
public:
    // Longer than one attempt of a request: the operation has waited for a lease or an election.
    static constexpr Nanos kSlow = 2'400 * kMillisecond;

    VerifiedLoad(Site& site, size_t files, const std::string& volume = "")
        : site_(site), volume_(volume), client_(site.mount(volume)) {
        for (size_t i = 0; i < files; ++i) {
            const Bytes content = pattern(++version_, kFileBytes);
            files_.push_back({client_->written(std::to_string(i), content), content});
        }
        client_->loop.post([this] { open_next(); });
    }

    // Since the last call, and including one further pass over all files.
    size_t slow_operations() {
        const size_t wanted = finished_ + files_.size();
        REQUIRE(site_.run_until([&] { return finished_ >= wanted || !failure_.is_ok(); }));
        REQUIRE(failure_.to_string() == Status().to_string());
        return std::exchange(slow_, 0);
    }

    // Ends the load, and reads everything through a new mount.
    void verify() {
        is_ending_ = true;
        REQUIRE(site_.run_until([&] { return has_ended_ || !failure_.is_ok(); }));
        REQUIRE(failure_.to_string() == Status().to_string());
        const auto reader = site_.mount(volume_);
        for (const File& file : files_)
            CHECK(*reader->read(reader->open(file.ino, 0)->handle, 0, kFileBytes) == file.content);
    }

private:
    static constexpr uint64_t kFileBytes = 5 * kBlockSize;  // too long to be stored inline
    static constexpr uint32_t kReadWrite = 2;
    struct File {
        InodeId ino;
        Bytes content;
    };

    File& current() { return files_[finished_ % files_.size()]; }

    bool succeeded(const Status& status) {
        if (!status.is_ok()) failure_ = status;
        return status.is_ok();
    }

    void open_next() {
        has_ended_ = is_ending_;
        if (has_ended_) return;
        began_ = site_.now();
        const auto opened = [this](const Result<Opened>& file) {
            if (succeeded(file.status())) read(file->handle);
        };
        client_->vfs->open({}, current().ino, kReadWrite | OpenMode::kDirect, opened);
    }

    void read(HandleId handle) {
        client_->vfs->read({}, handle, 0, kFileBytes, [=, this](const Result<ReadData>& data) {
            if (!succeeded(data.status())) return;
            Bytes found;
            for (const Buffer& part : data->parts)
                found.insert(found.end(), part.data(), part.data() + part.size());
            if (found == current().content) return overwrite(handle);
            failure_ = Status(Errc::corrupt, "a read differs from the last write");
        });
    }

    void overwrite(HandleId handle) {
        const Bytes block = pattern(++version_, kBlockSize);
        std::ranges::copy(block, current().content.begin());
        const auto written = [=, this](const Result<uint64_t>& count) {
            if (succeeded(count.status())) sync(handle);
        };
        client_->vfs->write({}, handle, 0, Buffer::copy_of(block), written);
    }

    void sync(HandleId handle) {
        client_->vfs->fsync({}, handle, false, [=, this](const Status& status) {
            if (!succeeded(status)) return;
            client_->vfs->release(handle, [](const Status&) {});
            slow_ += site_.now() - began_ > kSlow;
            ++finished_;
            client_->loop.after(100 * kMillisecond, [this] { open_next(); });
        });
    }

    Site& site_;
    const std::string volume_;
    std::vector<File> files_;
    uint64_t version_ = 0;
    size_t finished_ = 0, slow_ = 0;
    Nanos began_ = 0;
    Status failure_;
    bool is_ending_ = false, has_ended_ = false;
    std::unique_ptr<TestClient> client_;  // last: its callbacks use the members above
};

}  // namespace lumeofs::client_test
