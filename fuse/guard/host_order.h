// SPDX-License-Identifier: Apache-2.0
// A mount's place in the boot and shutdown of a host with systemd. Elsewhere these do nothing.
//
// At a shutdown, a mount ends after its users, and before the network and this host's servers.
// The second half is a dependency of the mount's scope. The first cannot be one, because few
// services name the mounts that they use. So the mount waits until every remaining stop job is
// ordered after those of LumeoFS mounts, which cannot deadlock.
// Blocking; thread-safe.
#pragma once

#include <atomic>
#include <string>

namespace lumeofs::fusefs {

// The umount helper runs `lumeofs-fuse` with this flag for await_mount_users().
inline constexpr const char* kAwaitUsersFlag = "--await-users";

// For a client of root in the background: moves it and its guard out of the login or unit that has
// mounted, whose end would kill them.
void enter_mount_scope(const std::string& mount_point);
bool is_host_shutting_down();
// For a host that is shutting down.
void await_mount_users(const std::atomic<bool>& is_unmounted);
// For a client that waits for the cluster: if its mount unit times out, the unit is started again.
void retry_mount_unit_on_timeout();

}  // namespace lumeofs::fusefs
