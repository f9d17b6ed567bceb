// SPDX-License-Identifier: Apache-2.0
// How the Kubernetes driver runs a mount with guards in several containers
// (docs/design/HANDOVER.md). The guards may be of different releases.
//
//   lumeofs-fuse --shared ROLE DIRECTORY SOURCE MOUNT_POINT -f -o OPTIONS
//
// The guards meet in DIRECTORY, which only their user may enter. One is active and runs the client.
// At SIGTERM, a guard exits as soon as it is not the active one. All exit when the mount ends.
#pragma once

namespace lumeofs::shared_mount {

inline constexpr const char* kFlag = "--shared";

// Roles. A guard that has handed the mount over continues as a standby.
inline constexpr const char* kFirst = "first";          // mounts
inline constexpr const char* kSuccessor = "successor";  // takes over as soon as it can
inline constexpr const char* kStandby = "standby";      // takes over from one that stops or dies

// Every guard has an OFD lock on a part of this file. It is empty until a client serves.
inline constexpr const char* kLockFile = "lock";
inline constexpr const char* kSocketFile = "socket";
// Why the first guard could not mount: the number of an Errc, a space and a text.
inline constexpr const char* kFailureFile = "failure";

}  // namespace lumeofs::shared_mount
