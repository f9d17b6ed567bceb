// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/identity.h"

#include <fmt/format.h>

#include <map>

#include "common/base/checksum.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/consensus/log_format.h"

namespace lumeofs::consensus {
namespace {

constexpr uint64_t kIdentityBytesMax = 64 * 1024;
constexpr std::string_view kTitle = "lumeofs metad identity";

// The text before its last line "checksum HEX16"; corrupt if that does not fit.
Result<std::string> checked_text(View bytes, const std::string& path) {
    const std::string text(as_text(bytes));
    const size_t at = text.rfind("checksum ");
    if (at != std::string::npos && (at == 0 || text[at - 1] == '\n')) {
        const std::string body = text.substr(0, at);
        if (text.substr(at) == fmt::format("checksum {:016x}\n", checksum(as_view(body)))) {
            return body;
        }
    }
    return Status(Errc::corrupt, path + " is damaged");
}

Status save_text(FileSystem& fs, const std::string& path, const std::string& body) {
    const std::string text = body + fmt::format("checksum {:016x}\n", checksum(as_view(body)));
    return replace_file(fs, path, as_view(text));
}

bool parse_uuid(std::string_view text, Uuid* uuid) {
    if (text.size() != 32) return false;
    const auto high = parse_number(text.substr(0, 16), 16), low = parse_number(text.substr(16), 16);
    if (high && low) *uuid = {.high = *high, .low = *low};
    return high && low;
}

// "key value" lines.
std::map<std::string, std::string> parse_lines(const std::string& text) {
    std::map<std::string, std::string> lines;
    for (std::string_view rest = text; !rest.empty();) {
        std::string_view line = take_until(rest, '\n');
        const std::string key(take_until(line, ' '));
        lines[key] = line;
    }
    return lines;
}

}  // namespace

Result<Identity> load_identity(FileSystem& fs, const std::string& path) {
    LFS_ASSIGN(bool there, fs.exists(path));
    if (!there) return Status(Errc::noent, "no identity in " + path);
    LFS_ASSIGN(Bytes bytes, read_file(fs, path, kIdentityBytesMax));
    LFS_ASSIGN(std::string text, checked_text(bytes, path));
    std::map<std::string, std::string> lines = parse_lines(text);
    Identity identity;
    if (parse_number(lines["format_revision"]) != kStorageRevision) {
        return Status(Errc::config,
                      fmt::format("{}: format revision {}, this program supports {}: run the "
                                  "release of lumeofs-metad that wrote it",
                                  path,
                                  lines["format_revision"],
                                  kStorageRevision));
    }
    identity.ready = lines["state"] == "ready";
    const auto node = parse_number(lines["node_id"]), log_id = parse_number(lines["log_id"], 16);
    if (!node || !log_id || !parse_uuid(lines["cluster_id"], &identity.cluster) ||
        !parse_uuid(lines["node_uuid"], &identity.node_uuid) ||
        !parse_uuid(lines["life"], &identity.life) ||
        !parse_uuid(lines["known_cluster"], &identity.known)) {
        return Status(Errc::corrupt, path + " is not a valid identity file");
    }
    identity.node = NodeId{*node};
    identity.log_id = *log_id;
    return identity;
}

Status save_identity(FileSystem& fs, const std::string& path, const Identity& identity) {
    return save_text(fs,
                     path,
                     fmt::format("{}\nformat_revision {}\ncluster_id {}\nnode_id {}\nnode_uuid {}\n"
                                 "log_id {:016x}\nlife {}\nknown_cluster {}\nstate {}\n",
                                 kTitle,
                                 kStorageRevision,
                                 identity.cluster.to_string(),
                                 identity.node.value,
                                 identity.node_uuid.to_string(),
                                 identity.log_id,
                                 identity.life.to_string(),
                                 identity.known.to_string(),
                                 identity.ready ? "ready" : "initialising"));
}

Status check_identity(const Identity& found, const std::string& dir, NodeId node) {
    if (found.node != node) {
        return Status(
            Errc::config,
            fmt::format("data_dir {} belongs to another node: expected node_id {}, found {}. "
                        "Correct node_id or data_dir in the configuration",
                        dir,
                        node.value,
                        found.node.value));
    }
    return Status();
}

}  // namespace lumeofs::consensus
