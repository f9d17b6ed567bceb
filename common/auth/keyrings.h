// SPDX-License-Identifier: Apache-2.0
// The two kinds of Keys: a metad has the cluster key, and everybody else one token.
//
// A metad can make every secret (derive.h), so it needs no table to recognise a caller. A chunkd is
// called with tickets, which a metad makes of that chunkd's own secret. So it needs none either.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>

#include "common/auth/keys.h"
#include "common/auth/token.h"

namespace lumeofs::auth {

// All that both kinds do alike.
class Keyring : public Keys {
public:
    // Until it is set everybody with a true secret is let in.
    std::function<Status(const Hello& caller, const std::string& address)> gatekeeper;
    bool optional = false;

    // For calls of the chunkd there; it takes the place of an earlier one.
    void keep_ticket(const std::string& address, const Pass& ticket) {
        tickets_.insert_or_assign(address, ticket);
    }

    Result<Pass> pass_for(const std::string& address, const Hello& own) final;
    Status admit(const Hello& caller, const std::string& address) final;
    bool is_optional() const final { return optional; }

private:
    virtual Result<Pass> pass_for_metads(const Hello& own) = 0;

    std::map<std::string, Pass> tickets_;
};

class ClusterKeys final : public Keyring {
public:
    explicit ClusterKeys(const Token& cluster_key) : key_(cluster_key) {}

    // `node` is 0 unless it is for a chunkd. Credential 0 is the metads' own, as administrators.
    Token token_for(Role role, NodeId node, uint64_t credential) const;
    // `caller` is the hello that it is good for, with all of its login but the generation.
    Pass ticket_for(NodeId chunkd, uint64_t its_credential, Hello caller) const;

    std::optional<Secret> secret_of(const Hello& caller) override;

private:
    Result<Pass> pass_for_metads(const Hello& own) override;

    const Token key_;
};

class TokenKeys final : public Keyring {
public:
    explicit TokenKeys(const Token& token) : token_(token) {}

    std::optional<Secret> secret_of(const Hello& caller) override;

private:
    Result<Pass> pass_for_metads(const Hello& own) override;

    const Token token_;
};

}  // namespace lumeofs::auth
