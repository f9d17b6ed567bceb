// SPDX-License-Identifier: Apache-2.0
// What a mount is asked for: the command line of lumeofs-fuse, as mount.fuse.lumeofs passes it on.
//
//   lumeofs-fuse HOST[:PORT][,HOST…][:/PATH] DIR [-f] [-o OPTION[,OPTION…]]
//
// Options of ours are rows of mount_options.cc. Those of mount(8) are its flags, of which the last
// one said counts (ro, nodev, noexec, …). _netdev, noauto, user, x-* and the like mean
// nothing here.
// Unknown options are refused with a line that names them. Plain values.
#pragma once

#include <sys/mount.h>

#include <map>
#include <string>
#include <vector>

#include "client/base/types.h"
#include "common/base/log.h"
#include "common/base/result.h"

namespace lumeofs::fusefs {

// MountOptions is large on purpose: it has a field for each option.
struct MountOptions {
    std::string source;           // shown by mount(8) and df(1)
    bool source_differs = false;  // from the given one: it has got the directory of subdir=
    std::string mount_point;
    client::ClientOptions client = [] {
        client::ClientOptions of_mount;
        of_mount.on_loss = client::OnLoss::author;
        return of_mount;
    }();
    unsigned long mount_flags = MS_NODEV | MS_NOSUID;  // of mount(2)
    unsigned long named_flags = 0;                     // those that an option has set or cleared
    // Those of ours, by what they set: "soft" -> "hard", "timeo" -> "timeo=5".
    std::map<std::string, std::string> said;
    bool allow_other = false;
    bool allow_root = false;
    bool auto_unmount = false;
    bool restarts = true;    // after a crash
    bool upgrades = true;    // not an option: lumeofs-embedded has servers in the same process
    bool is_shared = false;  // not an option: other guards stand by
    bool idmap = false;
    bool inotify = false;
    bool acl = true;
    bool sync_close = false;
    bool sole_writer = false;
    bool syncfs = true;
    bool kernel_cache = true;
    bool remount = false;  // only change the named flags of the mount that is there
    bool sloppy = false;
    bool foreground = false;
    bool waits_in_background = false;   // bg
    std::vector<std::string> contexts;  // of SELinux, as the kernel takes them: context="…"
    bool help = false;
    bool version = false;
    LogOptions log;
    std::string key_file;     // "": the usual one
    std::string status_file;  // written on SIGUSR2: what the client is doing
};

// A mount tells options_in_force() as this attribute of its files: the kernel shows none of them.
inline constexpr const char* kOptionsAttribute = "system.lumeofs.options";
std::string options_in_force(const MountOptions& options);  // a line each

// Errors: Errc::config with one line for people.
Result<MountOptions> parse_mount_options(const std::vector<std::string>& args);
// `list` as after -o: may a live upgrade set these?
Status check_live_options(const std::string& list);
unsigned long flags_of(const std::string& line);  // the options in /proc/self/mounts
std::string mount_options_help();                 // a line for each option of ours
// "h1,h2:9200:/sub" -> addresses with ports and the sub-directory.
Status parse_source(const std::string& source, client::ClientOptions* options);

}  // namespace lumeofs::fusefs
