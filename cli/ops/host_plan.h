// SPDX-License-Identifier: Apache-2.0
// The plan of `lumeofs host retire`: the servers, mounts and keys of one host.
//
// A key is revoked only if `join` issued it to a server of the host, or the user names it. Its use
// by a mount there is enough only if the host is stolen, because a host that is switched off may
// share it. Pure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "common/admin/json.h"
#include "common/base/result.h"

namespace lumeofs::cli {

// Lists from the admin API. Each session also has its `volume`.
struct ClusterInventory {
    std::vector<Json> nodes, members, sessions, tokens, former_metads, volumes, gateways;
};

struct HostPlan {
    std::vector<Json> chunkds, metads, sessions, gateways;
    std::vector<Json> tokens;                   // to revoke
    std::set<std::string> kept_keys;            // the host has them, but they stay valid
    std::set<std::string> key_holders;          // its addresses in the records of former metads
    uint64_t held_generation = 0;               // of a former metad's cluster key; 0: none
    std::vector<std::string> remaining_metads;  // addresses
    size_t remaining_voters = 0;
    bool loses_voter = false;

    bool has_running_server() const;
    bool is_empty() const {
        return chunkds.empty() && metads.empty() && sessions.empty() && tokens.empty() &&
               held_generation == 0;
    }
};

// `names` are the host's addresses and names; `named_keys` the IDs or names of its further keys.
Result<HostPlan> plan_host_retirement(const ClusterInventory& cluster,
                                      const std::set<std::string>& names,
                                      const std::set<std::string>& named_keys,
                                      bool is_stolen = false);

// A line for each kind of key that a rotation leaves behind, because no running program renews it.
// The key `own_key` of the command is left out.
std::vector<std::string> describe_idle_keys(const ClusterInventory& cluster,
                                            const HostPlan& plan,
                                            uint64_t own_key);

}  // namespace lumeofs::cli
