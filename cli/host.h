// SPDX-License-Identifier: Apache-2.0
// This host, as `init` and `join` need it: its addresses, the daemons' user, and their start.
// A daemon is started by its unit. Where no systemd runs, or the unit is not installed, it is
// started in the background, and nothing starts it again.
// Errors are Errc::config where the host is to be mended. Blocking; single-thread: main.
#pragma once

#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/env/transport.h"

namespace lumeofs::cli {

inline constexpr std::string_view kDataDirectory = "/var/lib/lumeofs";
// The packaged unit may write there, and it is outside kDataDirectory.
inline constexpr std::string_view kBackupDirectory = "/var/backups/lumeofs";
inline constexpr std::string_view kLogDirectory = "/var/log/lumeofs";

std::string default_data_directory(Role daemon);
// A directory of --disks is not ours, so it gets one that is.
inline std::string data_directory_on(const std::string& disk) { return disk + "/lumeofs"; }

// The only one besides loopback; of several, the one from which `peer` (HOST:PORT, or "") is
// reached.
Result<std::string> own_address(const std::string& peer);
Status check_can_listen(const std::string& host, uint16_t port);
Status check_installed(Role daemon);
// Each of these new data directories must be on a file system of its own.
Status check_disks_mounted(const std::vector<std::string>& dirs);
// For a cluster with require_encryption. The directory need not exist.
Status check_encrypted(const std::string& dir);

// To the user lumeofs, if there is one and we are root. Only for what was just made.
void give_to_daemons(const std::string& path);
// One that is there stays as it is.
Status make_daemons_directory(const std::string& path, unsigned mode);
// A missing one is created as the package does: the daemons can add files, but not replace root's.
Status make_configuration_directory(const std::string& path);

struct HostDaemon {
    Role role;
    std::string config_file, log_file, address;
    uint16_t port = 0;
};
bool has_unit(Role daemon);
// Returns when it listens. One that runs is left alone.
Status start_on_host(const HostDaemon& daemon);

}  // namespace lumeofs::cli
