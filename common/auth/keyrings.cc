// SPDX-License-Identifier: Apache-2.0
#include "common/auth/keyrings.h"

#include <fmt/format.h>

#include "common/auth/derive.h"
#include "common/wire/frame.h"

namespace lumeofs::auth {

Result<Pass> Keyring::pass_for(const std::string& address, const Hello& own) {
    const auto ticket = tickets_.find(address);
    return ticket != tickets_.end() ? ticket->second : pass_for_metads(own);
}

Status Keyring::admit(const Hello& caller, const std::string& address) {
    return gatekeeper ? gatekeeper(caller, address) : ok_status();
}

// --- ClusterKeys

Token ClusterKeys::token_for(Role role, NodeId node, uint64_t credential) const {
    Token token = key_;
    token.role = role;
    token.id = credential;
    token.secret = credential_secret(key_.secret, role, node, credential);
    return token;
}

Pass ClusterKeys::ticket_for(NodeId chunkd, uint64_t its_credential, Hello caller) const {
    caller.login.generation = key_.generation;
    const Secret its_own = token_for(Role::chunkd, chunkd, its_credential).secret;
    return {caller.login, ticket_secret(its_own, caller), Role::chunkd, chunkd};
}

// Only a ticket's secret is bound to a session and a time, so no other hello may name them.
std::optional<Secret> ClusterKeys::secret_of(const Hello& caller) {
    const bool is_metad = caller.role == Role::metad;
    if (caller.login != Login{key_.generation, is_metad ? 0 : caller.login.credential})
        return std::nullopt;
    return is_metad ? metad_secret(key_.secret, caller.node)
                    : token_for(caller.role, caller.node, caller.login.credential).secret;
}

Result<Pass> ClusterKeys::pass_for_metads(const Hello& own) {
    Hello caller = own;
    caller.login = {key_.generation};
    return Pass{caller.login, *secret_of(caller), Role::metad};
}

// --- TokenKeys

std::optional<Secret> TokenKeys::secret_of(const Hello& caller) {
    if (token_.role != Role::chunkd || caller.login.generation != token_.generation)
        return std::nullopt;
    return ticket_secret(token_.secret, caller);
}

Result<Pass> TokenKeys::pass_for_metads(const Hello& own) {
    if (own.role == token_.role)
        return Pass{{token_.generation, token_.id}, token_.secret, Role::metad};
    return Status(Errc::config,
                  fmt::format("key {} is for the role {}, and this program needs one for {}",
                              token_.id,
                              role_name(token_.role),
                              role_name(own.role)));
}

}  // namespace lumeofs::auth
