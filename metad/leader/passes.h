// SPDX-License-Identifier: Apache-2.0
// Passes: what the leader of a cluster with keys hands out: tickets for the chunkds, capabilities
// for chunks, newer generations of keys, and the word that a key has ended.
//
//   I28  When a key has ended the leader serves it no more, each chunkd bars it with its next beat
//        or loses its lease, and its sessions are fenced.
//
// In a cluster without keys all of this does nothing. single-thread: the metad loop.
#pragma once

#include "common/auth/keyrings.h"
#include "common/wire/messages.h"
#include "metad/leader/exports.h"

namespace lumeofs::metad {

class LeaderCore;

// Nothing, if the generation of that chunkd is not held.
void add_ticket(const auth::ClusterKeys& keys,
                const std::string& address,
                const auth::ChunkdKey& chunkd,
                Hello holder,
                Nanos now,
                wire::KeysGivenT* given);

class Passes {
public:
    static constexpr std::string_view kOverLimit =
        "this key has reached its limit of operations per second";

    explicit Passes(LeaderCore& leader) : leader_(leader) {}

    // Null for who has come in clear. Without `held` he gets all tickets.
    std::unique_ptr<wire::KeysGivenT> give(const Hello& holder, const wire::KeysHeldT* held);
    // Each grant of the reply gets a capability.
    void seal(uint64_t credential, SessionId writer, wire::MetaReplyT* reply);

    bool has_ended(uint64_t credential) const;
    bool is_limited(uint64_t credential) const;
    // Counts them. False: the credential has had its share of this second.
    bool may_work(uint64_t credential, uint64_t operations);

    // The rows as they were read, and then changed. Errc::conflict: another change came first.
    void save(std::vector<wire::CredentialT> rows, std::function<void(const Status&)> done);
    // A holder has it on disk. `then` comes when that is noted, or cannot be now.
    void note_generation(
        uint64_t credential, uint16_t generation, const Task& then = [] {});
    void tick();  // every beat

private:
    struct Chunkd {
        auth::ChunkdKey key;
        uint64_t since = 0;  // nodes_version
    };
    struct Share {
        double left = 0;
        Nanos at = 0;
    };
    void read_chunkds();
    void expire_future_keys();
    std::vector<uint64_t> find_barred() const;

    LeaderCore& leader_;
    std::map<std::string, Chunkd> chunkds_;  // by address
    std::map<NodeId, auth::Signer> sealers_;
    uint64_t nodes_version_ = 0;  // of both
    std::optional<std::vector<uint64_t>> barred_;
    std::map<uint64_t, Share> shares_;
    std::set<uint64_t> saving_;
    std::map<uint64_t, Nanos> future_keys_;  // when this leader first saw each
};

}  // namespace lumeofs::metad
