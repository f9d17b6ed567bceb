// SPDX-License-Identifier: Apache-2.0
#include "common/auth/token.h"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>
#include <vector>

#include "common/base/words.h"
#include "common/wire/frame.h"

namespace lumeofs::auth {
namespace {

constexpr size_t kTokenParts = 7;
constexpr size_t kCheckCharacters = 6;

std::string to_base64url(View bytes) {
    Bytes out((bytes.size() + 2) / 3 * 4 + 1);
    EVP_EncodeBlock(out.data(), bytes.data(), static_cast<int>(bytes.size()));
    std::ranges::replace(out, '+', '-');
    std::ranges::replace(out, '/', '_');
    return std::string(as_text(out).substr(0, (bytes.size() * 4 + 2) / 3));
}

// Any `count` bytes, if the text is not of so many: the caller spells them again, and compares.
Bytes from_base64url(std::string_view text, size_t count) {
    Bytes in(text.begin(), text.end());
    std::ranges::replace(in, '-', '+');
    std::ranges::replace(in, '_', '/');
    in.resize((count + 2) / 3 * 4, 'A');
    Bytes out(in.size());
    EVP_DecodeBlock(out.data(), in.data(), static_cast<int>(in.size()));
    out.resize(count);
    return out;
}

std::string check_of(std::string_view text) {
    uint8_t sum[SHA256_DIGEST_LENGTH];
    SHA256(as_view(text).data(), text.size(), sum);
    return to_base64url(sum).substr(0, kCheckCharacters);
}

std::vector<std::string_view> parts_of(std::string_view line) {
    std::vector<std::string_view> parts;
    for (size_t from = 0, to = 0; to < line.size() && parts.size() <= kTokenParts; from = to + 1) {
        to = std::min(line.find('.', from), line.size());
        parts.push_back(line.substr(from, to - from));
    }
    return parts;
}

std::optional<Token> token_of(const std::vector<std::string_view>& parts) {
    const auto id = parse_number(parts[2]), generation = parse_number(parts[3]);
    const auto role = std::ranges::find(kRoles, parts[1], role_name);
    if (role == std::end(kRoles) || !id || generation.value_or(0) == 0) return std::nullopt;
    const Bytes cluster = from_base64url(parts[4], 16);
    return Token{*role,
                 *id,
                 static_cast<uint16_t>(*generation),
                 get_le<uint64_t>(&cluster[0]),
                 get_le<uint64_t>(&cluster[8]),
                 Secret(from_base64url(parts[5], Secret::kBytes))};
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
    constexpr std::string_view kSpace = " \t\r\n";
    line.remove_prefix(std::min(line.find_first_not_of(kSpace), line.size()));
    line = line.substr(0, line.find_last_not_of(kSpace) + 1);
    const std::vector<std::string_view> parts = parts_of(line);
    if (parts.empty() || parts[0] != "lfs1")
        return Status(Errc::config, "invalid key: a key is one line that begins with lfs1.");
    if (parts.size() != kTokenParts || parts.back() != check_of(line.substr(0, line.rfind('.'))))
        return Status(Errc::config, "the key is truncated or mistyped: copy the whole line again");
    const std::optional<Token> token = token_of(parts);
    if (!token || token_line(*token) != line)
        return Status(Errc::config, "this release does not support this type of key");
    return *token;
}

}  // namespace lumeofs::auth
