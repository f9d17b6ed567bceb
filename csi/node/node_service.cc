// SPDX-License-Identifier: Apache-2.0
#include "csi/node/node_service.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "common/base/log.h"
#include "common/base/text.h"
#include "csi/node/host_mounts.h"
#include "csi/node/volume_group.h"

namespace lumeofs::csi {
namespace {

constexpr Nanos kMountAnswerPatience = 5 * kSecond;
constexpr Nanos kSessionClosePatience = 2 * kSecond;
constexpr Nanos kIdleUnmountPatience = 10 * kSecond;

void add_volume_usage(v1::NodeGetVolumeStatsResponse* reply,
                      v1::VolumeUsage::Unit unit,
                      uint64_t total,
                      uint64_t free,
                      uint64_t available) {
    const auto limited = [](uint64_t count) {
        return static_cast<int64_t>(std::min<uint64_t>(count, INT64_MAX));
    };
    v1::VolumeUsage* usage = reply->add_usage();
    usage->set_unit(unit);
    usage->set_total(limited(total));
    usage->set_used(limited(total - std::min(free, total)));
    usage->set_available(limited(available));
}

Status check_not_mounting(const StagedVolume& volume) {
    if (!volume.has_guard() || volume.has_served()) return {};
    return {Errc::busy, "an earlier plugin is still mounting volume " + volume.id()};
}

Status keep_for_its_pods(const std::string& id,
                         const MountRequest& staged,
                         const MountRequest& wanted) {
    if (!is_compatible(staged, wanted)) {
        return {Errc::exist,
                "pods on this node use volume " + id +
                    " with another source, access mode, `ro` or `sole_writer`; delete them first"};
    }
    LFS_LOG(warn, "volume {} keeps its earlier mount options while pods on this node use it", id);
    return {};
}

}  // namespace

void NodeService::add_to(Server& server) {
    server.add("/csi.v1.Node/NodeStageVolume", this, &NodeService::stage);
    server.add("/csi.v1.Node/NodeUnstageVolume", this, &NodeService::unstage);
    server.add("/csi.v1.Node/NodePublishVolume", this, &NodeService::publish);
    server.add("/csi.v1.Node/NodeUnpublishVolume", this, &NodeService::unpublish);
    server.add("/csi.v1.Node/NodeGetVolumeStats", this, &NodeService::statistics);
    server.add("/csi.v1.Node/NodeGetCapabilities", this, &NodeService::capabilities);
    server.add("/csi.v1.Node/NodeGetInfo", this, &NodeService::info);
}

// A client that is only slow is not dead.
bool NodeService::is_dead(const StagedVolume& volume, const Call& call) {
    const std::string path = volume.request().path;
    if (!volume.has_guard() || !mounted_on(path)) return true;
    const Result<Json> figures = calls_.figures(path, part_of(call, kSecond));
    return !figures && figures.status().code() == Errc::disconnected;
}

std::string NodeService::refusal_of(const StagedVolume& volume, const Call& call) {
    const Result<Json> figures =
        calls_.figures(volume.request().path, part_of(call, kMountAnswerPatience));
    return figures ? (*figures)["refusal"].text() : "";
}

// A key changes by rotation, or because the volume has been on another node meanwhile.
Result<bool> NodeService::is_fenced(const StagedVolume& volume,
                                    const std::string& new_key,
                                    const Call& call) {
    if (new_key == volume.key()) return false;
    LFS_ASSIGN(const Json figures, calls_.figures(volume.request().path, part_of(call)));
    if (!figures["refusal"].is_null()) return true;
    if (figures["lease_valid"].flag()) return false;
    return Status(Errc::unavailable,
                  "the existing mount has another key, and no answer from the cluster");
}

Status NodeService::check_no_other_volume(const std::string& id, const std::string& path) const {
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* top = lumeofs_mount_at(table, path);
    if (top == nullptr) return {};
    for (const StagedVolume& volume : StagedVolume::list(state_dir_)) {
        const auto staged = std::ranges::find(table, volume.request().path, &HostMount::point);
        if (staged != table.end() && staged->device == top->device && volume.id() != id)
            return {Errc::conflict, path + " belongs to volume " + volume.id()};
    }
    return {};
}

// --- staging

Result<v1::NodeStageVolumeResponse> NodeService::stage(const v1::NodeStageVolumeRequest& request,
                                                       const Call& call) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    LFS_ASSIGN(const std::string path,
               mount_point_of("staging_target_path", request.staging_target_path()));
    LFS_TRY(check_capability(request.volume_capability()));
    LFS_ASSIGN(const MountRequest wanted, mount_request(request, path));
    LFS_ASSIGN(const std::string key, volume_key(request.secrets()));
    LFS_ASSIGN(const auto volume_lock, locks_.try_lock(request.volume_id()));
    LFS_ASSIGN(const auto path_lock, locks_.try_lock(path));
    LFS_TRY(check_no_other_volume(request.volume_id(), path));
    LFS_TRY(ensure_mounted(request.volume_id(), wanted, key, call));
    return v1::NodeStageVolumeResponse();
}

Status NodeService::ensure_mounted(const std::string& id,
                                   const MountRequest& wanted,
                                   const std::string& key,
                                   const Call& call) {
    if (const auto known = StagedVolume::find(state_dir_, id)) {
        LFS_ASSIGN(const auto in_use, known->use());
        LFS_TRY(check_not_mounting(*known));
        const MountRequest staged = known->request();
        LFS_ASSIGN(const bool is_obsolete,
                   is_dead(*known, call) ? Result<bool>(true) : is_fenced(*known, key, call));
        if (is_obsolete) {
            LFS_TRY(check_no_other_volume(id, staged.path));
            LFS_TRY(unmount_lumeofs(staged.path, true));
            known->remove();
        } else if (staged == wanted) {
            return {};
        } else if (staged.path != wanted.path) {
            return {Errc::conflict, "volume " + id + " is staged at " + staged.path};
        } else {
            // A restarted kubelet stages with the PersistentVolume's present options, and does not
            // unstage while a pod waits.
            const auto top = mounted_on(staged.path);
            if (top && !bind_mount_of(*top).empty()) return keep_for_its_pods(id, staged, wanted);
            LFS_TRY(discard(*known, staged.path, call));
        }
    }
    LFS_ASSIGN(const StagedVolume volume, StagedVolume::create(state_dir_, id, wanted, key));
    Status mounted = mount(volume, call);
    if (!mounted.is_ok()) volume.remove();
    return mounted;
}

Status NodeService::mount(const StagedVolume& volume, const Call& call) {
    const std::string path = volume.request().path;
    LFS_TRY(unmount_lumeofs(path, false));
    LFS_TRY(create_mount_point(path));
    Status mounted = guards_.mount(volume, part_of(call));
    if (!mounted.is_ok()) ignore(unmount_lumeofs(path, true), "the first error says more");
    return mounted;
}

// The kubelet does not stage a volume again while any pod still has it.
Status NodeService::revive(StagedVolume& volume, const std::string& key, const Call& call) {
    if (!is_dead(volume, call) && refusal_of(volume, call).empty()) return {};
    const std::string id = volume.id();
    LFS_ASSIGN(const auto lock, locks_.try_lock(id));
    const bool has_new_key = !key.empty() && key != volume.key();
    if (!is_dead(volume, call)) {
        const std::string refusal = refusal_of(volume, call);
        if (refusal.empty()) return {};
        // The mount keeps its unwritten changes, since an administrator may end the refusal.
        if (!has_new_key) {
            return {Errc::conflict,
                    "the cluster refuses the mount of volume " + id + ": " + refusal +
                        "; put a valid key into its Secret" +
                        (key.empty() ? ", and delete all its pods on this node" : "")};
        }
    }
    LFS_TRY(check_not_mounting(volume));
    LFS_TRY(volume.renew());  // it fails if another call was faster
    LFS_LOG(warn, "the mount of volume {} is dead or refused, and is replaced for new pods", id);
    const MountRequest request = volume.request();
    LFS_TRY(unmount_lumeofs(request.path, true));
    if (has_new_key) {
        volume.remove();  // the guards of a refused mount still have this directory open
        LFS_ASSIGN(volume, StagedVolume::create(state_dir_, id, request, key));
    }
    return mount(volume, call);
}

// Errc::timeout: changes are still to be written. After any other error they are lost.
Status NodeService::write_back(const StagedVolume& volume, const Call& call) {
    const std::string path = volume.request().path;
    for (;;) {
        Status synced = calls_.sync(path, part_of(call, kMountAnswerPatience));
        if (synced.code() != Errc::timeout && synced.code() != Errc::timedout) return synced;
        if (!refusal_of(volume, call).empty())
            return {Errc::io, "the cluster refuses the mount's key"};
        if (call.time_left() < kMountAnswerPatience) return {Errc::timeout, synced.text()};
    }
}

Status NodeService::unmount(const StagedVolume& volume,
                            const std::string& path,
                            const Call& call,
                            Status* written) {
    const std::string id = volume.id();
    LFS_TRY(check_not_mounting(volume));
    if (const auto top = mounted_on(path); top && is_dead(volume, call)) {
        LFS_LOG(warn, "the mount of volume {} had died; unsynced changes may be lost", id);
    } else if (top) {
        if (const std::string user = bind_mount_of(*top); !user.empty())
            return Status(Errc::conflict, "volume " + id + " is still published at " + user);
        *written = write_back(volume, call);
        if (written->code() == Errc::timeout) return *written;
    }
    LFS_TRY(unmount_lumeofs(path, true));
    // The next node would wait for the leases of a session that is still open.
    for (const Call wait = part_of(call, kSessionClosePatience);
         volume.has_guard() && wait.time_left() > 0;)
        poll(nullptr, 0, 5);
    return {};
}

Status NodeService::discard(const StagedVolume& volume, const std::string& path, const Call& call) {
    Status written;
    LFS_TRY(unmount(volume, path, call, &written));
    volume.remove();
    if (written.is_ok()) return {};
    return Status(Errc::io, written.text())
        .with_context("volume " + volume.id() + " is unmounted, but unsynced changes are lost");
}

void NodeService::unmount_idle_volumes() {
    for (const StagedVolume& volume : StagedVolume::list(state_dir_)) {
        const StagedVolume::Lock lock = volume.lock_if_idle();
        if (!lock) continue;
        volume.note_use();  // it postpones the next attempt
        const std::string id = volume.id(), path = volume.request().path;
        const auto top = mounted_on(path);
        if (!top || !bind_mount_of(*top).empty() || !check_no_other_volume(id, path).is_ok())
            continue;
        Status written;
        const Status unmounted =
            unmount(volume, path, Call::lasting(kIdleUnmountPatience), &written);
        if (!unmounted.is_ok()) {
            LFS_LOG(warn, "the idle volume {} stays mounted: {}", id, unmounted.text());
        } else if (!written.is_ok()) {
            LFS_LOG(error, "the idle volume {} has lost unsynced changes: {}", id, written.text());
        } else {
            LFS_LOG(info, "the idle volume {} is unmounted", id);
        }
    }
}

Result<v1::NodeUnstageVolumeResponse> NodeService::unstage(
    const v1::NodeUnstageVolumeRequest& request, const Call& call) {
    const std::string& id = request.volume_id();
    LFS_TRY(check_id("volume_id", id));
    LFS_ASSIGN(const std::string path,
               mount_point_of("staging_target_path", request.staging_target_path()));
    LFS_ASSIGN(const auto volume_lock, locks_.try_lock(id));
    LFS_ASSIGN(const auto path_lock, locks_.try_lock(path));
    LFS_TRY(check_no_other_volume(id, path));
    const auto volume = StagedVolume::find(state_dir_, id);
    const std::string staged_at = volume ? volume->request().path : "";
    if (!volume) LFS_TRY(unmount_lumeofs(path, false));
    if (!volume || (!staged_at.empty() && staged_at != path))
        return v1::NodeUnstageVolumeResponse();
    LFS_ASSIGN(const auto in_use, volume->use());
    LFS_TRY(discard(*volume, path, call));
    return v1::NodeUnstageVolumeResponse();
}

// --- publishing

Result<v1::NodePublishVolumeResponse> NodeService::publish(
    const v1::NodePublishVolumeRequest& request, const Call& call) {
    const std::string& id = request.volume_id();
    const v1::VolumeCapability& capability = request.volume_capability();
    LFS_TRY(check_id("volume_id", id));
    LFS_ASSIGN(const std::string target, mount_point_of("target_path", request.target_path()));
    LFS_TRY(check_capability(capability));
    LFS_ASSIGN(const auto group, parse_volume_group(capability.mount().volume_mount_group()));
    LFS_ASSIGN(const bool applies_group, applies_fs_group(request.volume_context()));
    LFS_ASSIGN(const std::string key, volume_key(request.secrets()));
    if (request.staging_target_path().empty())
        return Status(Errc::conflict, "staging_target_path is required");
    LFS_ASSIGN(const std::string path,
               mount_point_of("staging_target_path", request.staging_target_path()));
    if ((target + "/").starts_with(path + "/") || path.starts_with(target + "/"))
        return Status(Errc::inval, "target_path and staging_target_path overlap");
    const bool is_exclusive = capability.access_mode().mode() ==
                              v1::VolumeCapability::AccessMode::SINGLE_NODE_SINGLE_WRITER;
    LFS_ASSIGN(const auto target_lock, locks_.try_lock(target));
    LFS_ASSIGN(const auto path_lock,
               is_exclusive ? locks_.try_lock(path) : Result<OperationLocks::Held>(target_lock));
    auto volume = StagedVolume::find(state_dir_, id);
    const Status not_staged(Errc::conflict, "volume " + id + " is not staged at " + path);
    if (!volume || volume->request().path != path) return not_staged;
    LFS_TRY(check_no_other_volume(id, target));
    LFS_ASSIGN(const auto in_use, volume->use());
    LFS_TRY(revive(*volume, key, call));
    const auto staged = mounted_on(path);
    if (!staged || staged->type != kMountType) return not_staged;
    const bool read_only = request.readonly() || is_read_only(*staged) ||
                           (is_read_only(capability) && !volume->request().has_wider_mode);
    if (const auto top = mounted_on(target); top && top->device == staged->device) {
        if (is_read_only(*top) == read_only) return v1::NodePublishVolumeResponse();
        return Status(Errc::exist, target + " is published with another value of readonly");
    }
    if (const std::string user = is_exclusive ? bind_mount_of(*staged) : ""; !user.empty())
        return Status(Errc::conflict,
                      "volume " + id + " allows one pod, and is published at " + user);
    if (group && applies_group && !read_only)
        LFS_TRY(calls_.set_group(path, *group, part_of(call)));
    LFS_TRY(unmount_lumeofs(target, false));  // of a mount that has died
    LFS_TRY(create_mount_point(target));
    LFS_TRY(bind_mount(path, target, read_only));
    return v1::NodePublishVolumeResponse();
}

Result<v1::NodeUnpublishVolumeResponse> NodeService::unpublish(
    const v1::NodeUnpublishVolumeRequest& request, const Call& /*call*/) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    LFS_ASSIGN(const std::string target, mount_point_of("target_path", request.target_path()));
    LFS_ASSIGN(const auto lock, locks_.try_lock(target));
    LFS_TRY(check_no_other_volume(request.volume_id(), target));
    const auto volume = StagedVolume::find(state_dir_, request.volume_id());
    if (volume && volume->request().path == target)
        return Status(Errc::inval, "target_path is the volume's staging path");
    if (volume) volume->note_use();
    LFS_TRY(unmount_lumeofs(target, false));
    if (rmdir(target.c_str()) != 0 && errno != ENOENT) return system_failure("remove " + target);
    return v1::NodeUnpublishVolumeResponse();
}

// --- information

// Returns the volume's problem, or "".
std::string NodeService::measure(const std::string& path,
                                 const Call& call,
                                 v1::NodeGetVolumeStatsResponse* reply) {
    const Result<Json> figures = calls_.figures(path, part_of(call, kMountAnswerPatience));
    if (!figures && figures.status().code() == Errc::disconnected)
        return "the mount has died; delete the pod to mount the volume again";
    if (!figures) return std::string(figures.status().text());
    if (const std::string refusal = (*figures)["refusal"].text(); !refusal.empty())
        return "the cluster refuses the mount: " + refusal;
    const auto space = calls_.space(path, part_of(call, kMountAnswerPatience));
    if (!space && space.status().code() == Errc::timeout) return "the cluster does not respond";
    if (!space) return std::string(space.status().text());
    const uint64_t block = space->f_frsize;
    add_volume_usage(reply,
                     v1::VolumeUsage::BYTES,
                     space->f_blocks * block,
                     space->f_bfree * block,
                     space->f_bavail * block);
    add_volume_usage(
        reply, v1::VolumeUsage::INODES, space->f_files, space->f_ffree, space->f_favail);
    if (!(*figures)["lease_valid"].flag()) return "the cluster does not respond";
    if (const std::vector<Json> fences = (*figures)["fences"].items(); !fences.empty()) {
        const std::string command = "lumeofs sync --accept-loss " + shell_word(path);
        return fences.front()["text"].text() + (fences.size() > 1 ? " (and more like it)" : "") +
               "; check what was written, then replace its pods on this node or run `" + command +
               "` in the guard's pod";
    }
    if ((*figures)["changes_lost"].number() > 0)
        return "unsynced changes were lost; see the log of the guard's pod";
    return "";
}

Result<v1::NodeGetVolumeStatsResponse> NodeService::statistics(
    const v1::NodeGetVolumeStatsRequest& request, const Call& call) {
    const std::string& id = request.volume_id();
    LFS_TRY(check_id("volume_id", id));
    if (request.volume_path().empty()) return Status(Errc::inval, "volume_path is required");
    const Result<std::string> path = mount_point_of("volume_path", request.volume_path());
    if (!path) return Status(Errc::not_found, path.status().text());
    const auto top = mounted_on(*path);
    if (!top || top->type != kMountType || !check_no_other_volume(id, *path).is_ok())
        return Status(Errc::not_found, "volume " + id + " is not mounted on " + *path);
    v1::NodeGetVolumeStatsResponse reply;
    const std::string problem = measure(*path, call, &reply);
    // The kubelet discards a reply without usage, and the condition with it.
    if (reply.usage().empty()) add_volume_usage(&reply, v1::VolumeUsage::BYTES, 0, 0, 0);
    reply.mutable_volume_condition()->set_abnormal(!problem.empty());
    reply.mutable_volume_condition()->set_message(problem.empty() ? "the volume is healthy"
                                                                  : problem);
    return reply;
}

Result<v1::NodeGetCapabilitiesResponse> NodeService::capabilities(
    const v1::NodeGetCapabilitiesRequest& /*request*/, const Call& /*call*/) {
    using Rpc = v1::NodeServiceCapability::RPC;
    v1::NodeGetCapabilitiesResponse reply;
    for (const auto type : {Rpc::STAGE_UNSTAGE_VOLUME,
                            Rpc::GET_VOLUME_STATS,
                            Rpc::VOLUME_CONDITION,
                            Rpc::SINGLE_NODE_MULTI_WRITER,
                            Rpc::VOLUME_MOUNT_GROUP})
        reply.add_capabilities()->mutable_rpc()->set_type(type);
    return reply;
}

Result<v1::NodeGetInfoResponse> NodeService::info(const v1::NodeGetInfoRequest& /*request*/,
                                                  const Call& /*call*/) {
    v1::NodeGetInfoResponse reply;
    reply.set_node_id(node_id_);
    return reply;
}

}  // namespace lumeofs::csi
