// SPDX-License-Identifier: Apache-2.0
#include "common/auth/keyrings.h"

#include <algorithm>

#include "common/auth/derive.h"
#include "common/base/log.h"
#include "common/wire/messages.h"

namespace lumeofs::auth {

Token new_cluster_key() {
    std::array<uint8_t, 16> id;
    fill_randomly(id);
    return {
        Role::metad, 0, 1, get_le<uint64_t>(&id[0]), get_le<uint64_t>(&id[8]), Secret::random()};
}

const Token& Keyring::oldest() const {
    return *std::ranges::min_element(tokens_, {}, &Token::generation);
}

const Token* Keyring::of(uint16_t generation) const {
    const auto found = std::ranges::find(tokens_, generation, &Token::generation);
    return found == tokens_.end() ? nullptr : &*found;
}

Status Keyring::hold(const Token& token) {
    Token alike = current();
    alike.generation = token.generation;
    alike.secret = token.secret;
    const Token* held = of(token.generation);
    if (token != (held ? *held : alike))
        return Status(Errc::inval, "that is not a newer generation of this key");
    Tokens more = tokens_;
    if (!held) more.push_back(token);
    return change(std::move(more));
}

Status Keyring::use(uint16_t generation) {
    if (generation <= current().generation) return ok_status();
    Tokens sorted = tokens_;
    std::stable_partition(sorted.begin(), sorted.end(), [generation](const Token& one) {
        return one.generation == generation;
    });
    return change(std::move(sorted));
}

Status Keyring::retire_below(uint16_t generation) {
    const uint16_t least = std::min(generation, current().generation);
    if (oldest().generation >= least) return ok_status();
    Tokens fewer = tokens_;
    std::erase_if(fewer, [least](const Token& one) { return one.generation < least; });
    return change(std::move(fewer));
}

Status Keyring::change(Tokens tokens) {
    if (tokens != tokens_) LFS_TRY(save(tokens));
    tokens_ = std::move(tokens);
    return ok_status();
}

Status Keyring::admit(const Hello& caller, const std::string& address) {
    return gatekeeper ? gatekeeper(caller, address) : ok_status();
}

// --- ClusterKeys

Token ClusterKeys::token_for(Role role,
                             NodeId node,
                             uint64_t credential,
                             uint16_t generation) const {
    Token token = generation == 0 ? current() : *of(generation);
    token.role = role;
    token.id = credential;
    token.secret = credential_secret(token.secret, role, node, credential);
    return token;
}

Secret ClusterKeys::secret_for(const ChunkdKey& chunkd) const {
    return token_for(Role::chunkd, chunkd.node, chunkd.credential, chunkd.generation).secret;
}

Pass ClusterKeys::ticket_for(const ChunkdKey& chunkd, Hello caller) const {
    caller.login.generation = chunkd.generation;
    return {caller.login, ticket_secret(secret_for(chunkd), caller), Role::chunkd, chunkd.node};
}

// Only a ticket's secret is bound to a session and a time, so no other hello may name them.
std::optional<Secret> ClusterKeys::secret_of(const Hello& caller) {
    const Login& login = caller.login;
    const Token* key = of(login.generation);
    const bool is_metad = caller.role == Role::metad;
    if (!key || login != Login{key->generation, is_metad ? 0 : login.credential})
        return std::nullopt;
    return is_metad ? metad_secret(key->secret, caller.node)
                    : credential_secret(key->secret, caller.role, caller.node, login.credential);
}

Result<Pass> ClusterKeys::pass_for(const std::string& address, const Hello& own) {
    if (const auto ticket = own_ticket ? own_ticket(address, own) : std::nullopt) return *ticket;
    Hello caller = own;
    caller.login = {current().generation};
    return Pass{caller.login, *secret_of(caller), Role::metad};
}

// --- TokenKeys

std::unique_ptr<wire::KeysHeldT> TokenKeys::held() const {
    auto held = std::make_unique<wire::KeysHeldT>();
    held->generation = current().generation;
    held->nodes_version = nodes_version_;
    held->tickets_until = tickets_until_;
    return held;
}

void TokenKeys::take(const wire::KeysGivenT& given) {
    for (const auto& ticket : given.tickets) {
        if (ticket->secret.size() != Secret::kBytes) continue;
        const Login login{ticket->generation, current().id, {}, ticket->until};
        keep_ticket(ticket->address,
                    {login, Secret(ticket->secret), Role::chunkd, NodeId{ticket->node}});
    }
    nodes_version_ = given.nodes_version;
    tickets_until_ = given.tickets_until;
    const Status kept = given.token.empty() ? retire_below(given.oldest) : take_token(given.token);
    if (std::exchange(trouble_, std::string(kept.text())) != kept.text() && !kept.is_ok())
        LFS_LOG(error, "cannot renew the key: {}", kept.text());
}

// Only a chunkd is called, and so needs its older generations.
Status TokenKeys::take_token(const std::string& line) {
    LFS_ASSIGN(const Token token, parse_token(line));
    LFS_TRY(hold(token));
    LFS_TRY(use(token.generation));
    return token.role == Role::chunkd ? ok_status() : retire_below(token.generation);
}

Token TokenKeys::own_admin() const {
    Token token = current();
    Hello caller;
    caller.role = token.role = Role::admin;
    token.id = 0;
    token.secret = ticket_secret(token.secret, caller);
    return token;
}

Hello TokenKeys::as_caller(const Hello& own) const {
    Hello caller = own;
    caller.role = current().role;
    caller.node = node_;
    if (own.cluster_id_high == 0 && own.cluster_id_low == 0) {
        caller.cluster_id_high = current().cluster_id_high;
        caller.cluster_id_low = current().cluster_id_low;
    }
    return caller;
}

Result<Pass> TokenKeys::pass_for(const std::string& address, const Hello&) {
    if (const auto ticket = tickets_.find(address); ticket != tickets_.end()) return ticket->second;
    return Pass{{current().generation, current().id}, current().secret, Role::metad};
}

std::optional<Secret> TokenKeys::secret_of(const Hello& caller) {
    const Token* own = of(caller.login.generation);
    if (!own || own->role != Role::chunkd) return std::nullopt;
    return ticket_secret(own->secret, caller);
}

}  // namespace lumeofs::auth
