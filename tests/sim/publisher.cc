// SPDX-License-Identifier: Apache-2.0
// The Publisher of commit_book.h. It writes and closes files in a shared directory or in a new,
// private one, and may then remove an older file, as mv(1) does after a copy. Nobody changes a file
// afterwards. All clients read the newest files, and all files at the end.
#include <sys/stat.h>

#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Publisher : public Keeper {
public:
    Publisher(Cluster& cluster,
              size_t client,
              Prng random,
              Kept& kept,
              const Shared& shared,
              client::Deferred mode)
        : Keeper(cluster, client, random, kept, "publisher"), shared_(shared), mode_(mode) {}

private:
    using File = CommitBook::ClosedFile;
    static constexpr Nanos kUndisturbed = 800 * kMillisecond;  // no lease is lost in this time

    bool has_more_to_do() const override { return verified_ < closed_.size(); }
    std::string unique_name() { return std::to_string(random_.next()); }
    void rest() {
        soon(finishing_ ? kMillisecond : 600 * kMillisecond, [this] { begin(); });
    }
    void invite_fault() {
        if (shared_.disturb_client && random_.chance(1, 16)) shared_.disturb_client(client_);
    }

    void round() override {
        close(handle_);
        if (!dir_)
            return share_directory("published", [this](InodeId dir) { dir_ = dir, begin(); });
        if (finishing_) return verify(closed_[verified_++]);
        if (!closed_.empty() && random_.chance(1, 2))
            return verify(closed_.rbegin()[static_cast<ptrdiff_t>(
                random_.below(std::min<size_t>(3, closed_.size())))]);
        began_ = cluster_.world.now();
        original_ = random_.chance(1, 3) ? unique_name() : "";
        if (original_.empty()) return choose_directory();
        const auto made = [this](const auto&) { choose_directory(); };
        vfs_.mknod({.check = true}, dir_, original_, S_IFREG | 0644, 0, then("mknod", made));
    }

    // --- writing

    void choose_directory() {
        if (random_.chance(1, 3)) return publish(dir_, "");
        const std::string name = unique_name();
        const auto made = [=, this](const Result<client::Attr>& dir) { publish(dir->ino, name); };
        vfs_.mkdir({}, dir_, name, 0755, then("mkdir", made));
    }

    void publish(InodeId dir, const std::string& subdirectory) {
        File file{{dir, unique_name()}};
        file.subdirectory = subdirectory;
        file.size = random_.between(2, random_.chance(1, 3) ? kInlineMax : 30'000);
        file.byte = static_cast<uint8_t>(random_.between(1, 200));
        file.committed = !mode_.names || !mode_.close || (dir == dir_ && !mode_.sole_writer);
        write(file, client::OpenMode::kExclusive, [=, this] {
            if (random_.chance(1, 4)) return rewrite(file);
            is_sound() && random_.chance(1, 4) ? link(file) : record(file);
        });
    }

    // The file is checked under its second name.
    void link(File file) {
        file.name.name = unique_name();
        file.committed &= !mode_.names || (file.name.parent == dir_ && !mode_.sole_writer);
        const auto linked = [=, this](const auto&) { record(file); };
        vfs_.link({}, ino_, file.name.parent, file.name.name, then("link", linked));
    }

    // The close of a file with committed data waits under all mount options.
    void rewrite(File file) {
        ++file.byte;
        file.committed = true;
        const auto synced = [=, this](const Status&) {
            close(handle_);
            if (!is_sound()) return rest();
            write(file, random_.chance(1, 2) ? client::OpenMode::kTruncate : 0, [=, this] {
                record(file);
            });
        };
        vfs_.fsync({}, handle_, false, then("fsync", synced));
    }

    // In two halves, so that a commit or a fault can come between them.
    void write(const File& file, uint32_t flags, const Task& next) {
        const Buffer data = Buffer::copy_of(Bytes(file.size, file.byte));
        const uint64_t half = file.size / 2;
        const auto complete = [=, this](const auto&) {
            maybe_set_attributes([=, this] {
                vfs_.close_descriptor(
                    {}, handle_, 1, then("close", [=](const Status&) { next(); }));
            });
        };
        const auto begun = [=, this](const auto&) {
            soon(random_.chance(1, 10) ? 2 * kSecond : 20 * kMillisecond, [=, this] {
                vfs_.write(
                    {}, handle_, half, data.slice(half, file.size - half), then("write", complete));
            });
        };
        const Task fill = [=, this] {
            maybe_reserve(file.size, [=, this] {
                vfs_.write({}, handle_, 0, data.slice(0, half), then("write", begun));
            });
        };
        const auto opened = [=, this](const Result<client::Opened>& open) {
            handle_ = open->handle;
            ino_ = open->attr.ino;
            flags == client::OpenMode::kExclusive&& random_.chance(1, 3) ? reopen(fill) : fill();
        };
        vfs_.create({}, file.name.parent, file.name.name, 0644, 1 | flags, then("create", opened));
    }

    // As restic and rclone do. Behind the end, it may be more than the file needs.
    void maybe_reserve(uint64_t size, const Task& next) {
        if (!is_sound() || random_.chance(2, 3)) return next();
        const uint32_t mode = random_.chance(1, 2) ? client::kFallocateKeepSize : 0;
        const uint64_t length = mode != 0 && random_.chance(1, 2) ? 2 * size : size;
        const auto reserved = [=](const Status&) { next(); };
        vfs_.fallocate({}, handle_, mode, 0, length, then("fallocate", reserved));
    }

    // As after mktemp(1). The batch with the file's creation may leave in between.
    void reopen(const Task& next) {
        const auto opened = [=, this](const Result<client::Opened>& open) {
            handle_ = open->handle;
            next();
        };
        const auto closed = [=, this](const Status&) {
            close(handle_);
            soon(random_.chance(2, 3) ? kMillisecond : 50 * kMillisecond, [=, this] {
                if (!is_sound()) return rest();
                vfs_.open({}, ino_, 1 | client::OpenMode::kTruncate, then("open", opened));
            });
        };
        soon(random_.chance(1, 2) ? kMillisecond : 50 * kMillisecond,
             [=, this] { vfs_.close_descriptor({}, handle_, 1, then("close", closed)); });
    }

    // As tar(1) does. Unlike another client's touch, it must not make a file without data readable.
    void maybe_set_attributes(const Task& next) {
        if (!is_sound() || random_.chance(2, 3)) return next();
        client::SetAttrs attrs;
        attrs.mtime = FileTime::of(kMinute);
        vfs_.setattr({}, ino_, handle_, attrs, then("utimens", [=](const auto&) { next(); }));
    }

    void record(const File& closed) {
        File& file = closed_.emplace_back(closed);
        invite_fault();
        if (original_.empty() && random_.chance(1, 2))
            return soon(kUndisturbed / 2, [this, &file] { sync(file); });
        close(handle_);
        if (!is_sound()) return rest();
        if (original_.empty()) return maybe_set_attributes([this] { invite_fault(), rest(); });
        file.removed_later = original_;
        const auto removed = [this](const Status&) { invite_fault(), rest(); };
        vfs_.unlink({}, dir_, original_, then("unlink", removed));
    }

    void sync(File& file) {
        const auto synced = [this, &file](const Status&) {
            file.committed = true;
            if (cluster_.world.now() - began_ < kUndisturbed) file.visible.synced(cluster_);
            rest();
        };
        vfs_.fsync({}, handle_, false, then("fsync", synced));
    }

    // --- reading

    void verify(File& file) {
        if (file.committed) return read(file, "its close or fsync had to commit it");
        if (file.removed_later.empty()) return read(file, nullptr);
        const auto found = [this, &file](const auto& original) {
            read(file, original ? nullptr : "a later removal is committed");
        };
        vfs_.lookup({.check = true}, dir_, file.removed_later, then("lookup", found, Errc::noent));
    }

    // `guarantee`: why the file must be readable; null if it may be lost with its writer.
    void read(File& file, const char* guarantee) {
        const auto wrong = [this, &file](const std::string& what) {
            return fmt::format("{}: the closed file {}/{} {}",
                               name_,
                               file.name.parent.value,
                               file.name.name,
                               what);
        };
        const auto lacks = [=, this, &file](const char* what) {
            if (guarantee) return cluster_.fail(wrong(fmt::format("{}, but {}", what, guarantee)));
            file.visible.missed(cluster_, wrong(fmt::format("{}, but its writer is well", what)));
            rest();
        };
        const auto check = [=, this, &file](const Result<Bytes>& bytes) {
            if (!bytes) return is_sound() ? lacks("cannot be read") : rest();
            if (*bytes == Bytes(file.size, file.byte)) return rest();
            cluster_.fail(wrong(fmt::format(
                "has {} of its {} bytes", std::ranges::count(*bytes, file.byte), file.size)));
        };
        const auto found = [=, this, &file](const Result<client::Attr>& attr) {
            if (!attr) return lacks("is absent");
            read_file(attr->ino, {0, file.size + 1}, then("read", check, Errc::io));
        };
        const auto look_in = [=, this, &file](InodeId dir) {
            const auto checked = then("lookup", found, Errc::noent);
            vfs_.lookup({}, dir, file.name.name, [=](const Result<client::Attr>& attr) {
                attr.code() == Errc::stale ? lacks("has no directory") : checked(attr);
            });
        };
        if (file.subdirectory.empty()) return look_in(dir_);
        // By its path, as the kernel does: a directory's number means nothing to other clients
        // before a lookup has made its creator send the mkdir.
        const auto entered = [=](const Result<client::Attr>& dir) {
            dir ? look_in(dir->ino) : lacks("has no directory");
        };
        vfs_.lookup({}, dir_, file.subdirectory, then("lookup", entered, Errc::noent));
    }

    const Shared& shared_;
    const client::Deferred mode_;
    std::deque<File>& closed_ = kept_.commits.closed;
    InodeId dir_, ino_;
    client::HandleId handle_ = 0;
    std::string original_;  // this round removes it; may be empty
    Nanos began_ = 0;       // this round
    size_t verified_ = 0;
};

}  // namespace

std::unique_ptr<Program> make_publisher(Cluster& cluster,
                                        size_t client,
                                        Prng random,
                                        Kept& kept,
                                        const Shared& shared,
                                        client::Deferred mode) {
    return std::make_unique<Publisher>(cluster, client, random, kept, shared, mode);
}

}  // namespace lumeofs::sim
