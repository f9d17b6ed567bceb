// SPDX-License-Identifier: Apache-2.0
// The mounts of this host, from /proc/self/mountinfo. Pure.
#pragma once

#include <string>
#include <vector>

namespace lumeofs::cli {

struct HostMount {
    std::string device;  // MAJOR:MINOR
    std::string point, type, source;
};

std::vector<HostMount> parse_mount_table(const std::string& mountinfo);
// The innermost mount that contains the absolute `path`, if it is of LumeoFS; otherwise null.
const HostMount* lumeofs_mount_at(const std::vector<HostMount>& table, const std::string& path);

}  // namespace lumeofs::cli
