// SPDX-License-Identifier: Apache-2.0
#include "csi/rpc/requests.h"

#include <absl/strings/match.h>
#include <fmt/format.h>

#include <algorithm>

#include "common/base/absl_view.h"
#include "common/base/text.h"

namespace lumeofs::csi {

Status check_id(std::string_view field, std::string_view id) {
    constexpr size_t kIdBytesMax = 128;
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '.' || c == '_' || c == '-' || c == '@';
    };
    if (id.empty()) return Status(Errc::inval, fmt::format("{} is required", field));
    if (id.size() <= kIdBytesMax && id[0] != '.' && std::ranges::all_of(id, is_plain)) return {};
    return Status(Errc::inval,
                  fmt::format("{} must be up to 128 letters, digits and ._-@, without a leading "
                              "dot; not '{}'",
                              field,
                              excerpt(id)));
}

Status check_capability(const v1::VolumeCapability& capability) {
    using Access = v1::VolumeCapability::AccessMode;
    if (capability.has_block())
        return Status(Errc::inval, "block volumes are not supported: use volumeMode Filesystem");
    if (!capability.has_mount())
        return Status(Errc::inval, "a volume capability with an access type is required");
    const Access::Mode mode = capability.access_mode().mode();
    if (mode == Access::UNKNOWN || !Access::Mode_IsValid(mode))
        return Status(Errc::inval, "the volume capability has no known access mode");
    const std::string& type = capability.mount().fs_type();
    if (type.empty() || type == "lumeofs" || type == "fuse.lumeofs") return {};
    return Status(Errc::inval, "fsType must be empty or lumeofs, not '" + excerpt(type) + "'");
}

Result<bool> parse_boolean(std::string_view field, std::string_view text) {
    if (absl::EqualsIgnoreCase(to_absl(text), "true")) return true;
    if (absl::EqualsIgnoreCase(to_absl(text), "false")) return false;
    return Status(Errc::inval,
                  fmt::format("{} must be true or false, not '{}'", field, excerpt(text)));
}

std::string map_value(const StringMap& map, const std::string& key) {
    const auto found = map.find(key);
    return found == map.end() ? "" : found->second;
}

bool is_single_node(const v1::VolumeCapability& capability) {
    using Access = v1::VolumeCapability::AccessMode;
    const Access::Mode mode = capability.access_mode().mode();
    return mode == Access::SINGLE_NODE_WRITER || mode == Access::SINGLE_NODE_READER_ONLY ||
           mode == Access::SINGLE_NODE_SINGLE_WRITER || mode == Access::SINGLE_NODE_MULTI_WRITER;
}

bool is_read_only(const v1::VolumeCapability& capability) {
    using Access = v1::VolumeCapability::AccessMode;
    const Access::Mode mode = capability.access_mode().mode();
    return mode == Access::SINGLE_NODE_READER_ONLY || mode == Access::MULTI_NODE_READER_ONLY;
}

}  // namespace lumeofs::csi
