// SPDX-License-Identifier: Apache-2.0
// Keys: the secrets of one program, as its connections ask for them (common/rpc/conversation.h).
// A program without Keys speaks in clear, and refuses those who log in.
// single-thread: the loop.
#pragma once

#include <optional>
#include <string>

#include "common/auth/secret.h"
#include "common/env/transport.h"

namespace lumeofs::auth {

// For one call.
struct Pass {
    Login login;
    Secret secret;
    // The listener must be this one; any node, if 0.
    Role role;
    NodeId node = {};
};

class Keys {
public:
    virtual ~Keys() = default;

    // A program with a token calls in the token's role, whatever it is about to ask.
    virtual Hello as_caller(const Hello& own) const = 0;
    virtual Result<Pass> pass_for(const std::string& address, const Hello& own) = 0;
    // The secret that a caller must have, if his hello is true. Nothing of it is proven yet.
    virtual std::optional<Secret> secret_of(const Hello& caller) = 0;
    // Asked when the proof holds, and again after TLS. The text of a refusal is sent in clear.
    virtual Status admit(const Hello& caller, const std::string& address) = 0;
    // A caller was refused for its key, or for having none. Its hello may be forged.
    virtual void note_refusal(const Hello&) {}
    // While a cluster changes over: callers may come in clear, and so do we where no key is taken.
    // Nothing is protected meanwhile, and a detour works only where all three have keys, or none.
    virtual bool is_optional() const = 0;
};

}  // namespace lumeofs::auth
