// SPDX-License-Identifier: Apache-2.0
#include "cli/encryption.h"

#include <filesystem>

#include "cli/dev_layout.h"
#include "cli/ops/ops.h"
#include "cli/transfer.h"
#include "common/env/encryption_detection.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {
namespace {

std::string encrypted_share(const Json& count, std::string_view noun) {
    const uint64_t unknown = count["unknown"].number();
    return format("{} of {}{}",
                  count["encrypted"].number(),
                  count_text(count["total"].number(), noun),
                  unknown == 0 ? "" : format(" ({} unknown)", unknown));
}

}  // namespace

std::string encryption_text(const Json& status) {
    const Json all = status["encryption"];
    const Json metadata = all["metadata_disks"], data = all["data_disks"], backups = all["backups"];
    if (!all["required"].flag() && metadata["encrypted"].number() + data["encrypted"].number() == 0)
        return "";
    std::string text = format("encrypted  {}, {}",
                              encrypted_share(metadata, "metadata disk"),
                              encrypted_share(data, "data disk"));
    if (backups.is_null()) return text + "\n";
    if (backups["encrypted"].number() == backups["total"].number())
        return text + ", and the backups\n";
    return format("{}, and the backups of {}\n", text, encrypted_share(backups, "server"));
}

std::vector<Json> encryption_findings(const std::vector<Json>& nodes) {
    std::vector<Json> findings;
    for (const Json& node : nodes) {
        std::vector<std::string> places;
        for (const Json& place : node["encryption"]["plain_places"].items())
            places.push_back(place.text());
        if (places.empty()) continue;
        const Json step = {
            {"text", "encrypt the system disk and swap, then restart it; see docs/ENCRYPTION.md"},
            {"command", Json()}};
        findings.push_back(
            {{"code", "advice"},
             {"severity", "info"},
             {"title", format("{} has unencrypted {}", node["id"].text(), fmt::join(places, ", "))},
             {"impact", "Whoever gets that disk can read the keys, names or data on it."},
             {"next", std::vector<Json>(1, step)}});
    }
    return findings;
}

void warn_of_plain_target(const Arguments& typed, Call& call) {
    Run* const run = typed.command->run;
    if (run != fetch_backup && run != extract_backup && run != download) return;
    // A mount's key may not read the settings of a server.
    if (const auto& key = call.key(); key && key->role == Role::client) return;
    const Json named = call[run == download ? "local" : "to"];
    const std::string target = named.is_null() ? "." : named.text();
    std::error_code error;
    const std::string real = std::filesystem::weakly_canonical(absolute_path(target), error);
    if (lumeofs_mount_at(read_mount_table(), real) != nullptr) return;  // its servers store it
    const Result<Encryption> found = detect_encryption(target);
    if (!found || found->is_usable() ||
        !call.admin().ask_leader({"GET", "/status"}, 0).json["encryption"]["required"].flag())
        return;
    fmt::print(stderr,
               "lumeofs: warning: {} is not encrypted, although the cluster requires encryption\n",
               printable(target));
}

}  // namespace lumeofs::cli
