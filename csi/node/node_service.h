// SPDX-License-Identifier: Apache-2.0
// NodeService: the CSI node service. Staging mounts a volume once, and publishing binds that mount
// into a pod. Each call starts from the mount table and the staged volumes' records, so a new
// plugin continues where another has stopped. Unpublishing never needs the cluster. Thread-safe.
#pragma once

#include "csi/node/guard_processes.h"
#include "csi/node/mount_calls.h"
#include "csi/rpc/operation_locks.h"

namespace lumeofs::csi {

class NodeService {
public:
    NodeService(std::string node_id, std::string state_dir, GuardProcesses& guards)
        : node_id_(std::move(node_id)), state_dir_(std::move(state_dir)), guards_(guards) {}

    void add_to(Server& server);
    // A kubelet that restarts after a volume's last pod has gone never unstages it. The record
    // stays, so that a kubelet that still knows the volume can publish it.
    void unmount_idle_volumes();

private:
    Result<v1::NodeStageVolumeResponse> stage(const v1::NodeStageVolumeRequest& request,
                                              const Call& call);
    Result<v1::NodeUnstageVolumeResponse> unstage(const v1::NodeUnstageVolumeRequest& request,
                                                  const Call& call);
    Result<v1::NodePublishVolumeResponse> publish(const v1::NodePublishVolumeRequest& request,
                                                  const Call& call);
    Result<v1::NodeUnpublishVolumeResponse> unpublish(const v1::NodeUnpublishVolumeRequest& request,
                                                      const Call& call);
    Result<v1::NodeGetVolumeStatsResponse> statistics(const v1::NodeGetVolumeStatsRequest& request,
                                                      const Call& call);
    Result<v1::NodeGetCapabilitiesResponse> capabilities(
        const v1::NodeGetCapabilitiesRequest& request, const Call& call);
    Result<v1::NodeGetInfoResponse> info(const v1::NodeGetInfoRequest& request, const Call& call);

    Status ensure_mounted(const std::string& id,
                          const MountRequest& wanted,
                          const std::string& key,
                          const Call& call);
    Status mount(const StagedVolume& volume, const Call& call);
    // `written` gets the loss of unsynced changes, which does not prevent the unmount.
    Status unmount(const StagedVolume& volume,
                   const std::string& path,
                   const Call& call,
                   Status* written);
    // Also removes the record. The loss of unsynced changes is an error, but only once.
    Status discard(const StagedVolume& volume, const std::string& path, const Call& call);
    // `key` is that of a node-publish Secret, or empty.
    Status revive(StagedVolume& volume, const std::string& key, const Call& call);
    Status write_back(const StagedVolume& volume, const Call& call);
    bool is_dead(const StagedVolume& volume, const Call& call);
    // Why the cluster refuses the mount, or "".
    std::string refusal_of(const StagedVolume& volume, const Call& call);
    Result<bool> is_fenced(const StagedVolume& volume,
                           const std::string& new_key,
                           const Call& call);
    Status check_no_other_volume(const std::string& id, const std::string& path) const;
    std::string measure(const std::string& path,
                        const Call& call,
                        v1::NodeGetVolumeStatsResponse* reply);

    const std::string node_id_, state_dir_;
    GuardProcesses& guards_;
    OperationLocks locks_;  // of volume IDs and of paths
    MountCalls calls_;
};

}  // namespace lumeofs::csi
