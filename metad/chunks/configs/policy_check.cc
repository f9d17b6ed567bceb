// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/policy_check.h"

#include <fmt/format.h>

#include "common/base/inode_flags.h"
#include "common/base/policy.h"

namespace lumeofs::metad {

Status check_policy_classes(const Chunkds& chunkds, const wire::MutationT& mutation) {
    constexpr size_t kTextMax = 100;  // as in apply
    const wire::SetXattrT* set = mutation.op.AsSetXattr();
    if (!set || set->name != kPolicyName || (mutation.caller && mutation.caller->uid != 0))
        return {};
    std::string_view text = as_text(set->value).substr(0, kTextMax);
    if (text.ends_with('\n')) text.remove_suffix(1);
    const Result<Policy> policy = parse_policy(text);
    if (policy ? !policy->needs_classes() : text.find('@') == text.npos) return {};
    std::set<std::string> names;
    bool awaits_heartbeat = false;
    for (const auto& [id, node] : chunkds.nodes) {
        if (chunkds.leader.is_removed(id)) continue;
        if (node.last_beat == 0 && node.may_serve(chunkds.leader.loop.now()))
            awaits_heartbeat = true;
        for (const wire::DiskInfoT& disk : node.disks) {
            if (disk.storage_class != 0 && !disk.failed && !disk.draining)
                names.insert(StorageClass{disk.storage_class}.text());
        }
    }
    const auto refuse = [&names](std::string_view why) {
        return Status(Errc::inval,
                      fmt::format("{}; existing classes: {}{}",
                                  why,
                                  names.empty() ? "none" : "",
                                  fmt::join(names, ", ")));
    };
    if (!policy) return refuse(policy.status().text());
    for (const StorageClass named : {policy->hot_class, policy->cold_class}) {
        if (!named || names.contains(named.text())) continue;
        if (awaits_heartbeat)
            return Status(Errc::unavailable, "not all chunk servers have reported their disks");
        return refuse(fmt::format("no disk has the class '{}'", named.text()));
    }
    return {};
}

}  // namespace lumeofs::metad
