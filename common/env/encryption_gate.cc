// SPDX-License-Identifier: Apache-2.0
#include "common/env/encryption_gate.h"

#include <fmt/format.h>

#include "common/env/file_system.h"

namespace lumeofs {

Status EncryptionGate::check(const std::string& dir) {
    if (!detect_) return ok_status();
    const Result<Encryption> found = detect_(dir);
    {
        const std::lock_guard exclusive(mutex_);
        results_[dir] = found ? found->name() : "";
    }
    if (!is_required_) return ok_status();
    if (!found || found->is_usable()) return found.status();
    if (found->kind == Encryption::Kind::locked)
        return Status(Errc::again, dir + " is locked: add its fscrypt key");
    return Status(Errc::again,
                  fmt::format("{}{} is not encrypted, and {} has require_encryption. Is its disk "
                              "unlocked and mounted? See `lumeofs explain DISK_UNENCRYPTED`",
                              dir,
                              found->plain_device.empty() ? "" : " (" + found->plain_device + ")",
                              owner_));
}

std::string_view EncryptionGate::last_result(const std::string& dir) const {
    const std::lock_guard exclusive(mutex_);
    const auto found = results_.find(dir);
    return found == results_.end() ? "" : found->second;
}

void EncryptionGate::inspect_host(const std::string& key_file, const std::string& log_file) {
    if (!is_required_) return;
    const auto inspect = [this](std::string_view what, const std::string& dir) {
        if (const Result<Encryption> found = detect_(dir); found && !found->is_usable())
            plain_places_.push_back(fmt::format("{} in {}", what, dir));
    };
    if (!key_file.empty()) inspect("keys", parent_dir(key_file));
    inspect("logs", log_file.empty() ? "/var/log" : parent_dir(log_file));
    for (const std::string& area : plain_swap()) plain_places_.push_back("swap in " + area);
}

}  // namespace lumeofs
