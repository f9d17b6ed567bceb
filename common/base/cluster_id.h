// SPDX-License-Identifier: Apache-2.0
// A cluster's ID as `lumeofs status` shows it, and the attribute in which a mount reports it. Pure.
#pragma once

#include <fmt/format.h>

#include <string>

namespace lumeofs {

inline constexpr const char* kClusterAttribute = "system.lumeofs.cluster";
// The group number of the mounted volume. Unlike the name, it never changes.
inline constexpr const char* kVolumeAttribute = "system.lumeofs.volume";
// Only a mount of a snapshot has it. Its inode numbers are also those of live files.
inline constexpr const char* kSnapshotMountAttribute = "system.lumeofs.snapshot";

// Of a message or row with the two halves.
inline std::string cluster_id_text(const auto& of) {
    return fmt::format("{:016x}{:016x}", of.cluster_id_high, of.cluster_id_low);
}

}  // namespace lumeofs
