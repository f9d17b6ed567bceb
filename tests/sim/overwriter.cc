// SPDX-License-Identifier: Apache-2.0
// The Overwriter of commit_book.h. It overwrites its own file with a full piece, which reaches the
// chunkds before any commit, and notes the first bytes of everybody's file under their version.
// It also treats new files as a database does its journal, so that their commits announce the
// overwrites or end the writes (A11). Growth with an outdated grant would fail its commit.
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "metad/service/metad_service.h"
#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Overwriter : public Keeper {
public:
    Overwriter(Cluster& cluster, size_t client, Prng random, Kept& kept, const Shared& shared)
        : Keeper(cluster, client, random, kept, "overwriter"), shared_(shared) {}

private:
    static constexpr size_t kPieceBytes = size_t{1} << 20;

    void rest() {
        soon(3 * kSecond, [this] { begin(); });
    }

    void round() override {
        close(handle_);
        close(reader_);
        if (random_.chance(1, 2)) return begin_journal();
        const size_t owner = random_.below(kClients);
        observe(book_.overwritten[owner],
                [=, this] { owner == client_&& random_.chance(1, 2) ? overwrite() : rest(); });
    }

    // The bytes belong to a version if the file had it both before and after the read.
    void observe(InodeId ino, const Task& next) {
        if (!ino) return next();
        const auto compare = [=, this](uint64_t version, const Bytes& bytes) {
            const auto after = [=, this](const Result<client::Attr>& attr) {
                if (attr->version != version) return next();
                if (book_.contents.try_emplace({ino, version}, bytes).first->second == bytes)
                    return next();
                cluster_.fail(fmt::format(
                    "{}: version {} of inode {} has two contents", name_, version, ino.value));
            };
            vfs_.getattr({}, ino, 0, then("getattr", after));
        };
        const auto before = [=, this](const Result<client::Attr>& attr) {
            const auto read = [=](const Result<Bytes>& bytes) { compare(attr->version, *bytes); };
            read_file(ino, {0, sizeof(uint64_t)}, then("read", read));
        };
        vfs_.getattr({}, ino, 0, then("getattr", before));
    }

    void overwrite() {
        open_or_create(kRootInode, fmt::format("overwritten{}", client_), [this](const auto& file) {
            handle_ = file.handle;
            const auto synced = [this, ino = file.attr.ino](const Status&) {
                if (is_sound()) book_.overwritten[client_] = ino;
                rest();
            };
            const auto written = [=, this](const auto&) {
                if (shared_.disturb_client && random_.chance(1, 4))
                    soon(50 * kMillisecond, [this] { shared_.disturb_client(client_); });
                soon(300 * kMillisecond,
                     [=, this] { vfs_.fsync({}, handle_, false, then("fsync", synced)); });
            };
            Bytes piece(kPieceBytes, 1);
            // The space bound expects an overwrite to change every block.
            for (size_t at = 0; at < kPieceBytes; at += kBlockSize)
                put_le(&piece[at], random_.next());
            vfs_.write({}, handle_, 0, Buffer::copy_of(piece), then("write", written));
        });
    }

    // --- new files

    void begin_journal() {
        const auto created = [this](const Result<client::Opened>& file) {
            handle_ = file->handle;
            size_ = 0;
            write_and_sync(0, [this, ino = file->attr.ino] {
                if (!is_sound()) return rest();
                book_.overwritten[client_] = ino;
                update_journal(ino, random_.between(1, 4));
            });
        };
        const std::string name = fmt::format("journal{}", random_.next());
        const uint32_t flags = kReadWrite | client::OpenMode::kExclusive;
        vfs_.create({}, kRootInode, name, 0644, flags, then("create", created));
    }

    void update_journal(InodeId ino, uint64_t steps) {
        if (steps == 0 || !is_sound()) return rest();
        if (shared_.disturb_client && random_.chance(1, 16)) shared_.disturb_client(client_);
        const Task next = [=, this] {
            soon(20 * kMillisecond, [=, this] { update_journal(ino, steps - 1); });
        };
        switch (random_.below(4)) {
            case 0: return observe(ino, next);
            case 1: return overwrite_header(ino, next);
            case 2: return write_and_sync(size_, next);
            default: return close_copy(ino, next);
        }
    }

    // Until a commit has counted the overwrite, the leader must expect one (A5).
    void overwrite_header(InodeId ino, const Task& next) {
        const auto at_leader = [this, ino] {
            metad::MetadServer* leader = cluster_.leader();
            const bool is_current = leader != nullptr && leader->service().leader() != nullptr;
            return is_current ? leader->state().inode(ino) : std::nullopt;
        };
        write_and_sync(0, [=, this, before = at_leader()] {
            const std::optional<wire::AttrT> now = at_leader();
            if (is_sound() && before && now && now->data_version == before->data_version &&
                (now->flags & InodeFlags::kOverwriting) == 0)
                return cluster_.fail(
                    fmt::format("A5: {} has overwritten inode {} unannounced", name_, ino.value));
            next();
        });
    }

    // Of the descriptor, as a child does. The reader makes the lease stay, as a kernel's pages do.
    // The next write comes before or after the answer.
    void close_copy(InodeId ino, const Task& next) {
        close(reader_);
        const auto written = [=, this](const auto&) {
            const Task go_on = [=, this] {
                write_and_sync(random_.chance(1, 2) ? size_ : 0, next);
            };
            if (random_.chance(1, 2))
                return vfs_.flush({}, handle_, then("close", [=](const Status&) { go_on(); }));
            vfs_.flush({}, handle_, [](const Status&) {});
            soon(2 * kMillisecond, go_on);
        };
        const auto opened = [=, this](const Result<client::Opened>& file) {
            reader_ = file->handle;
            write(size_, written);
        };
        vfs_.open({}, ino, 0, then("open", opened));
    }

    void write(uint64_t offset, const client::Done<uint64_t>& written) {
        Bytes blocks(2 * kBlockSize, 1);
        for (size_t at = 0; at < blocks.size(); at += kBlockSize)
            put_le(&blocks[at], random_.next());
        size_ = std::max<uint64_t>(size_, offset + blocks.size());
        vfs_.write({}, handle_, offset, Buffer::copy_of(blocks), then("write", written));
    }

    void write_and_sync(uint64_t offset, const Task& next) {
        write(offset, [=, this](const Result<uint64_t>&) {
            vfs_.fsync({}, handle_, true, then("fdatasync", [=](const Status&) { next(); }));
        });
    }

    const Shared& shared_;
    CommitBook& book_ = kept_.commits;
    client::HandleId handle_ = 0, reader_ = 0;
    uint64_t size_ = 0;  // of the new file
};

}  // namespace

std::unique_ptr<Program> make_overwriter(Cluster& cluster,
                                         size_t client,
                                         Prng random,
                                         Kept& kept,
                                         const Shared& shared,
                                         client::Deferred /*mode*/) {
    return std::make_unique<Overwriter>(cluster, client, random, kept, shared);
}

}  // namespace lumeofs::sim
