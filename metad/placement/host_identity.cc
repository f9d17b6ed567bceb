// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/host_identity.h"

#include <algorithm>

namespace lumeofs::metad {

HostBoots boot_changes(const HostBoots& boots, NodeId node, const std::string& boot_id) {
    const auto own = boots.find(node);
    if (own != boots.end() && own->second.id == boot_id) {
        // This kernel still runs, so no later one was a reboot of it.
        HostBoots moved;
        for (const auto& [other, boot] : boots) {
            if (boot.host == own->second.host && boot.number > own->second.number)
                moved[other] = {boot.id, boot.number, boot.number};
        }
        return moved;
    }
    uint32_t next = 1;
    for (const auto& [other, boot] : boots) {
        if (boot.id == boot_id) return {{node, boot}};
        next = std::max(next, boot.number + 1);
    }
    return {{node, HostBoot{boot_id, next, own == boots.end() ? next : own->second.host}}};
}

std::vector<std::string> name_hosts(const std::vector<HostMember>& members,
                                    const HostBoots& boots) {
    std::map<std::string, std::string> lower;  // leads to a lower address of the same host
    const auto lowest = [&lower](std::string address) {
        while (lower.contains(address)) address = lower.at(address);
        return address;
    };
    std::map<uint32_t, std::string> addresses;  // one of each host
    for (const HostMember& member : members) {
        if (member.is_removed || !boots.contains(member.node)) continue;
        std::string& known =
            addresses.try_emplace(boots.at(member.node).host, member.address).first->second;
        const std::string a = lowest(known), b = lowest(member.address);
        known = std::min(a, b);
        if (a != b) lower[std::max(a, b)] = known;
    }
    std::vector<std::string> names;
    for (const HostMember& member : members) {
        const auto boot = boots.find(member.node);
        const bool is_known = boot != boots.end() && addresses.contains(boot->second.host);
        names.push_back(lowest(is_known ? addresses.at(boot->second.host) : member.address));
    }
    return names;
}

}  // namespace lumeofs::metad
