// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/stripers.h"

#include <cstring>
#include <utility>
#include <vector>

namespace lumeofs::sim {
namespace {

class Striper : public Program {
public:
    Striper(Cluster& cluster, size_t client, Prng random, StripeBook& book)
        : Program(cluster, client, random), book_(book) {}

private:
    using WritePtr = std::shared_ptr<StripeBook::Write>;
    static constexpr Nanos kFileUsedFor = 8 * kSecond;
    static constexpr uint64_t kStripes = 4;

    void round() override {
        release();
        unsynced_.clear();
        writes_ = random_.chance(2, 3);
        stripe_ = random_.below(kStripes);
        const auto opened = then("open", [this](const auto& file) {
            ino_ = file->attr.ino;
            handle_ = file->handle;
            step(random_.between(1, 16));
        });
        const std::string name = fmt::format("stripes{}", cluster_.world.now() / kFileUsedFor);
        // Only a round that succeeds proves that the inode exists.
        const InodeId known = std::exchange(proven_, InodeId{});
        if (std::exchange(name_, name) == name && known)
            return vfs_.open({}, known, writes_ ? 2 : 0, opened);
        writes_ = true;
        vfs_.create({}, kRootInode, name_, 0644, 2, opened);
    }

    void release() {
        if (handle_ != 0) vfs_.release(std::exchange(handle_, 0), [](const Status&) {});
    }

    void step(uint64_t left) {
        if (left == 0) return end_round();
        const Task next = [=, this] { soon(80 * kMillisecond, [=, this] { step(left - 1); }); };
        const StripeBook::Slots& slots = book_.files[ino_];
        if (writes_ && random_.chance(2, 3)) return write(next);
        if (slots.empty()) return next();
        if (random_.chance(1, 2)) return stat(slots.rbegin()->first, slots.rbegin()->second, next);
        const auto slot =
            std::next(slots.begin(), static_cast<ptrdiff_t>(random_.below(slots.size())));
        read(slot->first, slot->second, next);
    }

    void write(const Task& next) {
        if (random_.chance(1, 8)) stripe_ = random_.below(kStripes);
        const uint64_t value = ++book_.last_value;
        const uint64_t offset =
            stripe_ * kChunkSize + random_.below(4) * kBlockSize + client_ * sizeof value;
        Buffer data = Buffer::allocate(sizeof value);
        std::memcpy(data.mutable_data(), &value, sizeof value);
        const auto written = [=, this](const auto&) {
            unsynced_.push_back(std::make_shared<StripeBook::Write>(StripeBook::Write{value}));
            book_.files[ino_][offset] = unsynced_.back();
            next();
        };
        vfs_.write({}, handle_, offset, data, then("write", written));
    }

    void read(uint64_t offset, const WritePtr& last, const Task& next) {
        const auto check = [=, this](Result<client::ReadData> data) {
            uint64_t value = 0;
            if (data->size == sizeof value) {
                data->join();
                std::memcpy(&value, data->parts.front().data(), sizeof value);
            }
            if (value < last->value) missed(*last, fmt::format("value {} at {}", value, offset));
            next();
        };
        vfs_.read({}, handle_, offset, sizeof(uint64_t), then("read", check));
    }

    void stat(uint64_t offset, const WritePtr& last, const Task& next) {
        const auto check = [=, this](const auto& attr) {
            if (attr->size <= offset) missed(*last, fmt::format("size {}", attr->size));
            next();
        };
        vfs_.getattr({}, ino_, handle_, then("getattr", check));
    }

    void missed(StripeBook::Write& last, const std::string& seen) {
        last.missed_by = fmt::format("I7: client {} saw {} in inode {} at {} ms, after write {}",
                                     client_,
                                     seen,
                                     ino_.value,
                                     cluster_.world.now() / kMillisecond,
                                     last.value);
        if (last.synced) cluster_.fail(last.missed_by);
    }

    void end_round() {
        const auto synced = [this](const auto&) {
            if (!is_sound()) return begin();
            for (const WritePtr& one : unsynced_) {
                one->synced = true;
                if (!one->missed_by.empty()) cluster_.fail(one->missed_by);
            }
            proven_ = ino_;
            release();
            soon(300 * kMillisecond, [this] { begin(); });
        };
        vfs_.fsync({}, handle_, false, then("fsync", synced));
    }

    StripeBook& book_;
    InodeId ino_, proven_;
    client::HandleId handle_ = 0;
    bool writes_ = false;
    uint64_t stripe_ = 0;
    std::vector<WritePtr> unsynced_;
};

}  // namespace

std::unique_ptr<Program> make_striper(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      StripeBook& book) {
    return std::make_unique<Striper>(cluster, client, random, book);
}

}  // namespace lumeofs::sim
