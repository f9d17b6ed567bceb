// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/catalog.h"

#include <algorithm>
#include <array>

#include "common/base/inode_flags.h"
#include "common/base/quantities.h"

namespace lumeofs::csi {
namespace {

constexpr const char* kRecordAttribute = "trusted.csi.record";
constexpr std::array<std::string_view, 4> kRecordStates = {
    "absent", "creating", "ready", "deleting"};

Result<Json> load_record(client::RemoteFs& fs, const std::string& directory, RecordState* state) {
    const Result<std::string> text = read_attribute(fs, directory, kRecordAttribute);
    LFS_TRY(tolerate(Errc::noent, text.status()));
    if (!text || text->empty()) return Json();
    const Json json = Json::parse(*text);
    const auto* found = std::ranges::find(kRecordStates, json["state"].text());
    if (found == kRecordStates.end())
        return Status(Errc::corrupt, directory + " has an unreadable " + kRecordAttribute);
    *state = static_cast<RecordState>(found - kRecordStates.begin());
    return json;
}

Status save_record(client::RemoteFs& fs,
                   const std::string& directory,
                   RecordState state,
                   Json json) {
    LFS_TRY(fs.make_directory(directory, 0755));
    json.set("state", kRecordStates.at(static_cast<size_t>(state)));
    return write_attribute(fs, directory, kRecordAttribute, json.compact());
}

}  // namespace

Result<VolumeRecord> VolumeRecord::load(client::RemoteFs& fs, const std::string& id) {
    VolumeRecord volume{id};
    LFS_ASSIGN(const Json json, load_record(fs, volume.directory(), &volume.state));
    volume.request = json["request"];
    volume.initial_bytes = json["initial_bytes"].number();
    volume.snapshot = json["snapshot"].text();
    volume.shows_snapshot = json["shows_snapshot"].flag();
    volume.job = json["job"].number();
    volume.files = json["files"].text();
    volume.mount_path = json["mount_path"].text();
    volume.key_holder = json["key_holder"].text();
    return volume;
}

Result<VolumeRecord> VolumeRecord::load_ready(client::RemoteFs& fs, const std::string& id) {
    LFS_ASSIGN(VolumeRecord volume, load(fs, id));
    if (volume.state == RecordState::ready) return volume;
    return Status(Errc::not_found, "there is no volume " + id);
}

Status VolumeRecord::save(client::RemoteFs& fs) const {
    return save_record(fs,
                       directory(),
                       state,
                       {{"request", request},
                        {"initial_bytes", initial_bytes},
                        {"snapshot", snapshot},
                        {"shows_snapshot", shows_snapshot},
                        {"job", job},
                        {"files", files},
                        {"mount_path", mount_path},
                        {"key_holder", key_holder}});
}

Result<uint64_t> VolumeRecord::capacity(client::RemoteFs& fs) const {
    LFS_ASSIGN(const std::string limits,
               read_attribute(fs, directory(), std::string(kQuotaBytesName)));
    return parse_size(limits.empty() ? "0" : limits.substr(limits.find(':') + 1));
}

Status VolumeRecord::set_capacity(client::RemoteFs& fs, uint64_t bytes) const {
    return write_attribute(fs, directory(), std::string(kQuotaBytesName), std::to_string(bytes));
}

Result<SnapshotRecord> SnapshotRecord::load(client::RemoteFs& fs, const std::string& id) {
    SnapshotRecord snapshot{id};
    LFS_ASSIGN(const Json json, load_record(fs, snapshot.directory(), &snapshot.state));
    snapshot.volume = json["volume"].text();
    snapshot.bytes = json["bytes"].number();
    snapshot.created_seconds = json["created_seconds"].number();
    return snapshot;
}

Status SnapshotRecord::save(client::RemoteFs& fs) const {
    return save_record(
        fs,
        directory(),
        state,
        {{"volume", volume}, {"bytes", bytes}, {"created_seconds", created_seconds}});
}

// Volumes are world-writable, so users of a wider mount must not reach them.
Status create_catalog(client::RemoteFs& fs) {
    for (const char* path :
         {kVolumesDirectory, kSnapshotsDirectory, kRemovedDirectory, kCapacityDirectory})
        LFS_TRY(fs.make_directory(path, 0700));
    return {};
}

Result<std::vector<std::string>> names_in(client::RemoteFs& fs, const std::string& directory) {
    std::vector<std::string> names;
    const Result<client::Attr> found = fs.find(directory);
    LFS_TRY(tolerate(Errc::noent, found.status()));
    if (!found) return names;
    LFS_ASSIGN(const auto entries, fs.list(found->ino));
    names.reserve(entries.size());
    for (const client::DirEntry& entry : entries) names.push_back(entry.name);
    std::ranges::sort(names);
    return names;
}

Result<std::string> read_attribute(client::RemoteFs& fs,
                                   const std::string& path,
                                   const std::string& name) {
    LFS_ASSIGN(const client::Attr found, fs.find(path));
    const Result<Bytes> value = fs.get_xattr(found.ino, name);
    if (value.code() == Errc::stale) return Status(Errc::noent, path);
    LFS_TRY(tolerate(Errc::nodata, value.status()));
    return std::string(value ? as_text(*value) : "");
}

Status write_attribute(client::RemoteFs& fs,
                       const std::string& path,
                       const std::string& name,
                       const std::string& value) {
    LFS_ASSIGN(const client::Attr found, fs.find(path));
    const Status status = value.empty() ? tolerate(Errc::nodata, fs.remove_xattr(found.ino, name))
                                        : fs.set_xattr(found.ino, name, as_view(value));
    return status.is_ok() ? status : status.with_context(name);
}

}  // namespace lumeofs::csi
