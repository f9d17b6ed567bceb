// SPDX-License-Identifier: Apache-2.0
// EncryptionGate: a daemon's test of a directory before its first write there, and before each
// backup. It enforces require_encryption, and remembers the results for status reports.
//
// With the setting, nothing may be written below a directory that has not passed, not even a lock.
// Without it, every directory passes. Thread-safe; only check() and inspect_host() touch a disk.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "common/env/encryption_detection.h"

namespace lumeofs {

class EncryptionGate {
public:
    using Detect = std::function<Result<Encryption>(const std::string& dir)>;

    EncryptionGate() = default;  // tests nothing, as in a simulation
    EncryptionGate(std::string owner, bool is_required, Detect detect = detect_encryption)
        : owner_(std::move(owner)), is_required_(is_required), detect_(std::move(detect)) {}

    bool is_required() const { return is_required_; }
    // again: it is not encrypted or is locked, and may pass once the right disk is there.
    Status check(const std::string& dir);
    std::string_view last_result(const std::string& dir) const;  // empty: not known

    // With the setting, notes the other places where keys or names reach a plain disk.
    // Call it before the gate is shared. Either file may be "".
    void inspect_host(const std::string& key_file, const std::string& log_file);
    const std::vector<std::string>& plain_places() const { return plain_places_; }

private:
    const std::string owner_;
    const bool is_required_ = false;
    const Detect detect_;
    std::vector<std::string> plain_places_;
    mutable std::mutex mutex_;  // of results_
    std::map<std::string, std::string_view> results_;
};

}  // namespace lumeofs
