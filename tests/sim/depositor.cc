// SPDX-License-Identifier: Apache-2.0
// Depositor: checks that acknowledged data of a living client is in place or in the recovery
// directory (R4).
//
// It creates, renames and appends to files in its own inbox and never syncs. While the other client
// is away, it also uses that client's newest names. Nothing is removed or overwritten, and every
// block is unique, so each acknowledged block must be found at the end. A file with an uncontested
// name must be in place unless the session or a lock was lost, or a replay stopped at a conflict
// before the file was committed.
#include <cstring>
#include <map>

#include "common/wire/footprint.h"
#include "common/wire/recovery.h"
#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Depositor : public Keeper {
public:
    Depositor(Cluster& cluster, size_t client, Prng random, Kept& kept, const Shared& shared)
        : Keeper(cluster, client, random, kept, "depositor"), shared_(shared) {}

private:
    static constexpr size_t kBlock = 1024;
    static constexpr uint64_t kLargeBlocks = 1'100;  // its first piece is sent before the close
    struct Block {
        bool contested = false;     // its name
        uint64_t locks_lost = 0;    // before its file was created
        uint64_t changes_lost = 0;  // likewise
        bool committed = false;
    };
    struct Unread {
        InodeId ino;
        bool is_directory = false;
        bool in_place = false;
        uint64_t position = 0;  // cookie or offset
    };

    bool has_more_to_do() const override { return !unseen_.empty(); }
    bool may_be_moved(const Block& block) const {
        const client::ClientStatus status = vfs_.status();
        return block.contested || status.session != session_ ||
               status.locks_lost != block.locks_lost ||
               (!block.committed && status.changes_lost != block.changes_lost);
    }
    void note_commits() {
        const client::ClientStatus status = vfs_.status();
        if (status.changes_logged > 0) return;
        for (auto& [stamp, block] : unseen_)
            block.committed |= block.changes_lost == status.changes_lost;
    }
    static std::string inbox_name(size_t client) { return fmt::format("inbox{}", client); }

    void round() override {
        close(file_);
        note_commits();
        if (inboxes_.size() < kClients) {
            return make_directory(kRootInode, inbox_name(inboxes_.size()), [this](InodeId dir) {
                inboxes_.push_back(dir);
                begin();
            });
        }
        if (finishing_) return verify();
        const Process& other = cluster_.client(1 - client_);
        const bool visits =
            other.loop && other.vfs && !other.vfs->status().lease_valid && random_.chance(2, 3);
        const size_t owner = visits ? 1 - client_ : client_;
        uint64_t& last = kept_.last_deposit[owner];
        const std::string contested = std::to_string(visits ? last - random_.below(3) : ++last);
        const std::string unique = fmt::format("u{}", random_.next());
        if (!visits && random_.chance(1, 20)) shared_.isolate_client(client_);
        switch (random_.below(4)) {
            case 0: return deposit(inboxes_[owner], "log", "");
            case 1: return deposit(inboxes_[owner], contested, "");
            case 2: return deposit(inboxes_[owner], unique, contested);
            default: return deposit(inboxes_[owner], unique, "");
        }
    }

    static void fill(uint64_t stamp, uint8_t* block) {
        for (size_t at = 0; at < kBlock; at += sizeof stamp)
            std::memcpy(block + at, &stamp, sizeof stamp);
    }

    void deposit(InodeId dir, const std::string& name, const std::string& new_name) {
        const auto next = [this](const auto&) { soon(300 * kMillisecond, [this] { begin(); }); };
        const uint64_t locks_lost = vfs_.status().locks_lost;
        const uint64_t changes_lost = vfs_.status().changes_lost;
        const uint64_t first = random_.next() / 2;
        const uint64_t blocks = random_.chance(1, 80) ? kLargeBlocks : random_.between(1, 8);
        const auto closed = [=, this](const Status& status) {
            close(file_);
            if (new_name.empty()) return next(status);
            vfs_.rename({},
                        dir,
                        name,
                        dir,
                        new_name,
                        wire::kRenameNoReplace,
                        then("rename", next, Errc::exist));
        };
        const auto written = [=, this](const auto&) {
            for (uint64_t i = 0; i < blocks; ++i)
                unseen_[first + i] = {
                    name[0] != 'u' || !new_name.empty(), locks_lost, changes_lost};
            if (blocks == kLargeBlocks) {
                soon(100 * kMillisecond, [this] { shared_.isolate_client(client_); });
            } else if (random_.chance(1, name == "log" ? 3 : 15)) {
                shared_.isolate_client(client_);
            }
            soon(random_.chance(1, 2) ? kMicrosecond : 200 * kMillisecond,
                 [=, this] { vfs_.flush({}, file_, then("close", closed)); });
        };
        const auto opened = [=, this](const Result<client::Opened>& file) {
            if (!file) return next(file);
            file_ = file->handle;
            Buffer data = Buffer::allocate(blocks * kBlock);
            for (uint64_t i = 0; i < blocks; ++i) fill(first + i, data.mutable_data() + i * kBlock);
            vfs_.write({}, file_, 0, data, then("write", written));
        };
        const uint32_t how =
            name == "log" ? client::OpenMode::kAppend : client::OpenMode::kExclusive;
        // The next open reports a conflict, however long ago that was.
        vfs_.create({},
                    dir,
                    name,
                    0644,
                    kReadWrite | how,
                    then("create", opened, name == "log" ? Errc::io : Errc::exist));
    }

    void retry() {
        soon(kSecond, [this] { begin(); });
    }

    void verify() {
        doing = "verifying";
        vfs_.sync_all({}, [this](const Status& synced) {
            if (!synced.is_ok() || vfs_.status().recovery_pending > 0) return retry();
            unread_.clear();
            for (const InodeId inbox : inboxes_) unread_.push_back({inbox, true, true});
            find_recovered(0);
        });
    }

    void find_recovered(size_t inbox) {
        if (inbox == kClients) return scan();
        find(fmt::format("{}0/{}", wire::kRecoveryPrefix, inbox_name(inbox)),
             [=, this](const Result<client::Attr>& dir) {
                 if (dir) unread_.push_back({dir->ino, true, false});
                 find_recovered(inbox + 1);
             });
    }

    void scan() {
        if (unread_.empty()) return conclude();
        const Unread item = unread_.back();
        unread_.pop_back();
        loop_.post([=, this] { item.is_directory ? scan_directory(item) : scan_file(item); });
    }

    void scan_directory(const Unread& dir) {
        const auto listed = [=, this](const Result<client::DirPage>& page) {
            if (!page) return retry();
            for (const client::DirEntry& entry : page->entries) {
                if (entry.name[0] != '.') unread_.push_back({entry.ino, false, dir.in_place});
            }
            if (!page->at_end)
                unread_.push_back({dir.ino, true, dir.in_place, page->entries.back().cookie});
            scan();
        };
        vfs_.opendir({}, dir.ino, [=, this](const Result<client::HandleId>& handle) {
            vfs_.readdir({}, *handle, dir.position, 16 * 1024, listed);
            vfs_.releasedir(*handle);
        });
    }

    void scan_file(const Unread& file) {
        read_file(file.ino, {file.position, kMaxIoBytes}, [=, this](const Result<Bytes>& data) {
            if (!data) return skip_if_pending(file.ino);
            std::array<uint8_t, kBlock> expected{};
            for (size_t at = 0; at + kBlock <= data->size(); at += kBlock) {
                uint64_t stamp = 0;
                std::memcpy(&stamp, data->data() + at, sizeof stamp);
                const auto block = unseen_.find(stamp);
                if (block == unseen_.end()) continue;
                fill(stamp, expected.data());
                if (std::memcmp(expected.data(), data->data() + at, kBlock) != 0) continue;
                if (file.in_place || may_be_moved(block->second)) unseen_.erase(block);
            }
            if (data->size() == kMaxIoBytes)
                unread_.push_back({file.ino, false, file.in_place, file.position + kMaxIoBytes});
            scan();
        });
    }

    // Its writer was lost. Blocks that cannot be read here must be in the recovery directory.
    void skip_if_pending(InodeId ino) {
        vfs_.getattr({.check = true}, ino, 0, [this](const Result<client::Attr>& attr) {
            attr&& is_pending(*attr) ? scan() : retry();
        });
    }

    void conclude() {
        // All replicas of a chunk have lost a write, and the client has reported it.
        if ((cluster_.excuses & kWentOn) != 0 && vfs_.status().writes_lost > 0) unseen_.clear();
        if (unseen_.empty()) return begin();
        fail(fmt::format("R4: {} acknowledged blocks are lost or misplaced", unseen_.size()));
    }

    const Shared& shared_;
    const uint64_t session_ = vfs_.status().session;
    std::vector<InodeId> inboxes_;
    client::HandleId file_ = 0;
    std::map<uint64_t, Block> unseen_;  // by stamp
    std::vector<Unread> unread_;
};

}  // namespace

std::unique_ptr<Program> make_depositor(
    Cluster& cluster, size_t client, Prng random, Kept& kept, const Shared& shared) {
    return std::make_unique<Depositor>(cluster, client, random, kept, shared);
}

}  // namespace lumeofs::sim
