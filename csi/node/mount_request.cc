// SPDX-License-Identifier: Apache-2.0
#include "csi/node/mount_request.h"

#include <algorithm>
#include <vector>

#include "common/config/addresses.h"

namespace lumeofs::csi {
namespace {

constexpr size_t kMountTextMax = 4'096;
// They name files of the node, or keep a mount from moving between containers.
constexpr std::string_view kReservedOptions[] = {"allow_root",
                                                 "auto_unmount",
                                                 "bg",
                                                 "key_file",
                                                 "log_file",
                                                 "norestart",
                                                 "remount",
                                                 "status_file"};

bool suits_command_line(const std::string& text) {
    return text.size() <= kMountTextMax && !text.starts_with('-') &&
           std::ranges::none_of(text, [](unsigned char c) { return c < ' '; });
}

// As lumeofs-fuse reads them: quotes protect commas, and are dropped.
std::vector<std::string> single_options(const std::string& list) {
    std::vector<std::string> options(1);
    bool quoted = false;
    for (const char c : list) {
        if (c == '"') {
            quoted = !quoted;
        } else if (c == ',' && !quoted) {
            options.emplace_back();
        } else {
            options.back() += c;
        }
    }
    return options;
}

Status check_mount_options(const std::string& list) {
    if (!suits_command_line(list) || std::ranges::count(list, '"') % 2 != 0)
        return {Errc::inval,
                "mount_flags are too long, or have a control character or an unpaired quote"};
    for (const std::string& option : single_options(list)) {
        const std::string name = option.substr(0, option.find('='));
        if (std::ranges::count(kReservedOptions, name) > 0)
            return {Errc::inval, "the mount option " + name + " is not available in Kubernetes"};
    }
    return {};
}

// The last of two opposite options counts.
bool has_option(const MountRequest& request, std::string_view option, std::string_view opposite) {
    bool is_set = false;
    for (const std::string& one : single_options(request.options))
        is_set = one == option || (is_set && one != opposite);
    return is_set;
}

}  // namespace

Result<MountRequest> mount_request(const v1::NodeStageVolumeRequest& request,
                                   const std::string& path) {
    const std::string source = map_value(request.volume_context(), kSourceKey);
    if (source.empty() || !suits_command_line(source))
        return Status(Errc::inval, "the volume attribute `source` must be HOST[,HOST...]:/PATH");
    if (const auto parsed = parse_source(source); !parsed)
        return Status(Errc::inval, parsed.status().text())
            .with_context("the volume attribute `source`");
    const v1::VolumeCapability& capability = request.volume_capability();
    const bool is_shared = map_value(request.publish_context(), kSharedKey) == "true";
    const bool has_wider_mode =
        is_read_only(capability) && map_value(request.publish_context(), kWritableKey) == "true";
    std::string options = "allow_other";
    if (is_single_node(capability) && !is_shared) options += ",sole_writer";
    for (const std::string& flag : capability.mount().mount_flags()) options += "," + flag;
    LFS_TRY(check_mount_options(options));
    if ((is_read_only(capability) && !has_wider_mode) ||
        map_value(request.volume_context(), kReadOnlyKey) == "true")
        options += ",ro";
    return MountRequest{source, path, options, has_wider_mode};
}

bool is_compatible(const MountRequest& staged, const MountRequest& wanted) {
    const auto agree = [&](std::string_view option, std::string_view opposite) {
        return has_option(staged, option, opposite) == has_option(wanted, option, opposite);
    };
    return staged.source == wanted.source && agree("ro", "rw") &&
           agree("sole_writer", "nosole_writer");
}

Result<std::string> volume_key(const StringMap& secrets) {
    if (secrets.empty()) return std::string();
    const auto found = secrets.find(kSecretKey);
    if (found == secrets.end() || found->second.size() > 4 * kMountTextMax)
        return Status(Errc::inval, "the volume's Secret must have its key as `key`");
    return found->second;
}

Result<bool> applies_fs_group(const StringMap& volume_context) {
    if (!volume_context.contains(kApplyFsGroupKey)) return volume_context.contains(kProvisionedKey);
    return parse_boolean("the volume attribute `applyFsGroup`",
                         map_value(volume_context, kApplyFsGroupKey));
}

std::string without_option_values(std::string message, const std::string& options) {
    for (const std::string& option : single_options(options)) {
        const size_t at = message.find(option), equals = option.find('=');
        if (at != std::string::npos && equals != std::string::npos)
            message.erase(at + equals, option.size() - equals);
    }
    return message;
}

}  // namespace lumeofs::csi
