// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/restore.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "common/base/log.h"
#include "metad/namespace/state_machine.h"
#include "tests/support/world/space_bound.h"
#include "tests/support/world/stripes.h"

namespace lumeofs::sim {
namespace {

class RestoreCheck {
public:
    RestoreCheck(Cluster& cluster, Checkers& checkers, Trouble& trouble, Prng random)
        : cluster_(cluster), checkers_(checkers), trouble_(trouble), random_(random) {}

    Status run() {
        LFS_TRY(remount());
        const bool keeps_snapshot = random_.chance(1, 3);
        if (keeps_snapshot) LFS_TRY(snapshot("POST", "kept"));
        Files before;
        LFS_TRY(read_tree("", &before));
        const Sharers sharers = sharers_among(&before);
        std::vector<std::shared_ptr<const SimDisk::Image>> backup(kMetads);
        pass(3 * kSecond);
        for (size_t i = 0; i < kMetads; ++i) backup[i] = cluster_.metad(i).disk->image();
        LFS_TRY(change_files(before));
        note_shortest_clones(sharers);
        if (random_.chance(1, 3)) LFS_TRY(replace_disk());
        LFS_LOG(info, "restoring {} files, {} of them changed", before.size(), changed_.size());
        for (size_t i = 0; i < kMetads; ++i) {
            cluster_.crash(cluster_.metad(i), true);
            cluster_.metad(i).disk->restore(*backup[i]);
        }
        for (size_t i = 0; i < kMetads; ++i) cluster_.start(cluster_.metad(i));
        LFS_TRY(adopt());
        LFS_TRY(remount());
        LFS_TRY(compare("", before));
        changed_.clear();
        return keeps_snapshot ? compare("/.snap/kept", before) : Status();
    }

private:
    static constexpr uint8_t kNewByte = 0xa5;
    static constexpr uint64_t kTailBytes = uint64_t{3} << 20;  // larger files are mostly holes
    static constexpr Nanos kPatience = 10 * kMinute;
    struct File {
        client::Location name;
        client::Attr attr;
        Bytes tail;
        uint64_t shortest_clone = UINT64_MAX;  // among written files that share its first chunk
    };
    using Files = std::map<std::string, File>;      // by path
    using Sharers = std::multimap<ChunkId, File*>;  // by their first chunk

    client::Vfs& vfs() { return *cluster_.client(0).vfs; }
    void pass(Nanos time) { cluster_.world.run_until(cluster_.world.now() + time); }

    Status until(const char* what, Nanos step, const std::function<bool()>& is_true) {
        const Nanos end = cluster_.world.now() + kPatience;
        for (; !is_true(); pass(step)) {
            const Nanos now = cluster_.world.now();
            if (now > end || !cluster_.violation().empty())
                return Status(Errc::timedout, fmt::format("{}: {}", what, checkers_.unrest()));
            if (now - operated_at_ < 3 * kSecond) continue;
            operated_at_ = now;
            trouble_.operate();
        }
        return {};
    }

    template <typename Answer>
    Answer call(const std::function<void(std::function<void(Answer)>)>& start) {
        const auto answer = std::make_shared<std::optional<Answer>>();
        cluster_.client(0).loop->post(
            [=] { start([answer](Answer got) { *answer = std::move(got); }); });
        const Status waited = until("no answer", kMillisecond, [&] { return answer->has_value(); });
        return answer->value_or(waited);
    }

    // The new mount has no caches and no errors left to report.
    Status remount() {
        Process& mount = cluster_.client(0);
        cluster_.crash(mount, false);
        cluster_.start(mount);
        return until("no mount", kSecond / 10, [&] { return mount.started; });
    }

    Status snapshot(const char* method, const std::string& name) {
        const ApiAnswer answer =
            cluster_.order({method, "/snapshots", {{"path", "/"}, {"name", name}}});
        return answer.is_ok() ? Status() : Status(Errc::io, "snapshot: " + answer.error_text());
    }

    Result<client::Attr> find(const std::string& path) {
        return call<Result<client::Attr>>(
            [&](const auto& done) { vfs().resolve_path({}, kRootInode, "." + path, false, done); });
    }

    Result<client::Opened> open(InodeId ino, uint32_t flags) {
        return call<Result<client::Opened>>(
            [&](const auto& done) { vfs().open({}, ino, flags, done); });
    }

    Result<Bytes> read_tail(const client::Attr& attr) {
        LFS_ASSIGN(const client::Opened file, open(attr.ino, 0));
        Bytes bytes;
        for (uint64_t at = attr.size - std::min(attr.size, kTailBytes); at < attr.size;
             at += kMaxIoBytes) {
            const auto read = [&](const auto& done) {
                vfs().read({}, file.handle, at, kMaxIoBytes, done);
            };
            LFS_ASSIGN(const client::ReadData data, call<Result<client::ReadData>>(read));
            for (const Buffer& part : data.parts)
                bytes.insert(bytes.end(), part.view().begin(), part.view().end());
        }
        LFS_TRY(call<Status>([&](const auto& done) { vfs().release(file.handle, done); }));
        return bytes;
    }

    Status read_tree(const std::string& path, Files* files) {
        LFS_ASSIGN(const client::Attr dir, find(path));
        const auto opendir = [&](const auto& done) { vfs().opendir({}, dir.ino, done); };
        LFS_ASSIGN(const client::HandleId handle, call<Result<client::HandleId>>(opendir));
        uint64_t cookie = 0;
        const auto readdir = [&](const auto& done) {
            vfs().readdir({}, handle, cookie, 32'768, done);
        };
        for (bool more = true; more;) {
            LFS_ASSIGN(const client::DirPage page, call<Result<client::DirPage>>(readdir));
            more = !page.at_end;
            for (const client::DirEntry& entry : page.entries) {
                cookie = entry.cookie;
                const std::string child = path + "/" + entry.name;
                // A probe of Promises may still be under way.
                if (entry.name[0] == '.' || child.starts_with("/probe")) continue;
                LFS_ASSIGN(const client::Attr attr, find(child));
                if (S_ISDIR(attr.mode)) LFS_TRY(read_tree(child, files));
                if (!S_ISREG(attr.mode)) continue;
                const Result<Bytes> tail = read_tail(attr);
                if (is_pending(attr) && tail.code() == Errc::io) continue;
                if (!tail) return tail.status().with_context(child + " before the backup");
                (*files)[child] = {{dir.ino, entry.name}, attr, *tail};
            }
        }
        return {};
    }

    Sharers sharers_among(Files* files) {
        Sharers sharers;
        if (cluster_.leader() == nullptr) return sharers;
        for (auto& [path, file] : *files) {
            if (const auto row = cluster_.leader()->state().chunk_at(file.attr.ino, 0))
                sharers.emplace(row->id, &file);
        }
        return sharers;
    }

    void note_shortest_clones(const Sharers& sharers) const {
        for (const auto& [chunk, clone] : sharers) {
            if (!written_.contains(clone->attr.ino)) continue;
            for (auto [other, end] = sharers.equal_range(chunk); other != end; ++other) {
                uint64_t& shortest = other->second->shortest_clone;
                shortest = std::min(shortest, clone->attr.size);
            }
        }
    }

    Status overwrite(const File& file) {
        if (file.tail.empty()) return {};
        const uint64_t from_end = random_.between(1, file.tail.size());
        const Bytes bytes(std::min<uint64_t>(from_end, 20'000), kNewByte);
        LFS_ASSIGN(const client::Opened opened, open(file.attr.ino, 2));
        const auto write = [&](const auto& done) {
            vfs().write({}, opened.handle, file.attr.size - from_end, Buffer::copy_of(bytes), done);
        };
        LFS_TRY(call<Result<uint64_t>>(write).status());
        written_.insert(file.attr.ino);
        LFS_TRY(
            call<Status>([&](const auto& done) { vfs().fsync({}, opened.handle, false, done); }));
        return call<Status>([&](const auto& done) { vfs().release(opened.handle, done); });
    }

    Status change(const File& file, uint64_t choice) {
        const client::Location& at = file.name;
        if (choice == 0 && (file.attr.flags & InodeFlags::kLostData) != 0) return {};
        if (choice == 0) {
            return call<Status>([&](const auto& done) {
                vfs().rename({}, at.parent, at.name, at.parent, at.name + "~moved", 0, done);
            });
        }
        changed_.insert(file.attr.ino);
        if (choice > 1) return overwrite(file);
        return call<Status>([&](const auto& done) { vfs().unlink({}, at.parent, at.name, done); });
    }

    Status change_files(const Files& files) {
        for (int round = 0; round < 3; ++round) {
            const bool rotates = random_.chance(2, 3);
            if (rotates) LFS_TRY(snapshot("POST", "hourly"));
            for (const auto& [path, file] : files) {
                if (!random_.chance(1, 4) || !find(path)) continue;
                const Status status = change(file, random_.below(5));
                if (!status.is_ok() && status.code() != Errc::dquot)
                    return status.with_context(path);
            }
            if (rotates) LFS_TRY(snapshot("DELETE", "hourly"));
            pass(static_cast<Nanos>(random_.between(1, 6)) * kSecond);
        }
        return {};
    }

    // Not beside undetected damage on another disk.
    Status replace_disk() {
        Process& chunkd = cluster_.chunkd(random_.below(cluster_.chunkds()));
        const auto has_lied = [](const auto& process) { return process->has_lied; };
        if (chunkd.gone || (cluster_.excuses & kRots) != 0 ||
            std::ranges::any_of(cluster_.processes(), has_lied))
            return {};
        const auto is_healthy = [this] { return checkers_.unrest().empty(); };
        LFS_TRY(until("not healthy", kSecond, is_healthy));
        // A node that is gone may have left a stripe without a spare shard.
        if (!stripes_can_lose(cluster_, cluster_.leader()->state(), NodeId{chunkd.id})) return {};
        LFS_LOG(info, "{} gets a new disk after the backup", chunkd.name);
        cluster_.crash(chunkd, true);
        chunkd.disk->lose_tree("/data/store");
        cluster_.start(chunkd);
        pass(10 * kSecond);
        return until("not repaired", kSecond, is_healthy);
    }

    Status adopt() {
        LFS_TRY(until("not adopted", kSecond, [this] {
            return cluster_.order({"POST", "/raft/adopt", {{"lost", true}}}).is_ok();
        }));
        LFS_TRY(until("the search for chunks does not end", kSecond, [this] {
            const std::string status = cluster_.order({"GET", "/cluster/status"}).json.compact();
            return status.find("METADATA_OLD") == std::string::npos &&
                   cluster_.order({"GET", "/gc/unknown"}).json["state"].text() == "done" &&
                   cluster_.leader() != nullptr &&
                   cluster_.leader()->state().cluster().generation > 0;
        }));
        const std::vector<std::string> broken = cluster_.leader()->state().check_invariants();
        if (!broken.empty()) return Status(Errc::corrupt, broken.front());
        const std::string excess = excess_space(cluster_, cluster_.leader()->state());
        return excess.empty() ? Status() : Status(Errc::nospc, excess);
    }

    Status compare(const std::string& root, const Files& before) {
        for (const auto& [path, file] : before) {
            const Result<client::Attr> attr = find(root + path);
            const Result<Bytes> tail = attr ? read_tail(*attr) : Result<Bytes>(attr.status());
            const std::string name =
                fmt::format("{}{} (inode {})", root, path, file.attr.ino.value);
            if (!tail) return tail.status().with_context(name + " has not returned");
            if (attr->size != file.attr.size || tail->size() != file.tail.size())
                return Status(Errc::corrupt, name + " has another size");
            if (const std::string wrong = wrong_bytes(file, *tail); !wrong.empty())
                return Status(Errc::corrupt, fmt::format("{} has wrong contents: {}", name, wrong));
        }
        return {};
    }

    // "" if each byte is the old one, or one that was written after the backup. A clone that is
    // left alone with a chunk also cuts it to its own size when it is written (docs/BACKUP.md).
    std::string wrong_bytes(const File& file, const Bytes& tail) const {
        const bool was_changed = changed_.contains(file.attr.ino);
        const uint64_t start = file.attr.size - tail.size();
        std::vector<size_t> wrong;
        for (size_t i = 0; i < tail.size(); ++i) {
            if (tail[i] == file.tail[i]) continue;
            const uint64_t at = start + i;
            const bool is_cut = tail[i] == 0 && at >= file.shortest_clone && at < kChunkSize;
            if (!was_changed || (tail[i] != kNewByte && !is_cut)) wrong.push_back(i);
        }
        if (wrong.empty()) return "";
        return fmt::format("{} bytes from {} to {} of {}, first {:#x} for {:#x}; it was {}changed",
                           wrong.size(),
                           start + wrong.front(),
                           start + wrong.back(),
                           file.attr.size,
                           tail[wrong.front()],
                           file.tail[wrong.front()],
                           was_changed ? "" : "not ");
    }

    Cluster& cluster_;
    Checkers& checkers_;
    Trouble& trouble_;
    Prng random_;
    std::set<InodeId> changed_, written_;
    Nanos operated_at_ = 0;
};

}  // namespace

void check_restore(Cluster& cluster, Checkers& checkers, Trouble& trouble, Prng random) {
    const Status status = RestoreCheck(cluster, checkers, trouble, random).run();
    if (!status.is_ok()) cluster.fail("restore: " + status.to_string());
}

}  // namespace lumeofs::sim
