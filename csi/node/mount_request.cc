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

}  // namespace

Result<MountRequest> mount_request(const v1::NodeStageVolumeRequest& request,
                                   const std::string& path) {
    const auto attribute = [&context = request.volume_context()](const char* key) {
        const auto found = context.find(key);
        return found == context.end() ? "" : found->second;
    };
    const std::string source = attribute(kSourceKey);
    if (source.empty() || !suits_command_line(source))
        return Status(Errc::inval, "the volume attribute `source` must be HOST[,HOST...]:/PATH");
    if (const auto parsed = parse_source(source); !parsed)
        return Status(Errc::inval, parsed.status().text())
            .with_context("the volume attribute `source`");
    const v1::VolumeCapability& capability = request.volume_capability();
    const auto shared = request.publish_context().find(kSharedKey);
    const bool is_shared = shared != request.publish_context().end() && shared->second == "true";
    std::string options = "allow_other";
    if (is_single_node(capability) && !is_shared) options += ",sole_writer";
    for (const std::string& flag : capability.mount().mount_flags()) options += "," + flag;
    LFS_TRY(check_mount_options(options));
    if (is_read_only(capability) || attribute(kReadOnlyKey) == "true") options += ",ro";
    return MountRequest{source, path, options};
}

Result<std::string> volume_key(const v1::NodeStageVolumeRequest& request) {
    if (request.secrets().empty()) return std::string();
    const auto found = request.secrets().find(kSecretKey);
    if (found == request.secrets().end() || found->second.size() > 4 * kMountTextMax)
        return Status(Errc::inval, "the node-stage secret must have the volume's key as `key`");
    return found->second;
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
