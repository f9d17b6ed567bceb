// SPDX-License-Identifier: Apache-2.0
// Porter: whom a metad with keys lets in, whether it leads or not, by its own applied state.
//
// It also keeps the key file in step with the three records of type KeyGeneration.
// single-thread: the metad loop.
#pragma once

#include "common/auth/keyrings.h"
#include "common/rpc/key_renewal.h"
#include "metad/consensus/consensus.h"
#include "metad/leader/volume_map.h"
#include "metad/namespace/reads/state_reads.h"
#include "metad/namespace/records/cluster.h"

namespace lumeofs::metad {

std::string name_of(const wire::CredentialT& key);  // key 17 ("web")
// Errc::acces if it is revoked, expired or used up.
Status check_in_force(const wire::CredentialT& key, Nanos now);
// The key whose end applies to this one. That is itself, unless all keys of its issuer have ended.
const wire::CredentialT& deciding_key(ClusterReads& state, const wire::CredentialT& key, Nanos now);
Nanos end_of_key(const wire::CredentialT& key);  // 0: none
// A manager key and its later replacements.
std::vector<const wire::CredentialT*> with_successors(ClusterReads& state, uint64_t manager);
// Its stored copy, which no mount renews, is older than the current generation.
bool needs_reissue(const wire::CredentialT& key, uint16_t current);
bool note_stored(uint16_t generation, wire::CredentialT* key);  // false: the row is unchanged
// The key that this one replaces, the key that one replaced, and so on.
std::vector<uint64_t> predecessors_of(ClusterReads& state, uint64_t credential);
uint64_t origin_of(ClusterReads& state, uint64_t credential);  // the last of those, or itself
// Such keys have the same rights, so a session may move between them.
bool have_same_origin(ClusterReads& state, uint64_t one, uint64_t other);
// Of those that have not been revoked, by their addresses.
std::map<std::string, auth::ChunkdKey> chunkd_keys(ClusterReads& state);
uint16_t generation_called(ClusterReads& state, record::KeyStage stage);  // 0: none
Status follow_generations(ClusterReads& state, auth::ClusterKeys& keys);
// Errc::config if `keys` predate that generation. The text continues the name of their file.
Status check_has_generation(const auth::ClusterKeys& keys, uint16_t in_use);
// A metad with an outdated key would refuse the chunkds, and admit holders of retired keys.
Status check_key_is_current(ClusterReads& state,
                            const auth::ClusterKeys& keys,
                            const std::string& file);

class Porter {
public:
    // It answers for `keys` while it lives.
    Porter(Loop& loop, ClusterView& cluster, auth::ClusterKeys& keys, RpcServer& server);
    ~Porter();

    // Of one who has logged in: his key still counts.
    Status check(const Hello& caller);

private:
    Status admit(const Hello& caller, const std::string& address);
    void note_refusal(const Hello& caller);
    std::optional<auth::Pass> own_ticket(const std::string& address, Hello own);
    void tick();

    Loop& loop_;
    ClusterReads& state_;
    const Consensus& consensus_;
    KeyClock& clock_;
    auth::ClusterKeys& keys_;
    RpcServer& server_;
    KeyRenewal renewal_;
    std::map<uint64_t, Nanos> refused_since_;  // credentials that are still connected
    std::string trouble_;                      // with the key file, as it was logged
    Timer timer_;
};

}  // namespace lumeofs::metad
