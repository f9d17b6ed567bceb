// SPDX-License-Identifier: Apache-2.0
#include "cli/ops/host_plan.h"

#include <algorithm>

#include "common/base/words.h"

namespace lumeofs::cli {
namespace {

// See HostSetup::give_mount_key().
bool is_mount_key_of(const Json& token, const std::string& metad) {
    return (token["name"].text() + ".").starts_with("mounts-of-" + metad + ".");
}

// Returns the names of the host's present and former metads.
std::set<std::string> plan_servers(const ClusterInventory& cluster,
                                   const std::set<std::string>& names,
                                   HostPlan& plan) {
    std::set<std::string> metads;
    for (const Json& former : cluster.former_metads) {
        if (!names.contains(former["host"].text())) continue;
        plan.held_generation = std::max(plan.held_generation, former["generation"].number());
        metads.insert(former["id"].text());
    }
    for (const Json& node : cluster.nodes) {
        if (names.contains(node["host"].text()))
            (node["role"].text() == "metad" ? plan.metads : plan.chunkds).push_back(node);
    }
    for (const Json& member : cluster.members) {
        const bool votes = member["role"].text() != "learner";
        if (names.contains(host_of(member["address"].text()))) {
            plan.loses_voter |= votes;
            metads.insert(member["id"].text());
            continue;
        }
        plan.remaining_metads.push_back(member["address"].text());
        plan.remaining_voters += votes ? 1 : 0;
        metads.erase(member["id"].text());  // its replacement has the same name
    }
    return metads;
}

}  // namespace

Result<HostPlan> plan_host_retirement(const ClusterInventory& cluster,
                                      const std::set<std::string>& names,
                                      const std::set<std::string>& named_keys) {
    HostPlan plan;
    const std::set<std::string> metads = plan_servers(cluster, names, plan);
    if (plan.remaining_voters == 0)
        return Status(Errc::conflict, "no other host has a voting metadata server");
    std::set<std::string> used_here, used_elsewhere, unknown = named_keys;
    for (const Json& session : cluster.sessions) {
        if (session["state"].text() == "fenced") continue;
        const Json address = session["address"];
        const bool is_here =
            names.contains(address.is_null() ? session["host"].text() : host_of(address.text()));
        if (is_here) plan.sessions.push_back(session);
        (is_here ? used_here : used_elsewhere).insert(session["key"].text());
    }
    for (const Json& token : cluster.tokens) {
        const std::string name = token["name"].text(), id = token["id"].text();
        unknown.erase(name);
        unknown.erase(id);
        // The key of a removed chunkd can still log in.
        if (const std::string state = token["state"].text(); state != "valid" && state != "removed")
            continue;
        const bool is_named = named_keys.contains(name) || named_keys.contains(id);
        if (is_named && used_elsewhere.contains(name))
            return Status(
                Errc::conflict,
                "a mount of another host uses the key " + name + ": see `lumeofs client list`");
        // A running mount would renew it, and the host would stay in control.
        if (!is_named && used_here.contains(name) && token["role"].text() == "admin")
            return Status(Errc::conflict,
                          "a mount of that host uses the administrator key " + name +
                              ": unmount it, or name the key with --revoke");
        const bool is_own =
            is_named ||
            std::ranges::any_of(metads,
                                [&](const auto& metad) { return is_mount_key_of(token, metad); }) ||
            std::ranges::any_of(plan.chunkds, [&](const Json& node) {
                return token["role"].text() == "chunkd" && node["id"].text() == name;
            });
        if (is_own && !used_elsewhere.contains(name)) {
            plan.tokens.push_back(token);
        } else if (is_own || used_here.contains(name)) {
            plan.kept_keys.insert(name);
        }
    }
    if (unknown.empty()) return plan;
    return Status(Errc::inval, "--revoke takes IDs or names from `lumeofs token list`");
}

}  // namespace lumeofs::cli
