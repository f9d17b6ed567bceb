// SPDX-License-Identifier: Apache-2.0
// The CSI controller service: checks requests and builds replies. Thread-safe.
#pragma once

#include "csi/controller/cluster.h"
#include "csi/controller/static_volumes.h"
#include "csi/rpc/requests.h"

namespace lumeofs::csi {

class ControllerService {
public:
    // Outside Kubernetes, there are no `persistent_volumes`.
    ControllerService(Cluster& cluster, std::optional<PersistentVolumes> persistent_volumes)
        : cluster_(cluster), persistent_volumes_(std::move(persistent_volumes)) {}
    void add_to(Server& server);

private:
    Result<v1::CreateVolumeResponse> create(const v1::CreateVolumeRequest&, const Call&);
    Result<v1::DeleteVolumeResponse> remove(const v1::DeleteVolumeRequest&, const Call&);
    Result<v1::ControllerPublishVolumeResponse> publish(const v1::ControllerPublishVolumeRequest&,
                                                        const Call&);
    Result<v1::ControllerUnpublishVolumeResponse> unpublish(
        const v1::ControllerUnpublishVolumeRequest&, const Call&);
    Result<v1::ValidateVolumeCapabilitiesResponse> validate(
        const v1::ValidateVolumeCapabilitiesRequest&, const Call&);
    Result<v1::ControllerExpandVolumeResponse> expand(const v1::ControllerExpandVolumeRequest&,
                                                      const Call&);
    Result<v1::ControllerGetVolumeResponse> get(const v1::ControllerGetVolumeRequest&, const Call&);
    Result<v1::ListVolumesResponse> list(const v1::ListVolumesRequest&, const Call&);
    Result<v1::GetCapacityResponse> capacity(const v1::GetCapacityRequest&, const Call&);
    Result<v1::CreateSnapshotResponse> add_snapshot(const v1::CreateSnapshotRequest&, const Call&);
    Result<v1::DeleteSnapshotResponse> remove_snapshot(const v1::DeleteSnapshotRequest&,
                                                       const Call&);
    Result<v1::ListSnapshotsResponse> list_snapshots(const v1::ListSnapshotsRequest&, const Call&);
    Result<v1::ControllerGetCapabilitiesResponse> capabilities(
        const v1::ControllerGetCapabilitiesRequest&, const Call&);

    Cluster& cluster_;
    const std::optional<PersistentVolumes> persistent_volumes_;
};

}  // namespace lumeofs::csi
