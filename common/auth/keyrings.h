// SPDX-License-Identifier: Apache-2.0
// The two kinds of Keys: a metad has the cluster key, and everybody else one token.
//
// A metad can make every secret (derive.h), so it needs no table to recognise a caller. A chunkd is
// called with tickets, which a metad makes of that chunkd's own secret. So it needs none either.
//
//   I25  Nobody is locked out by a rotation: a generation is used only when whoever must know it
//        has it on disk. A keyring saves before it changes.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "common/auth/keys.h"
#include "common/auth/token.h"

namespace lumeofs::wire {
struct KeysGivenT;
struct KeysHeldT;
}  // namespace lumeofs::wire

namespace lumeofs::auth {

inline constexpr Nanos kTicketLife = 12 * kHour;
inline uint32_t ticket_time(Nanos cluster_time) {
    return static_cast<uint32_t>(cluster_time / kSecond);
}

// The credential of which `lumeofs init` writes the key, before there is a table.
inline constexpr uint64_t kFirstAdmin = 1;
Token new_cluster_key();  // with a new id

// One key in its generations: the one in use comes first. Never empty.
using Tokens = std::vector<Token>;

// All that both kinds do alike.
class Keyring : public Keys {
public:
    explicit Keyring(Tokens tokens) : tokens_(std::move(tokens)) {}

    // Until it is set everybody with a true secret is let in.
    std::function<Status(const Hello& caller, const std::string& address)> gatekeeper;
    std::function<void(const Hello& caller)> on_refusal = [](const Hello&) {};
    std::function<Status(const Tokens&)> save = [](const Tokens&) { return ok_status(); };
    bool optional = false;

    const Tokens& tokens() const { return tokens_; }
    const Token& current() const { return tokens_.front(); }
    const Token& oldest() const;
    const Token* of(uint16_t generation) const;  // null: it has not got that one

    // Each does nothing if it is so already.
    Status hold(const Token& token);
    Status use(uint16_t generation);  // if it is held, and newer
    Status retire_below(uint16_t generation);

    Status admit(const Hello& caller, const std::string& address) final;
    void note_refusal(const Hello& caller) final { on_refusal(caller); }
    bool is_optional() const final { return optional; }

private:
    Status change(Tokens tokens);

    Tokens tokens_;
};

// The credential of a chunkd, in the generation that it has.
struct ChunkdKey {
    NodeId node;
    uint64_t credential = 0;
    uint16_t generation = 0;
    bool operator==(const ChunkdKey&) const = default;
};

class ClusterKeys final : public Keyring {
public:
    using Keyring::Keyring;

    // The ticket for a call of its own, if a chunkd listens there.
    std::function<std::optional<Pass>(const std::string& address, const Hello& own)> own_ticket;
    // The chunkds whose logins are being refused. The gatekeeper's owner maintains the list.
    struct Refusal {
        std::string reason;
        Nanos at = 0;
    };
    std::map<NodeId, Refusal> refused_chunkds;

    // Of the current generation, unless another that is held is named. `node` is 0 unless it is for
    // a chunkd. Credential 0 is the metads' own, as administrators.
    Token token_for(Role role, NodeId node, uint64_t credential, uint16_t generation = 0) const;
    // Both require that its generation is held. `caller` is the hello that the ticket is good for,
    // with all of its login but the generation.
    Secret secret_for(const ChunkdKey& chunkd) const;
    Pass ticket_for(const ChunkdKey& chunkd, Hello caller) const;

    Hello as_caller(const Hello& own) const override { return own; }
    Result<Pass> pass_for(const std::string& address, const Hello& own) override;
    std::optional<Secret> secret_of(const Hello& caller) override;
};

class TokenKeys final : public Keyring {
public:
    explicit TokenKeys(Tokens tokens, NodeId chunkd = {})
        : Keyring(std::move(tokens)), node_(chunkd) {}

    // For calls of the chunkd there; it takes the place of an earlier one.
    void keep_ticket(const std::string& address, const Pass& ticket) {
        tickets_.insert_or_assign(address, ticket);
    }
    // With each renewal.
    std::unique_ptr<wire::KeysHeldT> held() const;
    void take(const wire::KeysGivenT& given);
    // Of a chunkd: the ticket of its own lumeofs-http, as a token. It never ends.
    Token own_admin() const;

    Hello as_caller(const Hello& own) const override;
    Result<Pass> pass_for(const std::string& address, const Hello& own) override;
    std::optional<Secret> secret_of(const Hello& caller) override;

private:
    Status take_token(const std::string& line);

    const NodeId node_;
    std::map<std::string, Pass> tickets_;
    uint64_t nodes_version_ = 0;
    uint32_t tickets_until_ = 0;
    std::string trouble_;  // as it was logged
};

}  // namespace lumeofs::auth
