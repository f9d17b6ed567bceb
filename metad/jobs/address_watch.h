// SPDX-License-Identifier: Apache-2.0
// AddressWatch: keeps the addresses that a leader gives to clients usable.
//
// A chunkd behind a firewall still sends heartbeats. When clients cannot connect to it, the leader
// tries too, so that no single client can have it replaced. After kProbes failures in a row it is
// unreachable (metad/chunks/state/complaints.h), until a probe succeeds.
//
// Clients and chunkds receive the metads' addresses when the version of the nodes changes, so that
// version is raised when a metad has moved.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

class AddressWatch final : public Job {
public:
    static constexpr uint32_t kProbes = 3;

    explicit AddressWatch(const JobContext& context);
    void tick() override;

private:
    struct Suspect {
        uint32_t failures = 0;
        bool is_probed = false;
    };

    void probe_suspects();
    void probed(NodeId node, bool answers);
    bool has_metad_moved();

    Asker& asker_;
    Leader& leader_;
    std::map<NodeId, Suspect> suspects_;
    std::map<NodeId, std::string> metads_;
};

}  // namespace lumeofs::metad
