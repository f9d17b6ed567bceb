// SPDX-License-Identifier: Apache-2.0
#include "common/auth/token.h"

#include <absl/strings/escaping.h>
#include <absl/strings/str_split.h>
#include <fmt/format.h>
#include <openssl/sha.h>

#include <algorithm>
#include <vector>

#include "common/base/absl_view.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/wire/frame.h"

namespace lumeofs::auth {
namespace {

constexpr size_t kTokenParts = 7;
constexpr size_t kCheckCharacters = 6;

std::string to_base64url(View bytes) { return absl::WebSafeBase64Escape(to_absl(as_text(bytes))); }

// Null unless the text is of `count` bytes.
std::optional<Bytes> from_base64url(const std::string& text, size_t count) {
    std::string bytes;
    if (!absl::WebSafeBase64Unescape(text, &bytes) || bytes.size() != count) return std::nullopt;
    return Bytes(bytes.begin(), bytes.end());
}

std::string check_of(std::string_view text) {
    uint8_t sum[SHA256_DIGEST_LENGTH];
    SHA256(as_view(text).data(), text.size(), sum);
    return to_base64url(sum).substr(0, kCheckCharacters);
}

std::optional<Token> token_of(const std::vector<std::string>& parts) {
    const auto id = parse_number(parts[2]), generation = parse_number(parts[3]);
    const auto role = std::ranges::find(kRoles, std::string_view(parts[1]), role_name);
    if (role == std::end(kRoles) || !id || generation.value_or(0) == 0) return std::nullopt;
    const auto cluster = from_base64url(parts[4], 16);
    const auto secret = from_base64url(parts[5], Secret::kBytes);
    if (!cluster || !secret) return std::nullopt;
    return Token{*role,
                 *id,
                 static_cast<uint16_t>(*generation),
                 get_le<uint64_t>(&(*cluster)[0]),
                 get_le<uint64_t>(&(*cluster)[8]),
                 Secret(*secret)};
}

}  // namespace

std::string token_line(const Token& token) {
    const std::string line =
        fmt::format("lfs1.{}.{}.{}.{}.{}",
                    role_name(token.role),
                    token.id,
                    token.generation,
                    to_base64url(packed(token.cluster_id_high, token.cluster_id_low)),
                    to_base64url(token.secret.bytes()));
    return line + "." + check_of(line);
}

Result<Token> parse_token(std::string_view line) {
    line = trim(line);
    const std::vector<std::string> parts = absl::StrSplit(to_absl(line), '.');
    if (parts[0] != "lfs1")
        return Status(Errc::config, "invalid key: a key is one line that begins with lfs1.");
    if (parts.size() != kTokenParts || parts.back() != check_of(line.substr(0, line.rfind('.'))))
        return Status(Errc::config, "the key is truncated or mistyped: copy the whole line again");
    const std::optional<Token> token = token_of(parts);
    if (!token || token_line(*token) != line)
        return Status(Errc::config, "this release does not support this type of key");
    return *token;
}

}  // namespace lumeofs::auth
