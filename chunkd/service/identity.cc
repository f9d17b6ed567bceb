// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/identity.h"

#include <fmt/format.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>

#include <utility>
#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/guarded_files.h"

namespace lumeofs::chunkd {

namespace {

constexpr const char* kCopy = ".copy";
constexpr uint64_t kFileMax = 4096;

}  // namespace

Status NodeIdentity::lock(const std::string& dir) {
    LFS_TRY(fs_.make_dirs(dir));
    auto lock = fs_.lock(dir + "/chunkd.lock");
    if (lock.code() == Errc::busy) {
        return Status(Errc::busy, dir + " is in use by another lumeofs-chunkd (its lock is held)");
    }
    LFS_TRY(lock.status());
    locks_.push_back(std::move(lock).value());
    paths_.push_back(dir + "/chunkd.identity");
    return Status();
}

Result<std::unique_ptr<NodeIdentity>> NodeIdentity::open(FileSystem& fs,
                                                         const std::vector<std::string>& dirs,
                                                         NodeId node,
                                                         Prng& random) {
    std::unique_ptr<NodeIdentity> identity(new NodeIdentity(fs, node));
    Status unusable;
    for (const std::string& dir : dirs) {
        const Status status = identity->lock(dir);
        if (status.code() == Errc::busy) return status;
        if (status.is_ok()) continue;
        LFS_LOG(error, "{} cannot be used: {}", dir, status.to_string());
        unusable = status;
    }
    bool any = false;
    bool known = false;
    for (const std::string& path : identity->paths_) {
        for (const std::string& name : {path, path + kCopy}) {
            const auto file = read_file(fs, name, kFileMax);
            any = any || file.code() != Errc::noent;
            NodeIdentity found(fs, node);
            const Result<NodeId> owner = found.parse(file);
            if (owner.code() == Errc::config) return owner.status().with_context(name);
            if (!owner.is_ok()) continue;
            // Each of them, before any is written: the disk of another chunkd must keep its own.
            if (*owner != node) {
                return Status(
                    Errc::config,
                    fmt::format("{} belongs to another node: expected node {}, found {}. Start "
                                "chunkd with that node's configuration, or use an empty directory",
                                parent_dir(path),
                                node.value,
                                owner->value));
            }
            identity->saved_ = identity->obeyed_ = std::max(identity->obeyed_, found.obeyed_);
            if (std::exchange(known, true)) continue;
            identity->uuid_high = found.uuid_high;
            identity->uuid_low = found.uuid_low;
            identity->cluster_high = found.cluster_high;
            identity->cluster_low = found.cluster_low;
        }
    }
    if (!any && !unusable.is_ok()) return explain_unwritable(unusable);
    if (!any) {
        identity->uuid_high = random.next();
        identity->uuid_low = random.next();
        LFS_TRY(identity->save());
        return identity;
    }
    if (!known) {
        return Status(
            Errc::corrupt,
            fmt::format("{} and its copies are damaged. Restore one of them, or start this chunkd "
                        "with an empty directory and run `lumeofs node readmit`",
                        identity->paths_.front()));
    }
    LFS_TRY(identity->save());
    return identity;
}

std::unique_ptr<NodeIdentity> NodeIdentity::detached() const {
    std::unique_ptr<NodeIdentity> copy(new NodeIdentity(fs_, node_));
    copy->uuid_high = uuid_high;
    copy->uuid_low = uuid_low;
    copy->cluster_high = cluster_high;
    copy->cluster_low = cluster_low;
    copy->obeyed_ = obeyed_;
    return copy;
}

Status NodeIdentity::check_owner(const std::string& dir) const {
    for (const char* suffix : {"", kCopy}) {
        NodeIdentity found(fs_, node_);
        const std::string path = dir + "/chunkd.identity" + suffix;
        const Result<NodeId> owner = found.parse(read_file(fs_, path, kFileMax));
        if (owner.code() == Errc::config) return owner.status().with_context(path);
        if (!owner) continue;
        if (found.has_cluster() &&
            (found.cluster_high != cluster_high || found.cluster_low != cluster_low))
            return Status(Errc::config, dir + " belongs to another cluster: use an empty disk");
        if (*owner != node_) {
            return Status(
                Errc::config,
                fmt::format("{} belongs to {}: use an empty disk", dir, chunkd_name(*owner)));
        }
    }
    return Status();
}

Status NodeIdentity::claim(const std::string& dir) {
    LFS_TRY(lock(dir));
    return save();
}

void NodeIdentity::take_in(NodeIdentity& detached) {
    std::ranges::move(std::exchange(detached.paths_, {}), std::back_inserter(paths_));
    std::ranges::move(std::exchange(detached.locks_, {}), std::back_inserter(locks_));
}

std::unique_ptr<FileLock> NodeIdentity::release(const std::string& dir) {
    const auto path = std::ranges::find(paths_, dir + "/chunkd.identity");
    if (path == paths_.end()) return nullptr;
    const auto at = locks_.begin() + (path - paths_.begin());
    std::unique_ptr<FileLock> held = std::move(*at);
    locks_.erase(at);
    paths_.erase(path);
    return held;
}

std::vector<std::string> NodeIdentity::dirs() const {
    std::vector<std::string> all;
    std::ranges::transform(paths_, std::back_inserter(all), parent_dir);
    return all;
}

Status NodeIdentity::join_cluster(uint64_t high, uint64_t low) {
    if (cluster_high == high && cluster_low == low) return Status();
    if (has_cluster()) {
        return Status(
            Errc::config,
            fmt::format("{} belongs to another cluster: expected {:016x}{:016x}, the metad "
                        "reports {:016x}{:016x}. Use an empty directory, or that cluster's "
                        "master_address",
                        paths_.front(),
                        cluster_high,
                        cluster_low,
                        high,
                        low));
    }
    cluster_high = high;
    cluster_low = low;
    return save();
}

void NodeIdentity::obey(const Standing& standing, Nanos now, const SaveLater& save) {
    obeyed_ = std::max(obeyed_, standing);
    const bool same_leader =
        obeyed_[0] == saved_[0] && obeyed_[1] == saved_[1] && obeyed_[3] == saved_[3];
    if (same_leader && now - saved_at_ < kMinute) return;
    saved_at_ = now;
    save_obeyed(save);
}

void NodeIdentity::save_obeyed(const SaveLater& save) {
    if (std::exchange(saved_, obeyed_) == obeyed_) return;
    // A full disk must not stop this chunkd; the others are witnesses, too.
    for (const std::string& path : paths_) save(path, as_view(encode()));
}

Result<NodeId> NodeIdentity::parse(const Result<Bytes>& file) {
    if (!file.is_ok()) return file.status();
    const std::string text(as_text(*file));
    uint64_t owner = 0;
    uint64_t sum = 0;
    uint32_t revision = 0;
    const int fields = std::sscanf(text.c_str(),
                                   "format %" SCNu32 "\nnode %" SCNu64 "\nuuid %" SCNu64 " %" SCNu64
                                   "\ncluster %" SCNu64 " %" SCNu64 "\nobeyed %" SCNu64 " %" SCNu64
                                   " %" SCNu64 " %" SCNu64 "\n",
                                   &revision,
                                   &owner,
                                   &uuid_high,
                                   &uuid_low,
                                   &cluster_high,
                                   &cluster_low,
                                   &obeyed_[0],
                                   &obeyed_[1],
                                   &obeyed_[2],
                                   &obeyed_[3]);
    const size_t end = std::min(text.rfind("sum "), text.size());
    if (std::sscanf(text.c_str() + end, "sum %" SCNu64 "\n", &sum) != 1 ||
        checksum(as_view(std::string_view(text).substr(0, end))) != sum) {
        return Status(Errc::corrupt, "checksum mismatch");
    }
    if (fields < 6 || revision != kRevision) {
        return Status(Errc::config,
                      fmt::format("format revision {}, this program supports {}: run the "
                                  "release of lumeofs-chunkd that wrote it",
                                  revision,
                                  kRevision));
    }
    return NodeId{owner};
}

std::string NodeIdentity::encode() const {
    std::string text = fmt::format("format {}\nnode {}\nuuid {} {}\ncluster {} {}\n",
                                   kRevision,
                                   node_.value,
                                   uuid_high,
                                   uuid_low,
                                   cluster_high,
                                   cluster_low);
    if (obeyed_ != Standing{}) text += fmt::format("obeyed {}\n", fmt::join(obeyed_, " "));
    return text + fmt::format("sum {}\n", checksum(as_view(text)));
}

// Leaves an intact file alone, whatever its standing.
Status NodeIdentity::save_file(const std::string& name) {
    NodeIdentity found(fs_, node_);
    const bool is_intact = found.parse(read_file(fs_, name, kFileMax)).is_ok();
    found.obeyed_ = obeyed_;
    return is_intact && found.encode() == encode() ? Status()
                                                   : replace_file(fs_, name, as_view(encode()));
}

Status NodeIdentity::save() {
    Status result(Errc::io, "no data directory is writable");
    for (const std::string& path : paths_) {
        Status written = save_file(path + kCopy);
        if (written.is_ok()) written = save_file(path);
        if (written.is_ok()) {
            result = written;  // one of them is enough
        } else {
            LFS_LOG(warn, "cannot write {}: {}", path, written.to_string());
        }
    }
    return result;
}

}  // namespace lumeofs::chunkd
