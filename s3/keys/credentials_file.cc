// SPDX-License-Identifier: Apache-2.0
#include "s3/keys/credentials_file.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/text.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {
namespace {

// Nothing if it is empty or ambiguous.
std::optional<std::string_view> value_in(std::string_view text) {
    const std::string_view word = trim(text);
    const bool is_quoted = word.starts_with('"') || word.starts_with('\'');
    const size_t end = is_quoted ? word.find(word[0], 1) : word.find_first_of(" \t");
    if (is_quoted ? end == word.npos : word.starts_with('#') && !text.starts_with('#'))
        return std::nullopt;
    const std::string_view value = is_quoted ? word.substr(1, end - 1) : word.substr(0, end);
    const std::string_view rest = word.substr(value.size() + (is_quoted ? 2 : 0));
    const bool is_comment = trim(rest).starts_with('#') && !rest.starts_with('#');
    const char* special = !is_quoted ? "\\$`'\";" : word[0] == '"' ? "\\$`" : "";
    if (value.empty() || (!rest.empty() && !is_comment) ||
        value.find_first_of(special) != value.npos || escape_controls(value) != value)
        return std::nullopt;
    return value;
}

}  // namespace

Result<FixedCredentials> parse_credentials(std::string_view text) {
    FixedCredentials found;
    size_t number = 0;
    for (const std::string_view line : split(text, '\n')) {
        ++number;
        const auto [left, right] = cut(line, '=');
        std::string name = lower_case(trim(left));
        if (name.starts_with("export ") || name.starts_with("export\t"))
            name = std::string(trim(std::string_view(name).substr(6)));
        if (name != "aws_access_key_id" && name != "aws_secret_access_key") continue;
        std::string& field = name == "aws_access_key_id" ? found.id : found.secret;
        const std::optional<std::string_view> value = value_in(right);
        if (!value) {
            return Status(
                Errc::config,
                fmt::format("line {}: the value is empty or ambiguous: write it in single quotes",
                            number));
        }
        // Such as a no-break space, copied from a web page.
        if (&field == &found.id &&
            std::ranges::any_of(*value, [](char one) { return static_cast<uint8_t>(one) > '~'; }))
            return Status(Errc::config, fmt::format("line {}: the ID must be ASCII", number));
        if (!field.empty() && field != *value)
            return Status(Errc::config, fmt::format("line {} contradicts an earlier one", number));
        field = *value;
    }
    if (!found.id.empty() && !found.secret.empty()) return found;
    return Status(Errc::config,
                  "it needs the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=...");
}

}  // namespace lumeofs::s3
