// SPDX-License-Identifier: Apache-2.0
// The Overwriter of commit_book.h. It overwrites its own file with a full piece, which reaches the
// chunkds before any commit, and notes the first bytes of everybody's file under their version.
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

    const Shared& shared_;
    CommitBook& book_ = kept_.commits;
    client::HandleId handle_ = 0;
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
