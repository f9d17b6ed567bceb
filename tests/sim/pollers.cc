// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/pollers.h"

#include <sys/stat.h>

#include <string>
#include <vector>

namespace lumeofs::sim {
namespace {

class Spooler : public Program {
public:
    Spooler(Cluster& cluster, size_t client, Prng random, SpoolBook& book)
        : Program(cluster, client, random), book_(book) {
        name_ = fmt::format("spooler of client {}", client + 1);
    }

private:
    void round() override {
        unsynced_.clear();
        const auto made = [this](const Result<client::Attr>& directory) {
            spool_ = std::make_shared<Spool>();
            spool_->directory = directory->ino;
            // Others may use its number once it is durable.
            sync([this] {
                book_[client_] = spool_;
                add(random_.between(5, 30));
            });
        };
        const std::string name = fmt::format("spool{}", random_.next());
        vfs_.mkdir({}, kRootInode, name, 0755, then("mkdir", made));
    }

    void add(uint64_t left) {
        if (left == 0) return end_round();
        const auto made = [=, this](const auto&) {
            spool_->newest = unsynced_.emplace_back(std::make_shared<Acknowledged>(spool_->begun));
            soon(10 * kMillisecond, [=, this] { add(left - 1); });
        };
        const std::string name = std::to_string(++spool_->begun);
        vfs_.mknod({}, spool_->directory, name, S_IFREG | 0644, 0, then("mknod", made));
    }

    // An error may belong to another program of the mount.
    void sync(const Task& next) {
        doing = "sync";
        vfs_.sync_all({}, [=, this](const Status& status) {
            if (status.is_ok() && is_sound()) return next();
            soon(kSecond, [this] { begin(); });
        });
    }

    void end_round() {
        sync([this] {
            for (const AcknowledgedPtr& one : unsynced_) one->synced(cluster_);
            book_.erase(client_);
            soon(3 * kSecond, [this] { begin(); });
        });
    }

    SpoolBook& book_;
    std::shared_ptr<Spool> spool_;
    std::vector<AcknowledgedPtr> unsynced_;
};

class Poller : public Program {
public:
    Poller(Cluster& cluster, size_t client, Prng random, SpoolBook& book)
        : Program(cluster, client, random), book_(book) {
        name_ = fmt::format("poller of client {}", client + 1);
    }

private:
    static constexpr uint64_t kPageBytes = 4'096;

    void round() override {
        const auto found = book_.find(random_.below(cluster_.clients()));
        if (found == book_.end() || !found->second->newest) return rest();
        if (random_.chance(1, 3)) return list(found->second);
        const AcknowledgedPtr newest = found->second->newest;
        const std::string name = std::to_string(newest->value());
        const auto check = [=, this](const Result<client::Attr>& entry) {
            if (!entry) newest->missed(cluster_, fmt::format("N11: {} misses {}", name_, name));
            rest();
        };
        vfs_.lookup({}, found->second->directory, name, then("lookup", check, Errc::noent));
    }

    void rest() {
        if (listing_ != 0) vfs_.releasedir(std::exchange(listing_, 0));
        soon(60 * kMillisecond, [this] { begin(); });
    }

    void list(const std::shared_ptr<Spool>& spool) {
        const auto first_page = [=, this](const Result<client::DirPage>& page) {
            if (page->entries.size() < 4) return rest();
            // Resuming inside the page makes the client ask again.
            const uint64_t cookie = page->entries[2].cookie, bound = spool->begun;
            soon(40 * kMillisecond, [=, this] { resume(cookie, bound); });
        };
        const auto opened = [=, this](const Result<client::HandleId>& handle) {
            listing_ = *handle;
            vfs_.readdir({}, listing_, 0, kPageBytes, then("readdir", first_page));
        };
        vfs_.opendir({}, spool->directory, then("opendir", opened));
    }

    void resume(uint64_t cookie, uint64_t bound) {
        const auto check = [=, this](const Result<client::DirPage>& page) {
            for (const client::DirEntry& entry : page->entries) {
                if (std::stoull(entry.name) > bound)
                    return fail(fmt::format("N12: {} is newer than the listing", entry.name));
            }
            rest();
        };
        vfs_.readdir({}, listing_, cookie, kPageBytes, then("readdir", check));
    }

    SpoolBook& book_;
    client::HandleId listing_ = 0;
};

}  // namespace

std::unique_ptr<Program> make_spooler(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      SpoolBook& book) {
    return std::make_unique<Spooler>(cluster, client, random, book);
}

std::unique_ptr<Program> make_poller(Cluster& cluster,
                                     size_t client,
                                     Prng random,
                                     SpoolBook& book) {
    return std::make_unique<Poller>(cluster, client, random, book);
}

}  // namespace lumeofs::sim
