// SPDX-License-Identifier: Apache-2.0
#include "common/env/legacy_data.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/checksum.h"

namespace lumeofs {
namespace {

// Empty if the file is missing or unreadable; the code that opens the directory reports that.
std::string identity_text(FileSystem& fs, const std::string& path) {
    constexpr uint64_t kSizeLimit = 4096;
    const Result<Bytes> bytes = read_file(fs, path, kSizeLimit);
    return bytes.is_ok() ? std::string(as_text(*bytes)) : std::string();
}

// The checksum distinguishes an old file from a current one with a corrupted revision number.
bool has_verified_header(std::string_view text, std::string_view header, std::string_view label) {
    if (!text.starts_with(header)) return false;
    const std::string_view body = text.substr(0, text.rfind(label));
    return text.substr(body.size()) == fmt::format("{}{:016x}\n", label, checksum(as_view(body)));
}

bool is_legacy_metad(FileSystem& fs, const std::string& data_dir) {
    return has_verified_header(identity_text(fs, data_dir + "/raft/identity"),
                               "lumeofs metad identity\nformat_revision 1\n",
                               "checksum ");
}

// Only the first disk had a node identity: four lines and no checksum. Each disk got a store once
// the chunkd had joined a cluster.
bool is_legacy_chunkd(FileSystem& fs, const std::string& data_dir) {
    const std::string node = identity_text(fs, data_dir + "/chunkd.identity");
    if (node.starts_with("format 1\nnode ") && std::ranges::count(node, '\n') == 4) return true;
    return has_verified_header(
        identity_text(fs, data_dir + "/store/identity"), "format 1\n", "sum ");
}

}  // namespace

Status refuse_legacy_data(FileSystem& fs, const std::vector<std::string>& data_dirs) {
    for (const std::string& data_dir : data_dirs) {
        if (!is_legacy_metad(fs, data_dir) && !is_legacy_chunkd(fs, data_dir)) continue;
        return Status(
            Errc::config,
            data_dir +
                " was written by LumeoFS release dbbb53f, whose format this release cannot "
                "open. Nothing was changed. Keep the directory and copy the file system to "
                "a new cluster with /usr/share/lumeofs/migrate/lumeofs-migrate (package "
                "lumeofs-client); see docs/MIGRATION.md");
    }
    return ok_status();
}

}  // namespace lumeofs
