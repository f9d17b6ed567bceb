// SPDX-License-Identifier: Apache-2.0
#include "cli/ops/host_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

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
        plan.key_holders.insert(former["host"].text());
    }
    for (const Json& node : cluster.nodes) {
        if (names.contains(node["host"].text()))
            (node["role"].text() == "metad" ? plan.metads : plan.chunkds).push_back(node);
    }
    for (const Json& member : cluster.members) {
        const bool votes = member["role"].text() != "learner";
        if (names.contains(host_of(member["address"].text()))) {
            plan.loses_voter |= votes;
            plan.key_holders.insert(host_of(member["address"].text()));
            metads.insert(member["id"].text());
            continue;
        }
        plan.remaining_metads.push_back(member["address"].text());
        plan.remaining_voters += votes ? 1 : 0;
        metads.erase(member["id"].text());  // its replacement has the same name
    }
    for (const Json& gateway : cluster.gateways) {
        const auto is_its = [&gateway](const std::string& name) {
            return gateway["host"].text() == name ||
                   gateway["url"].text().find("//" + name + ":") != std::string::npos;
        };
        if (std::ranges::any_of(names, is_its)) plan.gateways.push_back(gateway);
    }
    return metads;
}

bool has_id(const std::vector<Json>& items, const std::string& id) {
    return std::ranges::any_of(items, [&id](const Json& one) { return one["id"].text() == id; });
}

// The kind of a key that nothing renews, with its remedy; "" for any other key.
std::string idle_kind(const ClusterInventory& cluster, const HostPlan& plan, const Json& token) {
    const std::string role = token["role"].text(), name = token["name"].text();
    if (!token["uses_left"].is_null()) return "unused join tokens (create new ones)";
    if (role == "chunkd") {
        const auto runs = [&name](const Json& node) {
            return node["id"].text() == name && node["running"].flag();
        };
        return std::ranges::any_of(cluster.nodes, runs) ? ""
                                                        : "offline chunk servers (see KEYS.md)";
    }
    if (role == "s3") return "S3 credentials";
    if (!token["issuer"].is_null()) return "keys that their managers must reissue";
    if (role == "gateway") return "gateway keys, unless their gateways are running";
    if (role != "client" && role != "mirror") return role + " keys";
    const auto renews = [&](const Json& session) {
        return session["key_id"].text() == token["id"].text() &&
               session["state"].text() == "live" && !has_id(plan.sessions, session["id"].text());
    };
    const auto is_beside_cluster_key = [&token](const Json& member) {
        return is_mount_key_of(token, member["id"].text());
    };
    return std::ranges::any_of(cluster.sessions, renews) ||
                   std::ranges::any_of(cluster.members, is_beside_cluster_key)
               ? ""
               : role + " keys without a running mount";
}

}  // namespace

bool HostPlan::has_running_server() const {
    const auto runs = [](const Json& node) {
        return node["running"].flag() || node["state"].text() == "online";
    };
    return std::ranges::any_of(metads, runs) || std::ranges::any_of(chunkds, runs);
}

Result<HostPlan> plan_host_retirement(const ClusterInventory& cluster,
                                      const std::set<std::string>& names,
                                      const std::set<std::string>& named_keys,
                                      bool is_stolen) {
    HostPlan plan;
    const std::set<std::string> metads = plan_servers(cluster, names, plan);
    if (plan.remaining_voters == 0)
        return Status(Errc::conflict, "no other host has a voting metadata server");
    std::set<std::string> used_here, ids_here, used_elsewhere, unknown = named_keys;
    for (const Json& session : cluster.sessions) {
        if (session["state"].text() == "fenced") continue;
        const Json address = session["address"];
        const bool is_here =
            names.contains(address.is_null() ? session["host"].text() : host_of(address.text()));
        if (is_here) plan.sessions.push_back(session);
        if (is_here) ids_here.insert(session["key_id"].text());
        (is_here ? used_here : used_elsewhere).insert(session["key"].text());
    }
    for (const Json& token : cluster.tokens) {
        const std::string name = token["name"].text(), id = token["id"].text();
        unknown.erase(name);
        unknown.erase(id);
        // The key of a removed chunkd can still log in.
        if (const std::string state = token["state"].text(); state != "valid" && state != "removed")
            continue;
        const bool is_named =
            named_keys.contains(name) || named_keys.contains(id) ||
            (is_stolen && ids_here.contains(id) && !used_elsewhere.contains(name));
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

std::vector<std::string> describe_idle_keys(const ClusterInventory& cluster,
                                            const HostPlan& plan,
                                            uint64_t own_key) {
    std::map<std::string, std::vector<std::string>> names_by_kind;
    for (const Json& token : cluster.tokens) {
        if (token["state"].text() != "valid" || token["id"].number() == own_key ||
            has_id(plan.tokens, token["id"].text()))
            continue;
        if (const std::string kind = idle_kind(cluster, plan, token); !kind.empty())
            names_by_kind[kind].push_back(token["name"].text());
    }
    std::vector<std::string> lines;
    lines.reserve(names_by_kind.size());
    for (const auto& [kind, names] : names_by_kind)
        lines.push_back(fmt::format("{}: {}", kind, fmt::join(names, ", ")));
    return lines;
}

}  // namespace lumeofs::cli
