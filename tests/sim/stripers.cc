// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/stripers.h"

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "client/mount.h"
#include "tests/sim/pending_files.h"

namespace lumeofs::sim {
namespace {

class Striper : public Program {
public:
    Striper(Cluster& cluster, size_t client, Prng random, StripeBook& book)
        : Program(cluster, client, random), book_(book) {
        name_ = fmt::format("striper of client {}", client + 1);
    }

private:
    static constexpr Nanos kFileUsedFor = 8 * kSecond;
    static constexpr uint64_t kStripes = 4, kRows = 4;
    static constexpr Nanos kUndisturbed = kSecond;
    static constexpr uint64_t kPieceBytes = uint64_t{1} << 20;  // sent before it is committed

    // The files take turns in these patterns.
    enum class Use : uint8_t {
        mixed,       // everybody reads and writes everywhere
        checkpoint,  // two clients write their own halves, and any others watch
        small,       // within one chunk and with long pauses, so that closed files stay cached
    };
    static constexpr uint64_t kUses = 3;

    bool writes_half() const { return use_ == Use::checkpoint && half_ < 2; }
    void choose_stripe() {
        stripe_ = use_ == Use::small ? 0 : random_.below(kStripes);
        if (writes_half()) stripe_ += half_ * kStripes;
    }

    void round() override {
        release();
        unsynced_.clear();
        const auto number = static_cast<uint64_t>(cluster_.world.now() / kFileUsedFor);
        use_ = static_cast<Use>(number % kUses);
        half_ = (client_ + number / kUses) % cluster_.clients();
        writes_ = use_ == Use::checkpoint || random_.chance(use_ == Use::small ? 1 : 2, 3);
        choose_stripe();
        gap_ = random_.chance(1, 4) ? 4 * kMillisecond : 80 * kMillisecond;
        opening_ = cluster_.world.now();
        const auto opened = then("open", [this](const auto& file) {
            ino_ = file->attr.ino;
            if (cluster_.world.now() - opening_ < kUndisturbed)
                book_.openers[client_] = {ino_, cluster_.world.now()};
            handle_ = file->handle;
            step(random_.between(1, use_ == Use::small ? 4 : 16));
        });
        const std::string name = fmt::format("stripes{}", number);
        // Only a round that succeeds proves that the inode exists.
        const InodeId known = std::exchange(proven_, InodeId{});
        if (std::exchange(name_, name) == name && known)
            return vfs_.open({}, known, writes_ ? 2 : 0, opened);
        writes_ = true;
        create_or_touch(cluster_, client_, {kRootInode, name_}, 2, opened);
    }

    void release() {
        book_.openers.erase(client_);
        if (handle_ != 0) vfs_.release(std::exchange(handle_, 0), [](const Status&) {});
    }

    void step(uint64_t left) {
        if (left == 0) return end_round();
        const Task next = [=, this] { soon(gap_, [=, this] { step(left - 1); }); };
        if (writes_half()) return write(next);
        if (use_ != Use::checkpoint) {
            if (client_ == 0 && random_.chance(1, 30)) return change_owner(next);
            if (writes_ && random_.chance(2, 3)) return write(next);
        }
        const StripeBook::File& file = book_.files[ino_];
        const auto& slots = file.slots;
        if (slots.empty()) return next();
        if (random_.chance(1, 3)) return read(file.newest, slots.at(file.newest), next);
        if (random_.chance(1, 2)) return stat(slots.rbegin()->first, slots.rbegin()->second, next);
        const auto slot =
            std::next(slots.begin(), static_cast<ptrdiff_t>(random_.below(slots.size())));
        read(slot->first, slot->second, next);
    }

    AcknowledgedPtr acknowledged(uint64_t value) {
        return unsynced_.emplace_back(std::make_shared<Acknowledged>(value));
    }

    void change_owner(const Task& next) {
        client::SetAttrs attrs;
        attrs.uid = static_cast<uint32_t>(++book_.last_value);
        const auto changed = [=, this](const auto&) {
            book_.files[ino_].owner = acknowledged(*attrs.uid);
            next();
        };
        vfs_.setattr({}, ino_, handle_, attrs, then("chown", changed));
    }

    // Both opens are so recent that the leader cannot have given up on either client.
    bool is_shared() const {
        return std::ranges::any_of(book_.openers, [this](const auto& other) {
            return other.first != client_ && other.second.ino == ino_ &&
                   other.second.since < opening_ &&
                   cluster_.world.now() - other.second.since < kUndisturbed;
        });
    }

    void write(const Task& next) {
        if (random_.chance(1, writes_half() ? 3 : 8)) choose_stripe();
        const uint64_t value = ++book_.last_value;
        const auto& slots = book_.files[ino_].slots;
        const uint64_t start = stripe_ * kChunkSize;
        // Only a write that grows the file needs to be large.
        const bool large = writes_half() && (slots.empty() || slots.rbegin()->first < start);
        const uint64_t offset =
            start +
            (large ? kPieceBytes : random_.below(kRows) * kBlockSize + client_ * sizeof value);
        Buffer data = Buffer::allocate(large ? kPieceBytes : sizeof value);
        std::memset(data.mutable_data(), 1, data.size());
        std::memcpy(data.mutable_data(), &value, sizeof value);
        const auto answered = std::make_shared<bool>(false);
        const auto written = [=, this](const auto&) {
            *answered = true;
            book_.files[ino_].slots[offset] = acknowledged(value);
            book_.files[ino_].newest = offset;
            next();
        };
        const bool must_commit = vfs_.parts().locks.holds_any() && is_shared();
        vfs_.write({}, handle_, offset, data, then("write", written));
        if (must_commit && *answered)
            cluster_.fail(
                fmt::format("F5: client {} buffered write {} under a lock", client_, value));
    }

    void read(uint64_t offset, const AcknowledgedPtr& last, const Task& next) {
        const auto check = [=, this](Result<client::ReadData> data) {
            uint64_t value = 0;
            if (data->size == sizeof value) {
                data->join();
                std::memcpy(&value, data->parts.front().data(), sizeof value);
            }
            if (value < last->value()) missed(*last, fmt::format("value {} at {}", value, offset));
            next();
        };
        vfs_.read({}, handle_, offset, sizeof(uint64_t), then("read", check));
    }

    void stat(uint64_t offset, const AcknowledgedPtr& last, const Task& next) {
        const auto check = [=, this, owner = book_.files[ino_].owner](const auto& attr) {
            if (attr->size <= offset) missed(*last, fmt::format("size {}", attr->size));
            if (owner && attr->uid < owner->value())
                missed(*owner, fmt::format("owner {}", attr->uid));
            next();
        };
        vfs_.getattr({}, ino_, handle_, then("getattr", check));
    }

    void missed(Acknowledged& last, const std::string& seen) {
        last.missed(cluster_,
                    fmt::format("I7: client {} saw {} in inode {} at {} ms, after change {}",
                                client_,
                                seen,
                                ino_.value,
                                cluster_.world.now() / kMillisecond,
                                last.value()));
    }

    void end_round() {
        const auto synced = [this](const auto&) {
            if (!is_sound()) return begin();
            for (const AcknowledgedPtr& one : unsynced_) one->synced(cluster_);
            proven_ = ino_;
            release();
            soon(use_ == Use::small ? 2 * kSecond : 300 * kMillisecond, [this] { begin(); });
        };
        vfs_.fsync({}, handle_, false, then("fsync", synced));
    }

    StripeBook& book_;
    InodeId ino_, proven_;
    client::HandleId handle_ = 0;
    bool writes_ = false;
    Use use_ = Use::mixed;
    uint64_t half_ = 0;
    uint64_t stripe_ = 0;
    Nanos gap_ = 0;      // between two steps, at most
    Nanos opening_ = 0;  // when this round began
    std::vector<AcknowledgedPtr> unsynced_;
};

}  // namespace

std::unique_ptr<Program> make_striper(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      StripeBook& book) {
    return std::make_unique<Striper>(cluster, client, random, book);
}

}  // namespace lumeofs::sim
