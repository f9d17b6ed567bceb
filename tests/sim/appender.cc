// SPDX-License-Identifier: Apache-2.0
// Appender: appends to a log that all clients share, in calls that the kernel has split.
//
//   N14  No other client's data lands between the parts of one append call.
//
// A client may lose its lease in the middle of a call if it stalls or is partitioned. Only calls
// that were synced before that could have happened are checked.
#include <algorithm>
#include <cstring>

#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Appender : public Keeper {
public:
    Appender(Cluster& cluster, size_t client, Prng random, Kept& kept)
        : Keeper(cluster, client, random, kept, "appender") {}

private:
    static constexpr int32_t kThread = 7'000;
    static constexpr size_t kPartBytes = 512;
    static constexpr Nanos kLogUsedFor = 8 * kSecond;
    static constexpr Nanos kUndisturbed = 800 * kMillisecond;

    client::ThreadState& thread() { return cluster_.client(client_).threads[kThread]; }

    void round() override {
        end_call();
        close(log_);
        const auto opened = [this](const Result<client::Opened>& file) {
            log_ = file->handle;
            ino_ = file->attr.ino;
            size_before_ = file->attr.size;
            stamp_ = random_.next();
            parts_ = random_.between(2, 4);
            began_ = cluster_.world.now();
            thread().may_be_writing = true;
            append(0);
        };
        const std::string name = fmt::format("journal{}", cluster_.world.now() / kLogUsedFor);
        create_or_touch(cluster_,
                        client_,
                        {kRootInode, name},
                        1 | client::OpenMode::kAppend,
                        then("open", opened));
    }

    void end_call() { thread() = {thread().writes_finished.value_or(0) + 1, false, 0}; }

    void append(uint64_t part) {
        if (part == parts_) {
            end_call();
            return vfs_.fsync({}, log_, false, then("fsync", [this](const auto&) { verify(); }));
        }
        Buffer data = Buffer::allocate(kPartBytes);
        for (size_t at = 0; at < kPartBytes; at += sizeof stamp_)
            std::memcpy(data.mutable_data() + at, &stamp_, sizeof stamp_);
        const auto written = [=, this](const auto&) {
            soon(30 * kMillisecond, [=, this] { append(part + 1); });
        };
        vfs_.write({.pid = kThread}, log_, 0, data, then("write", written));
    }

    void verify() {
        const auto rest = [this] {
            close(log_);
            soon(500 * kMillisecond, [this] { begin(); });
        };
        if (!is_sound() || cluster_.world.now() - began_ > kUndisturbed) return rest();
        const auto check = [=, this](const Result<Bytes>& tail) {
            std::vector<size_t> own;
            for (size_t part = 0; (part + 1) * kPartBytes <= tail->size(); ++part) {
                if (std::memcmp(tail->data() + part * kPartBytes, &stamp_, sizeof stamp_) == 0)
                    own.push_back(part);
            }
            if (!own.empty() && own.back() - own.front() >= parts_)
                cluster_.fail(fmt::format("N14: an append call of {} is not in one piece", name_));
            rest();
        };
        read_file(ino_, {size_before_, kMaxIoBytes}, then("read", check));
    }

    client::HandleId log_ = 0;
    InodeId ino_;
    uint64_t size_before_ = 0;
    uint64_t stamp_ = 0;  // fills every part of the call
    uint64_t parts_ = 0;
    Nanos began_ = 0;
};

}  // namespace

std::unique_ptr<Program> make_appender(Cluster& cluster, size_t client, Prng random, Kept& kept) {
    return std::make_unique<Appender>(cluster, client, random, kept);
}

}  // namespace lumeofs::sim
