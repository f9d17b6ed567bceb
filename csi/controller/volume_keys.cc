// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/volume_keys.h"

#include "common/base/log.h"

namespace lumeofs::csi {
namespace {

// Returns when the key's mounts are fenced.
Status end_volume_key(const Operation& op, const std::string& id) {
    if (!op.settings.volume_keys) return {};
    return tolerate(Errc::noent, op.ask({"DELETE", "/tokens/" + id}).status());
}

Status reissue_volume_key(const Operation& op, const std::string& id) {
    LFS_ASSIGN(const auto held, op.lock("volume", id));
    LFS_ASSIGN(const VolumeRecord volume, VolumeRecord::load(op.fs(), id));
    // An administrator may have issued keys for other purposes.
    if (volume.state == RecordState::absent || volume.state == RecordState::deleting) return {};
    const std::string route = "/tokens/" + id + "/reissue";
    LFS_ASSIGN(const Json key, op.ask({"POST", route}));
    LFS_TRY(op.settings.volume_keys->write(id, key["token"].text()));
    return op.ask({"POST", route, {{"stored", key["token_generation"]}}}).status();
}

}  // namespace

Result<std::string> issue_volume_key(const Operation& op, const VolumeRecord& volume) {
    const Source& root = op.settings.source;
    if (!op.settings.volume_keys)
        return (root.volume.empty() ? "" : "@" + root.volume) + root.path + volume.files;
    const Json rights = {{"name", volume.id},
                         {"export", root.path + volume.files},
                         {"root", true},
                         {"ro", volume.shows_snapshot},
                         {"reuse", true}};
    LFS_ASSIGN(const Json key, op.ask({"POST", "/tokens", rights}));
    LFS_TRY(op.settings.volume_keys->write(volume.id, key["token"].text()));
    return key["export"].text();
}

Status revoke_volume_key(const Operation& op, const std::string& id) {
    LFS_TRY(end_volume_key(op, id));
    return op.settings.volume_keys ? op.settings.volume_keys->remove(id) : Status();
}

Status attach_volume(const Operation& op, const Attachment& wanted) {
    LFS_ASSIGN(const auto held, op.lock("volume", wanted.volume));
    LFS_ASSIGN(VolumeRecord volume, VolumeRecord::load_ready(op.fs(), wanted.volume));
    if (volume.shows_snapshot && !wanted.is_read_only)
        return Status(Errc::inval, "volume " + volume.id + " shows a snapshot and is read-only");
    LFS_ASSIGN(const std::string node,
               read_attribute(op.fs(), volume.directory(), kAttachedNodeAttribute));
    if (!node.empty() && (node != wanted.node || !wanted.is_exclusive)) {
        return Status(node == wanted.node ? Errc::exist : Errc::conflict,
                      fmt::format("volume {} is attached exclusively to node {}", volume.id, node));
    }
    const std::string holder = wanted.is_exclusive ? "node " + wanted.node : "all nodes";
    if (volume.key_holder != holder) {
        if (!volume.key_holder.empty()) LFS_TRY(end_volume_key(op, volume.id));
        volume.key_holder = holder;
        LFS_TRY(volume.save(op.fs()));
    }
    LFS_TRY(issue_volume_key(op, volume));
    if (!wanted.is_exclusive) return {};
    return write_attribute(op.fs(), volume.directory(), kAttachedNodeAttribute, wanted.node);
}

Status detach_volume(const Operation& op, const std::string& id, const std::string& node) {
    LFS_ASSIGN(const auto held, op.lock("volume", id));
    const std::string directory = VolumeRecord{id}.directory();
    const Result<std::string> attached = read_attribute(op.fs(), directory, kAttachedNodeAttribute);
    if (!attached) return tolerate(Errc::noent, attached.status());
    if (!node.empty() && node != *attached) return {};
    return write_attribute(op.fs(), directory, kAttachedNodeAttribute, "");
}

Status reissue_volume_keys(const Operation& op) {
    if (!op.settings.volume_keys) return {};
    Status failure;
    uint64_t after = 0;
    do {
        LFS_ASSIGN(const Json page,
                   op.ask({"GET", "/tokens", {{"limit", 1'000}, {"after", after}}}));
        for (const Json& key : page["items"].items()) {
            if (!key["needs_reissue"].flag()) continue;
            const Status reissued = reissue_volume_key(op, key["name"].text());
            if (failure.is_ok()) failure = reissued;
        }
        after = page["next"].number();
    } while (after != 0);
    return failure;
}

}  // namespace lumeofs::csi
