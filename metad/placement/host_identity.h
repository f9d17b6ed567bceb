// SPDX-License-Identifier: Apache-2.0
// Decides which chunkds share a host, from the boot IDs that they report
// (docs/design/PLACEMENT.md). Apply uses these rules, so changing them needs a new cluster format.
//
//   I41  Chunkds that last reported the same boot ID have one host. A reboot separates none.
// Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/base/ids.h"

namespace lumeofs::metad {

inline constexpr size_t kBootIdBytesMax = 64;

struct HostBoot {
    std::string id;
    uint32_t number = 0;  // ascends in the order of the first reports
    uint32_t host = 0;    // the number of the host's first known boot

    bool operator==(const HostBoot&) const = default;
};
using HostBoots = std::map<NodeId, HostBoot>;  // the last boot of each chunkd

// The entries that change because `node` runs on this kernel now. Usually there are none.
HostBoots boot_changes(const HostBoots& boots, NodeId node, const std::string& boot_id);

struct HostMember {
    NodeId node;
    std::string address;  // without the port
    bool is_removed = false;
};

// The host of each member, named by its lowest address. An equal address also means one host,
// except that of a removed member, which another host may have taken over.
std::vector<std::string> name_hosts(const std::vector<HostMember>& members, const HostBoots& boots);

}  // namespace lumeofs::metad
