// SPDX-License-Identifier: Apache-2.0
// `lumeofs host retire`: drains and removes a host's servers, and ends its sessions and keys.
// Each run plans from the cluster's present state, so repeating the command continues it.
//
// The cluster key of a metad host is rotated unless the options have `keep_keys`. The old one is
// retired when all other keys are renewed or, with `stolen`, those of all running programs.
// The removal of a lost chunkd can be refused, so the steps that protect the cluster precede it.
// Blocking; single-thread: main.
#pragma once

#include "cli/call.h"
#include "cli/ops/host_plan.h"

namespace lumeofs::cli {

class HostRetirement {
public:
    explicit HostRetirement(Call& typed) : typed_(typed), host_(typed["host"].text()) {}

    // Errc::noent: the cluster has nothing on that host.
    Status make_plan();
    const std::string& host() const { return host_; }
    const HostPlan& plan() const { return plan_; }
    const ClusterInventory& inventory() const { return cluster_; }
    uint64_t key_generation() const { return generation_; }
    Json describe() const;  // for host_plan_text()
    // The steps of run() for people, and their two parts. The second is that of lock_out().
    std::vector<Json> steps() const;
    std::vector<Json> chunkd_steps() const;
    std::vector<Json> access_steps() const;
    Status check_risks(bool awaits_replacement = false) const;

    Status run();
    // The first part of run() for a stolen host: it needs none of its chunk servers to be removed.
    Status lock_out();
    const std::optional<auth::Token>& key() { return call().key(); }  // a rotation renews it

    std::string command() const;
    const std::string& key_advice() const { return key_advice_; }  // "": the key is unchanged
    ApiAnswer error_for(const Status& why) const { return failure_.value_or(api_error(why)); }

private:
    Call& call() { return reconnected_ ? *reconnected_ : typed_; }
    Status reconnect();
    Result<Json> ask(const std::string& route, const Json& arguments = {}, bool waits = false);
    Status read_inventory();
    Result<std::set<std::string>> find_names();
    std::vector<Json> outages() const;
    std::vector<std::string> idle_keys() const;
    Status drain();
    Status remove_chunkd(const std::string& name);
    Status remove_lost_chunkds();
    Status end_access();
    Status replace_cluster_key();
    Status renew_own_key();
    Status move_volumes(const std::string& metad);
    Status remove_metads();
    bool is_stolen() const { return typed_["stolen"].flag(); }
    bool has_cluster_key() const {
        return !cluster_.tokens.empty() && (!plan_.metads.empty() || plan_.held_generation != 0);
    }
    bool rotates() const { return has_cluster_key() && !typed_["keep_keys"].flag(); }

    Call& typed_;
    std::optional<Call> reconnected_;
    std::string host_;
    ClusterInventory cluster_;
    uint64_t generation_ = 0;
    HostPlan plan_;
    std::optional<ApiAnswer> failure_;
    std::string key_advice_;
};

bool is_on_this_host(const std::string& address);  // HOST:PORT
std::string host_plan_text(std::string_view verb, const Json& plan);
bool is_confirmed(const Call& call);  // asks only on a terminal

}  // namespace lumeofs::cli
