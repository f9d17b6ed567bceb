// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/loaders.h"

#include <string>
#include <utility>

namespace lumeofs::sim {
namespace {

constexpr size_t kFilesPerDataSet = 20;

class Curator : public Program {
public:
    Curator(Cluster& cluster, size_t client, Prng random, DataSets& sets)
        : Program(cluster, client, random), sets_(sets) {
        name_ = fmt::format("curator of client {}", client + 1);
    }

private:
    void round() override {
        close();
        if (!set_) return make_directory();
        const auto opened = then("open", [this](const auto& file) { write(*file); });
        if (set_->files.size() == kFilesPerDataSet)
            return vfs_.open({}, set_->files[random_.below(kFilesPerDataSet)].ino, 1, opened);
        vfs_.create({}, set_->directory, std::to_string(random_.next()), 0644, 1, opened);
    }

    void make_directory() {
        const auto made = [this](const Result<client::Attr>& directory) {
            sync([this, ino = directory->ino] {
                set_ = std::make_shared<DataSet>(DataSet{ino, {}});
                begin();
            });
        };
        vfs_.mkdir({}, kRootInode, fmt::format("set{}", random_.next()), 0755, then("mkdir", made));
    }

    // One file in five has a chunk.
    void write(const client::Opened& file) {
        handle_ = file.handle;
        Bytes data(file.attr.ino.value % 5 == 0 ? kInlineMax + 1 : sizeof generation_);
        put_le<uint64_t>(data.data(), ++generation_);
        const auto synced = [this, ino = file.attr.ino](const Status&) {
            close();
            sync([this, ino] { publish(ino); });
        };
        const auto written = [=, this](const auto&) {
            vfs_.fsync({}, handle_, false, then("fsync", synced));
        };
        vfs_.write({}, handle_, 0, Buffer::copy_of(data), then("write", written));
    }

    void publish(InodeId ino) {
        if (set_->files.size() < kFilesPerDataSet) set_->files.push_back({ino});
        std::ranges::find(set_->files, ino, &DataSet::File::ino)->synced = generation_;
        const bool is_complete = set_->files.size() == kFilesPerDataSet;
        if (is_complete) sets_[client_] = set_;
        soon(is_complete ? 2 * kSecond : kMillisecond, [this] { begin(); });
    }

    // An error may belong to another program of the mount.
    void sync(const Task& next) {
        doing = "sync";
        vfs_.sync_all({}, [=, this](const Status& status) {
            status.is_ok() && is_sound() ? next() : soon(kSecond, [this] { begin(); });
        });
    }

    void close() {
        if (handle_ != 0) vfs_.release(std::exchange(handle_, 0), [](const Status&) {});
    }

    DataSets& sets_;
    std::shared_ptr<DataSet> set_;
    client::HandleId handle_ = 0;
    uint64_t generation_ = 0;
};

class Loader : public Program {
public:
    Loader(Cluster& cluster, size_t client, Prng random, DataSets& sets)
        : Program(cluster, client, random), sets_(sets) {
        name_ = fmt::format("loader of client {}", client + 1);
    }

private:
    void round() override {
        const auto found = sets_.find(random_.below(cluster_.clients()));
        if (found == sets_.end()) return load(0);
        set_ = found->second;
        const auto opened = [this](const Result<client::HandleId>& dir) {
            const auto listed = then("readdir", [this](const auto&) { load(kFilesPerDataSet); });
            vfs_.readdirplus({}, *dir, 0, 16 * 1024, [=, this](const auto& page) {
                vfs_.releasedir(*dir);
                listed(page);
            });
        };
        vfs_.opendir({}, set_->directory, then("opendir", opened));
    }

    void load(size_t left) {
        if (left == 0) return soon(3 * kSecond, [this] { begin(); });
        const DataSet::File file = set_->files[random_.below(kFilesPerDataSet)];
        const auto check = [=, this](const Result<uint64_t>& generation) {
            if (*generation >= file.synced)
                return soon(5 * kMillisecond, [=, this] { load(left - 1); });
            fail(fmt::format("I7: generation {} instead of {}", *generation, file.synced));
        };
        const auto opened = [=, this](const auto& handle) { read(*handle, then("read", check)); };
        vfs_.open({}, file.ino, 0, then("open", opened));
    }

    // The kernel may reclaim a page at any time.
    void read(const client::Opened& file, const client::Done<uint64_t>& done) {
        const InodeId ino = file.attr.ino;
        const auto finish = [=, this](const Result<uint64_t>& generation) {
            vfs_.release(file.handle, [](const Status&) {});
            done(generation);
        };
        if (!file.keep_cache || random_.chance(1, 3)) pages_.erase(ino);
        if (pages_.contains(ino)) return finish(pages_.at(ino));
        vfs_.read({}, file.handle, 0, sizeof(uint64_t), [=, this](Result<client::ReadData> data) {
            if (!data) return finish(data.status());
            data->join();
            const bool is_whole = data->size == sizeof(uint64_t);
            finish(pages_[ino] = is_whole ? get_le<uint64_t>(data->parts.front().data()) : 0);
        });
    }

    DataSets& sets_;
    std::shared_ptr<DataSet> set_;
    std::map<InodeId, uint64_t> pages_;  // the generation that each holds
};

}  // namespace

std::unique_ptr<Program> make_curator(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      DataSets& sets) {
    return std::make_unique<Curator>(cluster, client, random, sets);
}

std::unique_ptr<Program> make_loader(Cluster& cluster, size_t client, Prng random, DataSets& sets) {
    return std::make_unique<Loader>(cluster, client, random, sets);
}

}  // namespace lumeofs::sim
