// SPDX-License-Identifier: Apache-2.0
// Token: a secret, and whose it is, as one line. This comment IS the format.
//
//     lfs1.ROLE.ID.GENERATION.CLUSTER.SECRET.CHECK
//
// ROLE is metad (the cluster key itself, with ID 0), or any other Role. ID and GENERATION are
// decimal, the latter from 1 on. The rest is base64url without padding: the cluster's id as in a
// hello (22 characters), the secret (43), and the first 6 characters of the SHA-256 of all before
// the last dot. The check finds a line that was cut or mistyped. A token has one spelling.
// No error shows a part of the line. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/auth/secret.h"
#include "common/env/transport.h"

namespace lumeofs::auth {

struct Token {
    Role role;
    uint64_t id;
    uint16_t generation;
    uint64_t cluster_id_high, cluster_id_low;
    Secret secret;

    bool operator==(const Token&) const = default;
};

std::string token_line(const Token& token);
// White space around it is passed over. The error is Errc::config.
Result<Token> parse_token(std::string_view line);

// `lumeofs token create` puts @HOST:PORT,… behind it.
inline std::string without_metads(const std::string& line) {
    return line.substr(0, line.find('@'));
}

}  // namespace lumeofs::auth
