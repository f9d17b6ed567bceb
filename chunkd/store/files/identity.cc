// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/files/identity.h"

#include <absl/strings/str_split.h>
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <utility>

#include "chunkd/store/files/index_format.h"
#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/prng.h"
#include "common/base/release.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kSmallFileMax = 1 << 20;
constexpr std::string_view kMissing = "disk missing";
static_assert(kDiskRevision == kDiskRevisionAtStart,
              "a start would end the way back: see docs/UPGRADE.md");

std::string hex128(uint64_t high, uint64_t low) { return fmt::format("{:016x}{:016x}", high, low); }

bool parse_hex64(std::string_view text, uint64_t* value) {
    auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *value, 16);
    return error == std::errc() && end == text.data() + text.size();
}

bool parse_hex128(std::string_view text, uint64_t* high, uint64_t* low) {
    return text.size() == 32 && parse_hex64(text.substr(0, 16), high) &&
           parse_hex64(text.substr(16), low);
}

std::string with_sum(std::string text) {
    const uint64_t sum = checksum(as_view(text));
    return text + fmt::format("sum {:016x}\n", sum);
}

// The lines before the sum, if the sum fits.
Result<std::vector<std::string>> checked_lines(const Bytes& bytes, const std::string& path) {
    const std::string text(as_text(bytes));
    const size_t at = text.rfind("sum ");
    uint64_t sum = 0;
    if (at == std::string::npos || text.size() != at + 21 ||
        !parse_hex64(std::string_view(text).substr(at + 4, 16), &sum) ||
        checksum(as_view(std::string_view(text).substr(0, at))) != sum) {
        return Status(
            Errc::corrupt,
            path +
                " has a bad checksum: it was damaged or edited. Restore the file, or give this "
                "chunkd an empty directory and let the cluster rebuild its replicas");
    }
    std::vector<std::string> lines = absl::StrSplit(text.substr(0, at), '\n', absl::SkipEmpty());
    return lines;
}

std::string value_of(const std::vector<std::string>& lines, std::string_view key) {
    for (const std::string& line : lines) {
        if (line.size() > key.size() && line.compare(0, key.size(), key) == 0 &&
            line[key.size()] == ' ') {
            return line.substr(key.size() + 1);
        }
    }
    return "";
}

std::string identity_text(const Identity& identity) {
    return with_sum(fmt::format("format {}\nuuid {}\ncluster {}\nnode {}\nready {}\n",
                                identity.has_families ? kFamilyDiskRevision : kDiskRevision,
                                identity.uuid_text(),
                                hex128(identity.cluster_high, identity.cluster_low),
                                identity.node.value,
                                identity.ready ? 1 : 0));
}

Result<Identity> read_identity(FileSystem& fs, const std::string& dir) {
    const std::string path = dir + "/identity";
    LFS_ASSIGN(Bytes bytes, read_file(fs, path, kSmallFileMax));
    LFS_ASSIGN(auto lines, checked_lines(bytes, path));
    Identity identity;
    identity.dir = dir;
    const std::string format = value_of(lines, "format");
    identity.has_families = format == std::to_string(kFamilyDiskRevision);
    if (format != std::to_string(kDiskRevision) && !identity.has_families) {
        return Status(Errc::config,
                      fmt::format("{}: format revision {}, this program supports {}: run the "
                                  "release of lumeofs-chunkd that wrote it",
                                  path,
                                  format,
                                  kFamilyDiskRevision));
    }
    const std::string node = value_of(lines, "node");
    uint64_t number = 0;
    const bool node_ok =
        std::from_chars(node.data(), node.data() + node.size(), number).ec == std::errc();
    if (!parse_hex128(value_of(lines, "uuid"), &identity.uuid_high, &identity.uuid_low) ||
        !node_ok ||
        !parse_hex128(value_of(lines, "cluster"), &identity.cluster_high, &identity.cluster_low)) {
        return Status(Errc::corrupt, path + " is malformed");
    }
    identity.node = NodeId{number};
    identity.ready = value_of(lines, "ready") == "1";
    return identity;
}

struct RecordedDisk {
    std::string uuid;
    std::string dir;
};

// One that cannot be read is not used: the others say the same, and it is written anew.
void read_record(FileSystem& fs,
                 const std::string& path,
                 std::map<std::string, RecordedDisk>& into) {
    const auto bytes = read_file(fs, path, kSmallFileMax);
    if (bytes.code() == Errc::noent) return;
    const auto lines = bytes.is_ok() ? checked_lines(*bytes, path)
                                     : Result<std::vector<std::string>>(bytes.status());
    if (!lines.is_ok()) {
        LFS_LOG(warn, "ignoring {}: {}", path, lines.status().to_string());
        return;
    }
    for (const std::string& line : *lines) {
        if (line.size() < 38 || line.compare(0, 5, "disk ") != 0) continue;
        RecordedDisk disk{line.substr(5, 32), line.substr(38)};
        into[disk.uuid] = disk;
    }
}

std::map<std::string, RecordedDisk> read_records(FileSystem& fs,
                                                 const std::vector<std::string>& dirs) {
    std::map<std::string, RecordedDisk> record;
    for (const std::string& dir : dirs) read_record(fs, dir + "/disks", record);
    return record;
}

// The records name the disk of a directory too. One without an index is not it: it may be the empty
// directory where the disk should be mounted.
Result<Identity> identity_from_records(FileSystem& fs,
                                       const StoreOptions& options,
                                       const std::string& dir,
                                       const std::map<std::string, RecordedDisk>& record) {
    const auto inside = fs.list(dir + "/index");
    for (const auto& [uuid, disk] : record) {
        Identity identity{
            dir, 0, 0, options.cluster_id_high, options.cluster_id_low, options.node, true};
        if (disk.dir != dir || !inside.is_ok() || inside->empty() ||
            !parse_hex128(uuid, &identity.uuid_high, &identity.uuid_low)) {
            continue;
        }
        LFS_LOG(warn, "{}/identity was lost or damaged; rewriting it for disk {}", dir, uuid);
        identity.is_guessed = true;
        return identity;
    }
    return Status(Errc::not_found, "no record of " + dir);
}

Status check_owner(const Identity& identity, const StoreOptions& options) {
    if (identity.cluster_high != options.cluster_id_high ||
        identity.cluster_low != options.cluster_id_low) {
        return Status(
            Errc::config,
            fmt::format("{} belongs to another cluster: expected cluster {}, found {}. Use an "
                        "empty directory, or the configuration of that cluster",
                        identity.dir,
                        hex128(options.cluster_id_high, options.cluster_id_low),
                        hex128(identity.cluster_high, identity.cluster_low)));
    }
    if (identity.node && options.node && identity.node != options.node) {
        return Status(
            Errc::config,
            fmt::format("{} belongs to another node: expected node {}, found {}. Start chunkd "
                        "with that node's configuration, or use an empty directory",
                        identity.dir,
                        options.node.value,
                        identity.node.value));
    }
    return ok_status();
}

Status missing(const std::string& dir, const std::string& uuid) {
    return Status(Errc::io,
                  fmt::format("{}: {} does not contain disk {}. Mount it. If it is "
                              "permanently lost, use `lumeofs disk replace` or `lumeofs disk "
                              "remove`",
                              kMissing,
                              dir,
                              uuid));
}

// A directory in which nothing is may be where its disk should be mounted: it is left alone.
Status check_mounted(FileSystem& fs,
                     const std::string& dir,
                     const std::map<std::string, RecordedDisk>& record) {
    const auto names = fs.list(dir);
    const bool empty =
        names.code() == Errc::noent ||
        (names.is_ok() && std::all_of(names->begin(), names->end(), [](const std::string& name) {
             return name == "lost+found" || name == "lock";
         }));
    for (const auto& [uuid, disk] : record) {
        if (empty && disk.dir == dir) return missing(dir, uuid);
    }
    return ok_status();
}

Status check_new_dir(FileSystem& fs,
                     const std::string& dir,
                     const std::map<std::string, RecordedDisk>& record) {
    for (const auto& [uuid, disk] : record) {
        if (disk.dir == dir) return missing(dir, uuid);
    }
    LFS_ASSIGN(auto names, fs.list(dir));
    for (const std::string& name : names) {
        if (name == "lost+found" || name == "lock" || name == "identity.tmp") continue;
        if (name == "wal" || name == "home" || name == "index") {
            LFS_ASSIGN(auto inside, fs.list(dir + "/" + name));
            if (inside.empty()) continue;
        }
        return Status(
            Errc::config,
            fmt::format("{} is neither a chunkd data directory (no 'identity' in it) nor empty "
                        "(found '{}'): use an empty directory",
                        dir,
                        name));
    }
    return ok_status();
}

void tell_forgotten(const std::map<std::string, RecordedDisk>& record,
                    const std::vector<ClaimedDisk>& claimed) {
    for (const auto& [uuid, disk] : record) {
        const bool found =
            std::any_of(claimed.begin(), claimed.end(), [&wanted = uuid](const ClaimedDisk& item) {
                return item.identity.uuid_text() == wanted;
            });
        if (found) continue;
        LFS_LOG(warn,
                "dropping disk {}: it was at {}, and no directory in data_dir contains it now",
                uuid,
                disk.dir);
    }
}

Status write_records(FileSystem& fs,
                     const StoreOptions& options,
                     const std::vector<ClaimedDisk>& claimed) {
    std::vector<DiskInfo> disks;
    std::vector<std::string> paths;
    for (const ClaimedDisk& item : claimed) {
        DiskInfo& disk = disks.emplace_back();
        disk.uuid = item.identity.uuid_text();
        disk.dir = item.identity.dir;
        if (item.failure.is_ok()) paths.push_back(item.identity.dir + "/disks");
    }
    if (!options.record_path.empty()) paths.push_back(options.record_path);
    if (paths.empty()) return ok_status();  // no disk works, and each says why
    const std::string text = disk_record_text(disks);
    Status result(Errc::io, "cannot write the node's disk list to any directory");
    for (const std::string& path : paths) {
        auto old = read_file(fs, path, kSmallFileMax);
        Status written;
        if (!old.is_ok() || as_text(*old) != text) written = replace_file(fs, path, as_view(text));
        if (written.is_ok()) {
            result = written;  // one of them is enough
        } else {
            LFS_LOG(warn, "cannot write {}: {}", path, written.to_string());
        }
    }
    return result;
}

}  // namespace

std::string Identity::uuid_text() const { return hex128(uuid_high, uuid_low); }

std::string disk_record_text(const std::vector<DiskInfo>& disks) {
    std::string text;
    for (const DiskInfo& disk : disks) {
        if (!disk.removed && disk.has_uuid())
            text += fmt::format("disk {} {}\n", disk.uuid, disk.dir);
    }
    return with_sum(std::move(text));
}

Status write_identity(FileSystem& fs, const Identity& identity) {
    return replace_file(fs, identity.dir + "/identity", as_view(identity_text(identity)));
}

void allow_families(QueuedFiles& files, Identity& identity) {
    if (std::exchange(identity.has_families, true)) return;
    const std::string text = identity_text(identity);
    files.replace(identity.dir + "/identity", Bytes(text.begin(), text.end()));
}

namespace {

// A directory, locked, with the identity that it has or gets.
Result<ClaimedDisk> claim_dir(FileSystem& fs,
                              const StoreOptions& options,
                              const std::string& dir,
                              const std::map<std::string, RecordedDisk>& record,
                              Prng& random) {
    const Status allowed = options.check_dir ? options.check_dir(dir) : ok_status();
    if (allowed.code() == Errc::again)
        return Status(Errc::io, fmt::format("{}: {}", kMissing, allowed.text()));
    LFS_TRY(allowed);
    LFS_TRY(check_mounted(fs, dir, record));
    LFS_TRY(fs.make_dirs(dir));
    ClaimedDisk disk;
    auto lock = fs.lock(dir + "/lock");
    if (lock.code() == Errc::busy) {
        return Status(Errc::busy, dir + " is in use by another lumeofs-chunkd (its lock is held)");
    }
    LFS_ASSIGN(disk.lock, std::move(lock));
    LFS_ASSIGN(bool known, fs.exists(dir + "/identity"));
    auto found = known ? read_identity(fs, dir) : Result<Identity>(Errc::not_found);
    if (!known || found.code() == Errc::corrupt) {
        auto restored = identity_from_records(fs, options, dir, record);
        if (restored.is_ok()) found = std::move(restored);
    }
    if (!known && !found.is_ok()) {
        LFS_TRY(check_new_dir(fs, dir, record));
        disk.identity = {dir,
                         random.next(),
                         random.next(),
                         options.cluster_id_high,
                         options.cluster_id_low,
                         options.node,
                         false};
        return disk;
    }
    LFS_ASSIGN(disk.identity, std::move(found));
    LFS_TRY(check_owner(disk.identity, options));
    if (!disk.identity.node && options.node) {
        disk.identity.node = options.node;
        LFS_TRY(write_identity(fs, disk.identity));
    }
    return disk;
}

Status prepare_dir(FileSystem& fs, const Identity& identity) {
    const std::string& dir = identity.dir;
    for (const char* part : {"/wal", "/home", "/index"}) LFS_TRY(fs.make_dirs(dir + part));
    LFS_TRY(fs.sync_dir(dir));
    LFS_TRY(fs.sync_dir(parent_dir(dir)));
    LFS_ASSIGN(bool known, fs.exists(dir + "/identity"));
    return known || identity.is_guessed ? ok_status() : write_identity(fs, identity);
}

bool same_disk(const ClaimedDisk& a, const ClaimedDisk& b) {
    return a.identity.has_uuid() && a.identity.uuid_text() == b.identity.uuid_text();
}

// A disk that the node has had, and that does not work: the others go on without it.
Result<ClaimedDisk> broken_disk(const std::string& dir,
                                const std::map<std::string, RecordedDisk>& record,
                                const Status& why) {
    if (why.code() != Errc::io && why.code() != Errc::nospc && why.code() != Errc::rofs) return why;
    for (const auto& [uuid, disk] : record) {
        ClaimedDisk broken;
        broken.identity.dir = dir;
        broken.failure = why;
        broken.missing = why.text().starts_with(kMissing);
        if (disk.dir == dir &&
            parse_hex128(uuid, &broken.identity.uuid_high, &broken.identity.uuid_low)) {
            return broken;
        }
    }
    // StoreOptions::check_dir has refused a new directory. It has no UUID, and is in no record.
    if (why.text().starts_with(kMissing))
        return ClaimedDisk{Identity{dir, 0, 0, 0, 0, {}}, nullptr, why, true};
    return why;
}

// A removed disk keeps its old record, in which it still has the directory of its successor.
void drop_replaced(std::map<std::string, RecordedDisk>& record,
                   const std::set<std::string>& removed) {
    for (const std::string& uuid : removed) {
        const auto old = record.find(uuid);
        if (old == record.end()) continue;
        const auto is_there = [&](const auto& one) { return one.second.dir == old->second.dir; };
        if (std::ranges::count_if(record, is_there) > 1) record.erase(old);
    }
}

// The directory holds a removed disk. It is listed as missing, with its successor's UUID if known.
Result<ClaimedDisk> missing_successor(FileSystem& fs,
                                      const std::string& dir,
                                      const std::map<std::string, RecordedDisk>& record) {
    const Status why(Errc::io,
                     fmt::format("{}: {} holds a disk that was removed. Mount its successor there, "
                                 "or take it back with `lumeofs disk add`",
                                 kMissing,
                                 dir));
    auto successor = broken_disk(dir, record, why);
    if (successor && successor->identity.has_uuid()) return successor;
    LFS_ASSIGN(const Identity own, read_identity(fs, dir));
    return ClaimedDisk{own, nullptr, why, true};
}

}  // namespace

bool holds_one_of(FileSystem& fs, const std::string& dir, const std::set<std::string>& uuids) {
    if (uuids.empty()) return false;
    const Result<Identity> found = read_identity(fs, dir);
    return found && uuids.contains(found->uuid_text());
}

std::vector<std::string> mounted_dirs(FileSystem& fs,
                                      const std::vector<std::string>& dirs,
                                      const std::set<std::string>& removed_disks) {
    const auto record = read_records(fs, dirs);
    std::vector<std::string> mounted;
    for (const std::string& dir : dirs) {
        if (check_mounted(fs, dir, record).is_ok() && !holds_one_of(fs, dir, removed_disks))
            mounted.push_back(dir);
    }
    return mounted;
}

Result<ClaimedDisk> claim_disk(FileSystem& fs,
                               const StoreOptions& options,
                               const std::string& dir) {
    Prng random(options.seed);
    LFS_ASSIGN(ClaimedDisk disk, claim_dir(fs, options, dir, {}, random));
    LFS_TRY(prepare_dir(fs, disk.identity));
    return disk;
}

Result<std::vector<ClaimedDisk>> claim_disks(FileSystem& fs, const StoreOptions& options) {
    auto record = read_records(fs, options.dirs);
    if (!options.record_path.empty()) read_record(fs, options.record_path, record);
    drop_replaced(record, options.removed_disks);

    Prng random(options.seed);
    std::vector<ClaimedDisk> claimed;
    for (const std::string& dir : options.dirs) {
        auto disk = holds_one_of(fs, dir, options.removed_disks)
                        ? missing_successor(fs, dir, record)
                        : claim_dir(fs, options, dir, record, random);
        if (!disk.is_ok()) disk = broken_disk(dir, record, disk.status());
        LFS_TRY(disk.status());
        for (const ClaimedDisk& other : claimed) {
            if (!same_disk(other, *disk)) continue;
            return Status(Errc::config,
                          fmt::format("{} and {} are the same disk ({})",
                                      other.identity.dir,
                                      dir,
                                      disk->identity.uuid_text()));
        }
        claimed.push_back(std::move(disk).value());
    }
    tell_forgotten(record, claimed);
    for (ClaimedDisk& disk : claimed) {
        if (!disk.failure.is_ok()) continue;
        disk.failure = prepare_dir(fs, disk.identity);
        if (!disk.identity.ready) {
            LFS_TRY(disk.failure);  // nothing is on it yet: no disk to remember
        }
    }
    LFS_TRY(write_records(fs, options, claimed));
    return claimed;
}

}  // namespace lumeofs::store
