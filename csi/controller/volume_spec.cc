// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/volume_spec.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/inode_flags.h"
#include "common/base/rule_values.h"
#include "common/base/text.h"

namespace lumeofs::csi {
namespace {

constexpr uint64_t kDefaultVolumeBytes = uint64_t{1} << 30;
constexpr int64_t kVolumeBytesMax = int64_t{1} << 60;
constexpr size_t kRequestNameBytesMax = 253;

Status parse_rule(const ClassParameters::value_type& parameter,
                  std::string_view attribute,
                  std::string* rule) {
    const Result<std::string> value = canonical_rule_value(attribute, parameter.second);
    if (!value) return value.status().with_context("parameter " + parameter.first);
    *rule = *value;
    return {};
}

// CSI has no single mode for ReadWriteOnce with ReadOnlyMany, so the attacher rejects that pair.
Status check_attachable(const v1::CreateVolumeRequest& request) {
    const auto has = [&request](bool single_node, bool read_only) {
        return std::ranges::any_of(request.volume_capabilities(), [=](const auto& capability) {
            return is_single_node(capability) == single_node &&
                   is_read_only(capability) == read_only;
        });
    };
    if (!has(true, false) || !has(false, true) || has(false, false)) return {};
    return Status(Errc::inval,
                  "Kubernetes cannot attach a volume that is both ReadWriteOnce and ReadOnlyMany: "
                  "use ReadWriteMany");
}

std::string claim_of(const ClassParameters& parameters) {
    const std::string name = map_value(parameters, "csi.storage.k8s.io/pvc/name");
    if (name.empty()) return "";
    return excerpt(map_value(parameters, "csi.storage.k8s.io/pvc/namespace")) + "/" +
           excerpt(name, kRequestNameBytesMax);
}

}  // namespace

Result<VolumeRules> VolumeRules::parse(const ClassParameters& parameters) {
    VolumeRules rules;
    for (const auto& parameter : parameters) {
        if (parameter.first == "policy") {
            LFS_TRY(parse_rule(parameter, kPolicyName, &rules.policy));
        } else if (parameter.first == "inodes") {
            LFS_TRY(parse_rule(parameter, kQuotaInodesName, &rules.inodes));
        } else if (parameter.first == "trash") {
            LFS_TRY(parse_rule(parameter, kTrashName, &rules.trash));
        } else if (parameter.first == kApplyFsGroupKey) {
            LFS_ASSIGN(const bool applies, parse_boolean(kApplyFsGroupKey, parameter.second));
            rules.apply_fs_group = applies ? "true" : "false";
        } else if (!is_kubernetes_parameter(parameter.first)) {
            return Status(Errc::inval,
                          "unknown parameter '" + excerpt(parameter.first) +
                              "': expected policy, inodes, trash or applyFsGroup");
        }
    }
    return rules;
}

Result<SizeRange> SizeRange::parse(const v1::CapacityRange& range) {
    const int64_t required = range.required_bytes(), limit = range.limit_bytes();
    if (required < 0 || limit < 0) return Status(Errc::inval, "a capacity cannot be negative");
    if (limit != 0 && required > limit)
        return Status(Errc::inval, "required_bytes exceeds limit_bytes");
    if (required > kVolumeBytesMax) return Status(Errc::range, "a volume has at most 1 EiB");
    return SizeRange{static_cast<uint64_t>(required), static_cast<uint64_t>(limit)};
}

Result<uint64_t> SizeRange::choose(uint64_t source_bytes) const {
    uint64_t bytes = least != 0 ? least : source_bytes != 0 ? source_bytes : kDefaultVolumeBytes;
    if (most != 0) bytes = std::min(bytes, most);
    if (bytes >= source_bytes) return bytes;
    return Status(Errc::range,
                  fmt::format("the volume must be as large as its source, {} bytes", source_bytes));
}

Result<VolumeSpec> VolumeSpec::parse(const v1::CreateVolumeRequest& request) {
    VolumeSpec spec;
    spec.name = request.name();
    LFS_ASSIGN(spec.id, id_for_name(spec.name));
    if (request.volume_capabilities().empty())
        return Status(Errc::inval, "volume_capabilities is required");
    for (const v1::VolumeCapability& capability : request.volume_capabilities()) {
        LFS_TRY(check_capability(capability));
        spec.is_read_only = spec.is_read_only && csi::is_read_only(capability);
    }
    LFS_TRY(check_attachable(request));
    spec.claim = claim_of(request.parameters());
    if (!request.mutable_parameters().empty())
        return Status(Errc::inval, "a VolumeAttributesClass is not supported");
    LFS_ASSIGN(spec.size, SizeRange::parse(request.capacity_range()));
    LFS_ASSIGN(spec.rules, VolumeRules::parse(request.parameters()));
    if (!request.has_volume_content_source()) return spec;
    const v1::VolumeContentSource& source = request.volume_content_source();
    spec.source_snapshot = source.snapshot().snapshot_id();
    spec.source_volume = source.volume().volume_id();
    LFS_TRY(source.has_volume() ? check_id("the source's volume_id", spec.source_volume)
                                : check_id("the source's snapshot_id", spec.source_snapshot));
    return spec;
}

Json VolumeSpec::identity() const {
    Json json = Json::object();
    for (const auto& field : {std::pair{"name", name},
                              {"policy", rules.policy},
                              {"inodes", rules.inodes},
                              {"trash", rules.trash},
                              {kApplyFsGroupKey, rules.apply_fs_group},
                              {"source_snapshot", source_snapshot},
                              {"source_volume", source_volume}}) {
        if (!field.second.empty()) json.set(field.first, field.second);
    }
    return json;
}

Result<std::string> id_for_name(const std::string& name) {
    if (name.empty()) return Status(Errc::inval, "name is required");
    if (name.size() > kRequestNameBytesMax)
        return Status(Errc::inval, "name is longer than 253 bytes");
    const auto is_letter = [](char c) { return c >= 'a' && c <= 'z'; };
    const auto is_plain = [&](char c) {
        return is_letter(c) || (c >= '0' && c <= '9') || c == '-';
    };
    if (name.size() < 64 && is_letter(name.front()) && name.back() != '-' &&
        !name.starts_with("hash-") && std::ranges::all_of(name, is_plain))
        return name;
    const View bytes = as_view(name);
    return fmt::format("hash-{:016x}{:016x}", checksum_seeded(bytes, 1), checksum_seeded(bytes, 2));
}

}  // namespace lumeofs::csi
