// SPDX-License-Identifier: Apache-2.0
// The Uploader of deployers.h. Each upload has its number at its start and at its tail.
#include <cstring>

#include "common/wire/bounds.h"
#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Uploader : public Keeper {
public:
    Uploader(Cluster& cluster, size_t client, Prng random, Kept& kept)
        : Keeper(cluster, client, random, kept, "uploader") {}

private:
    static constexpr uint64_t kStampBytes = sizeof(uint64_t);
    using File = client::Opened;
    using WithFile = std::function<void(const File&)>;

    static uint64_t tail_of(uint64_t size) {
        return size - std::min(size, size < kChunkSize ? kStampBytes : kChunkSize);
    }

    void round() override {
        close_all();
        random_.chance(1, 4) ? upload() : inspect();
    }

    void close_all() {
        for (client::HandleId handle : std::exchange(handles_, {})) close(handle);
    }

    void rest() {
        close_all();
        soon(kSecond, [this] { begin(); });
    }

    // --- writing

    void create(uint32_t flags, const WithFile& next) {
        const std::string name =
            flags == client::OpenMode::kNameless ? "" : fmt::format("upload{}", client_);
        vfs_.create({.check = true},
                    kRootInode,
                    name,
                    0644,
                    kReadWrite | flags,
                    then("create", [=, this](const Result<File>& file) {
                        handles_.push_back(file->handle);
                        next(*file);
                    }));
    }

    void resize(const File& file, uint64_t size, bool data_pending, const Task& next) {
        client::SetAttrs change;
        change.size = size;
        change.data_pending = data_pending;
        vfs_.setattr(
            {}, file.attr.ino, file.handle, change, then("resize", [=](const auto&) { next(); }));
    }

    void stamp(const File& file, uint64_t offset, const Task& next) {
        Bytes bytes(kStampBytes);
        const uint64_t number = own_.uploads.size();
        std::memcpy(bytes.data(), &number, kStampBytes);
        vfs_.write({}, file.handle, offset, Buffer::copy_of(bytes), then("write", [=](const auto&) {
                       next();
                   }));
    }

    void fill(const File& file, const Task& next) {
        const Task sync = [=, this] {
            vfs_.fsync({}, file.handle, false, then("fsync", [=](const Status&) { next(); }));
        };
        const Task rest_of_it = [=, this] { stamp(file, tail_of(own_.uploads.back().size), sync); };
        stamp(file, 0, [=, this] { soon(2 * kSecond, rest_of_it); });
    }

    void upload() {
        create(client::OpenMode::kAsStored, [this](const File& target) {
            own_.ino = target.attr.ino;
            const uint64_t size = random_.between(2 * kStampBytes, 3 * kInlineMax);
            own_.uploads.push_back({size});
            if (random_.chance(1, 2)) return stage(target);
            const Task complete = [=, this] {
                resize(target, size, false, [this] { acknowledge(); });
            };
            resize(target, 0, true, [=, this] { fill(target, complete); });
        });
    }

    void stage(const File& target) {
        const WithFile replace = [=, this](const File& staged) {
            vfs_.replace_contents({},
                                  staged.handle,
                                  target.handle,
                                  then("replace", [this](const Status&) { acknowledge(); }));
        };
        create(client::OpenMode::kNameless, [=, this](const File& staged) {
            fill(staged,
                 [=, this] { random_.chance(1, 4) ? enlarge(staged, replace) : replace(staged); });
        });
    }

    // Makes a file that takes several commands to replace, by sharing one chunk many times.
    void enlarge(const File& first, const WithFile& next) {
        create(client::OpenMode::kNameless, [=, this](const File& second) {
            resize(first, kChunkSize, false, [=, this] {
                append_in_turn(first, second, {0, kChunkSize}, next);
            });
        });
    }

    void append_in_turn(const File& from,
                        const File& to,
                        client::DataRange added,
                        const WithFile& next) {
        own_.uploads.back().size = added.length;
        if (added.length > kMaxChunksPerClone * kChunkSize) return next(from);
        const auto copied = [=, this](const Result<uint64_t>& length) {
            if (*length != added.length) return fail("a copy is short");
            append_in_turn(to, from, {added.length, added.end()}, next);
        };
        vfs_.copy_file_range(
            {}, from.handle, 0, to.handle, added.offset, added.length, then("copy", copied));
    }

    void acknowledge() {
        own_.uploads.back().is_acknowledged = true;
        own_.acknowledged = own_.uploads.size();
        rest();
    }

    // --- reading

    void inspect() {
        oldest_ = other_.acknowledged;
        if (oldest_ == 0) return rest();
        const auto before = [this](const Result<client::Attr>& attr) {
            const auto opened = [=, this](const Result<File>& file) {
                if (!file)
                    return other_.uploads.size() > oldest_
                               ? rest()
                               : fail("a finished upload is incomplete");
                handles_.push_back(file->handle);
                read_stamp(0, [=, this](uint64_t head) {
                    read_stamp(tail_of(attr->size),
                               [=, this](uint64_t tail) { judge(*attr, head, tail); });
                });
            };
            vfs_.open({}, other_.ino, 0, then("open", opened, Errc::io));
        };
        vfs_.getattr({}, other_.ino, 0, then("getattr", before));
    }

    void read_stamp(uint64_t offset, const std::function<void(uint64_t)>& next) {
        const auto read = [=](Result<client::ReadData> data) {
            uint64_t number = 0;
            if (data->size == kStampBytes) {
                data->join();
                std::memcpy(&number, data->parts[0].data(), kStampBytes);
            }
            next(number);
        };
        vfs_.read({}, handles_.back(), offset, kStampBytes, then("read", read));
    }

    // An open file may change, so the reads count only if its version has stayed the same.
    void judge(const client::Attr& before, uint64_t head, uint64_t tail) {
        const auto after = [=, this](const Result<client::Attr>& attr) {
            if (attr->version != before.version) return rest();
            if (head == 0 || head != tail || head > other_.uploads.size() ||
                other_.uploads[head - 1].size != before.size)
                return fail(
                    fmt::format("a partial upload is readable: {} bytes of uploads {} and {}",
                                before.size,
                                head,
                                tail));
            // The request of a dead client may take effect late.
            if (head < oldest_ && other_.uploads[head - 1].is_acknowledged)
                return fail(fmt::format("it reads upload {} after upload {}", head, oldest_));
            rest();
        };
        vfs_.getattr({}, other_.ino, 0, then("getattr", after));
    }

    DeployBook::Target& own_ = kept_.deploys.targets[client_];
    const DeployBook::Target& other_ = kept_.deploys.targets[(client_ + 1) % kClients];
    uint64_t oldest_ = 0;  // the upload that was acknowledged when this inspection began
    std::vector<client::HandleId> handles_;
};

}  // namespace

std::unique_ptr<Program> make_uploader(Cluster& cluster, size_t client, Prng random, Kept& kept) {
    return std::make_unique<Uploader>(cluster, client, random, kept);
}

}  // namespace lumeofs::sim
