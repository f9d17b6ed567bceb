// SPDX-License-Identifier: Apache-2.0
// Admission: whom a chunkd with keys lets in, and what a client may do with a chunk (I26).
//
// It has no table of clients. A ticket or a capability is true if it was made of this chunkd's own
// secret; what has ended before its time comes with each beat, before the lease does (I28).
// single-thread: the chunkd loop.
#pragma once

#include <set>

#include "common/auth/keyrings.h"
#include "common/rpc/key_renewal.h"
#include "common/wire/messages.h"

namespace lumeofs::chunkd {

class Admission {
public:
    // It answers for `keys` while it lives. Null: everybody may do everything.
    Admission(Loop& loop, std::shared_ptr<auth::TokenKeys> keys, NodeId self);
    ~Admission();

    // `server` loses those who may not stay.
    void hear(const wire::KeysGivenT* given, RpcServer& server);
    // Each group's leader has a clock of its own.
    void set_time(uint32_t group, Nanos cluster_time) {
        offsets_[group] = cluster_time - loop_.now();
    }

    struct Use {
        const wire::ChunkGrantT* grant = nullptr;
        uint64_t writer = 0;
        uint64_t offset = 0, length = 0;
        bool writes = false;
    };
    bool allows(const Hello& caller, const Use& use);

private:
    Status admit(const Hello& caller) const;
    bool is_sealed(uint64_t chunk, const wire::CapabilityT& capability);

    Loop& loop_;
    const std::shared_ptr<auth::TokenKeys> keys_;
    const NodeId self_;
    KeyRenewal renewal_;
    std::map<uint16_t, auth::Signer> sealers_;  // by generation
    std::set<uint64_t> barred_;
    std::map<uint32_t, Nanos> offsets_;  // of the cluster's time, by group
};

}  // namespace lumeofs::chunkd
