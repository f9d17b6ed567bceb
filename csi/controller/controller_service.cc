// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/controller_service.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "csi/controller/snapshots.h"
#include "csi/controller/volume_keys.h"
#include "csi/controller/volumes.h"

namespace lumeofs::csi {
namespace {

constexpr size_t kCsiNodeIdBytesMax = 256;
constexpr std::string_view kListTokenPrefix = "after:";

Status describe_volume(const Operation& op, const VolumeRecord& volume, v1::Volume* out) {
    LFS_ASSIGN(const uint64_t bytes, volume.capacity(op.fs()));
    out->set_volume_id(volume.id);
    out->set_capacity_bytes(static_cast<int64_t>(bytes));
    auto& context = *out->mutable_volume_context();
    context[kSourceKey] =
        fmt::format("{}:{}", fmt::join(op.connection->admin.metads(), ","), volume.mount_path);
    context[kProvisionedKey] = "true";
    if (volume.shows_snapshot) context[kReadOnlyKey] = "true";
    if (const std::string value = volume.request[kApplyFsGroupKey].text(); !value.empty())
        context[kApplyFsGroupKey] = value;
    if (const std::string id = volume.request["source_snapshot"].text(); !id.empty())
        out->mutable_content_source()->mutable_snapshot()->set_snapshot_id(id);
    if (const std::string id = volume.request["source_volume"].text(); !id.empty())
        out->mutable_content_source()->mutable_volume()->set_volume_id(id);
    return {};
}

template <typename Entry>
Result<Entry> inspect_volume(const Operation& op, const std::string& id) {
    Entry entry;
    LFS_ASSIGN(const VolumeRecord volume, VolumeRecord::load_ready(op.fs(), id));
    const Status described = describe_volume(op, volume, entry.mutable_volume());
    if (described.code() == Errc::noent) return Status(Errc::not_found, "there is no volume " + id);
    LFS_TRY(described);
    const Status found = op.fs().find(volume.files).status();
    LFS_TRY(tolerate(Errc::noent, found));
    v1::VolumeCondition& condition = *entry.mutable_status()->mutable_volume_condition();
    condition.set_abnormal(!found.is_ok());
    condition.set_message(volume.mount_path + (found.is_ok() ? " exists" : " was removed"));
    return entry;
}

void describe_snapshot(const SnapshotRecord& snapshot, v1::Snapshot* out) {
    out->set_snapshot_id(snapshot.id);
    out->set_source_volume_id(snapshot.volume);
    out->set_size_bytes(static_cast<int64_t>(snapshot.bytes));
    out->mutable_creation_time()->set_seconds(static_cast<int64_t>(snapshot.created_seconds));
    out->set_ready_to_use(true);
}

// A token names the last ID of its page, so it stays valid when entries come and go.
// `entry_of` omits an ID with Errc::not_found.
template <typename Reply, typename Request, typename EntryOf>
Result<Reply> list_page(const Request& request,
                        const std::vector<std::string>& ids,
                        const EntryOf& entry_of) {
    const std::string& token = request.starting_token();
    if (request.max_entries() < 0) return Status(Errc::inval, "max_entries cannot be negative");
    if (!token.empty() && !token.starts_with(kListTokenPrefix))
        return Status(Errc::busy, "starting_token is not from an earlier reply");
    std::string last = token.empty() ? "" : token.substr(kListTokenPrefix.size());
    Reply reply;
    for (const std::string& id : ids) {
        if (id <= last) continue;
        const auto entry = entry_of(id);
        if (entry.code() == Errc::not_found) continue;
        if (request.max_entries() != 0 && reply.entries_size() == request.max_entries()) {
            reply.set_next_token(std::string(kListTokenPrefix) + last);
            break;
        }
        LFS_ASSIGN(*reply.add_entries(), entry);
        last = id;
    }
    return reply;
}

}  // namespace

void ControllerService::add_to(Server& server) {
    const auto add = [&](const std::string& method, auto handler) {
        server.add("/csi.v1.Controller/" + method, this, handler);
    };
    add("CreateVolume", &ControllerService::create);
    add("DeleteVolume", &ControllerService::remove);
    add("ControllerPublishVolume", &ControllerService::publish);
    add("ControllerUnpublishVolume", &ControllerService::unpublish);
    add("ValidateVolumeCapabilities", &ControllerService::validate);
    add("ControllerExpandVolume", &ControllerService::expand);
    add("ControllerGetVolume", &ControllerService::get);
    add("ListVolumes", &ControllerService::list);
    add("GetCapacity", &ControllerService::capacity);
    add("CreateSnapshot", &ControllerService::add_snapshot);
    add("DeleteSnapshot", &ControllerService::remove_snapshot);
    add("ListSnapshots", &ControllerService::list_snapshots);
    add("ControllerGetCapabilities", &ControllerService::capabilities);
}

Result<v1::CreateVolumeResponse> ControllerService::create(const v1::CreateVolumeRequest& request,
                                                           const Call& call) {
    LFS_ASSIGN(const VolumeSpec spec, VolumeSpec::parse(request));
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_ASSIGN(const VolumeRecord volume, create_volume(op, spec));
    v1::CreateVolumeResponse reply;
    LFS_TRY(to_be_repeated(describe_volume(op, volume, reply.mutable_volume())));
    return reply;
}

Result<v1::DeleteVolumeResponse> ControllerService::remove(const v1::DeleteVolumeRequest& request,
                                                           const Call& call) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_TRY(delete_volume(op, request.volume_id()));
    return v1::DeleteVolumeResponse();
}

Result<v1::ControllerPublishVolumeResponse> ControllerService::publish(
    const v1::ControllerPublishVolumeRequest& request, const Call& call) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    if (request.node_id().empty() || request.node_id().size() > kCsiNodeIdBytesMax)
        return Status(Errc::inval, "node_id must have 1 to 256 bytes");
    const v1::VolumeCapability& capability = request.volume_capability();
    LFS_TRY(check_capability(capability));
    v1::ControllerPublishVolumeResponse reply;
    if (!is_single_node(capability)) {
        (*reply.mutable_publish_context())[kSharedKey] = "true";
        if (!is_read_only(capability)) (*reply.mutable_publish_context())[kWritableKey] = "true";
    }
    if (is_static_volume(request.volume_context())) return reply;
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_TRY(attach_volume(op,
                          {.volume = request.volume_id(),
                           .node = request.node_id(),
                           .is_exclusive = is_single_node(capability),
                           .is_read_only = is_read_only(capability)}));
    return reply;
}

Result<v1::ControllerUnpublishVolumeResponse> ControllerService::unpublish(
    const v1::ControllerUnpublishVolumeRequest& request, const Call& call) {
    if (request.volume_id().empty()) return Status(Errc::inval, "volume_id is required");
    // A malformed ID was never attached, and the attacher keeps its finalizers until this succeeds.
    if (!check_id("volume_id", request.volume_id()).is_ok())
        return v1::ControllerUnpublishVolumeResponse();
    // A static volume needs no cluster. Without Kubernetes' word, the cluster decides.
    if (persistent_volumes_) {
        const Result<StringMap> context = persistent_volumes_->context_of(request.volume_id());
        if (context && is_static_volume(*context)) return v1::ControllerUnpublishVolumeResponse();
    }
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_TRY(detach_volume(op, request.volume_id(), request.node_id()));
    return v1::ControllerUnpublishVolumeResponse();
}

Result<v1::ValidateVolumeCapabilitiesResponse> ControllerService::validate(
    const v1::ValidateVolumeCapabilitiesRequest& request, const Call& call) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    if (request.volume_capabilities().empty())
        return Status(Errc::inval, "volume_capabilities is required");
    VolumeRecord volume;
    if (!is_static_volume(request.volume_context())) {
        LFS_ASSIGN(const Operation op, cluster_.begin(call));
        LFS_ASSIGN(volume, VolumeRecord::load_ready(op.fs(), request.volume_id()));
    }
    v1::ValidateVolumeCapabilitiesResponse reply;
    for (const v1::VolumeCapability& capability : request.volume_capabilities()) {
        if (const Status supported = check_capability(capability); !supported.is_ok()) {
            reply.set_message(public_text(supported));
        } else if (volume.shows_snapshot && !is_read_only(capability)) {
            reply.set_message("the volume shows a snapshot and is read-only");
        }
    }
    if (reply.message().empty())
        *reply.mutable_confirmed()->mutable_volume_capabilities() = request.volume_capabilities();
    return reply;
}

Result<v1::ControllerExpandVolumeResponse> ControllerService::expand(
    const v1::ControllerExpandVolumeRequest& request, const Call& call) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    LFS_ASSIGN(const SizeRange size, SizeRange::parse(request.capacity_range()));
    if (size.least == 0 && size.most == 0) return Status(Errc::inval, "capacity_range is required");
    if (request.has_volume_capability()) LFS_TRY(check_capability(request.volume_capability()));
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_ASSIGN(const uint64_t bytes, expand_volume(op, request.volume_id(), size));
    v1::ControllerExpandVolumeResponse reply;
    reply.set_capacity_bytes(static_cast<int64_t>(bytes));
    return reply;
}

Result<v1::ControllerGetVolumeResponse> ControllerService::get(
    const v1::ControllerGetVolumeRequest& request, const Call& call) {
    LFS_TRY(check_id("volume_id", request.volume_id()));
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    return inspect_volume<v1::ControllerGetVolumeResponse>(op, request.volume_id());
}

Result<v1::ListVolumesResponse> ControllerService::list(const v1::ListVolumesRequest& request,
                                                        const Call& call) {
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_ASSIGN(const auto ids, names_in(op.fs(), kVolumesDirectory));
    return list_page<v1::ListVolumesResponse>(request, ids, [&](const std::string& id) {
        return inspect_volume<v1::ListVolumesResponse::Entry>(op, id);
    });
}

Result<v1::GetCapacityResponse> ControllerService::capacity(const v1::GetCapacityRequest& request,
                                                            const Call& call) {
    LFS_ASSIGN(const VolumeRules rules, VolumeRules::parse(request.parameters()));
    v1::GetCapacityResponse reply;
    // The provisioner asks without an access mode.
    for (const v1::VolumeCapability& capability : request.volume_capabilities()) {
        if (capability.has_block()) return reply;
    }
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_ASSIGN(const uint64_t bytes, free_capacity(op, rules.policy));
    reply.set_available_capacity(static_cast<int64_t>(bytes));
    return reply;
}

Result<v1::CreateSnapshotResponse> ControllerService::add_snapshot(
    const v1::CreateSnapshotRequest& request, const Call& call) {
    LFS_ASSIGN(const std::string id, id_for_name(request.name()));
    LFS_TRY(check_id("source_volume_id", request.source_volume_id()));
    for (const auto& parameter : request.parameters()) {
        if (!is_kubernetes_parameter(parameter.first))
            return Status(Errc::inval,
                          "a snapshot takes no parameter '" + excerpt(parameter.first) + "'");
    }
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    LFS_ASSIGN(const SnapshotRecord snapshot, create_snapshot(op, id, request.source_volume_id()));
    v1::CreateSnapshotResponse reply;
    describe_snapshot(snapshot, reply.mutable_snapshot());
    return reply;
}

Result<v1::DeleteSnapshotResponse> ControllerService::remove_snapshot(
    const v1::DeleteSnapshotRequest& request, const Call& call) {
    LFS_TRY(check_id("snapshot_id", request.snapshot_id()));
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    if (!is_snapshot_for_clone(request.snapshot_id()))
        LFS_TRY(delete_snapshot(op, request.snapshot_id()));
    return v1::DeleteSnapshotResponse();
}

Result<v1::ListSnapshotsResponse> ControllerService::list_snapshots(
    const v1::ListSnapshotsRequest& request, const Call& call) {
    using Entry = v1::ListSnapshotsResponse::Entry;
    LFS_ASSIGN(const Operation op, cluster_.begin(call));
    std::vector<std::string> ids = {request.snapshot_id()};
    if (request.snapshot_id().empty()) {
        LFS_ASSIGN(ids, names_in(op.fs(), kSnapshotsDirectory));
    } else {
        LFS_TRY(check_id("snapshot_id", request.snapshot_id()));
    }
    const std::string& volume = request.source_volume_id();
    const auto entry_of = [&](const std::string& id) -> Result<Entry> {
        LFS_ASSIGN(const SnapshotRecord snapshot, SnapshotRecord::load(op.fs(), id));
        if (snapshot.state != RecordState::ready || is_snapshot_for_clone(id) ||
            (!volume.empty() && volume != snapshot.volume))
            return Errc::not_found;
        Entry entry;
        describe_snapshot(snapshot, entry.mutable_snapshot());
        return entry;
    };
    return list_page<v1::ListSnapshotsResponse>(request, ids, entry_of);
}

Result<v1::ControllerGetCapabilitiesResponse> ControllerService::capabilities(
    const v1::ControllerGetCapabilitiesRequest&, const Call&) {
    using Rpc = v1::ControllerServiceCapability::RPC;
    v1::ControllerGetCapabilitiesResponse reply;
    for (const Rpc::Type type : {Rpc::CREATE_DELETE_VOLUME,
                                 Rpc::PUBLISH_UNPUBLISH_VOLUME,
                                 Rpc::LIST_VOLUMES,
                                 Rpc::GET_CAPACITY,
                                 Rpc::CREATE_DELETE_SNAPSHOT,
                                 Rpc::LIST_SNAPSHOTS,
                                 Rpc::CLONE_VOLUME,
                                 Rpc::EXPAND_VOLUME,
                                 Rpc::VOLUME_CONDITION,
                                 Rpc::GET_VOLUME,
                                 Rpc::SINGLE_NODE_MULTI_WRITER})
        reply.add_capabilities()->mutable_rpc()->set_type(type);
    return reply;
}

}  // namespace lumeofs::csi
