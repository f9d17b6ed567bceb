// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/encoding.h"

#include <absl/strings/ascii.h>
#include <absl/strings/escaping.h>
#include <absl/strings/str_split.h>
#include <absl/time/time.h>
#include <fmt/format.h>

#include <algorithm>

#include "common/base/absl_view.h"

namespace lumeofs::s3 {
namespace {

std::string format_utc(const char* layout, int64_t seconds) {
    return absl::FormatTime(layout, absl::FromUnixSeconds(seconds), absl::UTCTimeZone());
}

}  // namespace

std::string uri_encode(std::string_view bytes, UriPart part) {
    const std::string_view kept = part == UriPart::path ? "-._~/" : "-._~";
    std::string text;
    for (const char byte : bytes) {
        const auto code = static_cast<uint8_t>(byte);
        if (absl::ascii_isalnum(code) || kept.find(byte) != kept.npos) {
            text += byte;
        } else {
            text += fmt::format("%{:02X}", code);
        }
    }
    return text;
}

std::optional<std::string> uri_decode(std::string_view text, UriPart part) {
    std::string bytes;
    for (size_t at = 0; at < text.size(); ++at) {
        if (text[at] != '%') {
            bytes += text[at] == '+' && part == UriPart::query ? ' ' : text[at];
            continue;
        }
        const std::optional<std::string> byte = from_hex(text.substr(at + 1, 2));
        if (!byte || byte->empty()) return std::nullopt;
        bytes += *byte;
        at += 2;
    }
    return bytes;
}

std::string to_hex(std::string_view bytes) { return absl::BytesToHexString(to_absl(bytes)); }

std::optional<std::string> from_hex(std::string_view text) {
    if (text.size() % 2 != 0 || !std::ranges::all_of(text, absl::ascii_isxdigit))
        return std::nullopt;
    return absl::HexStringToBytes(to_absl(text));
}

std::string to_base64(std::string_view bytes) { return absl::Base64Escape(to_absl(bytes)); }

// Only the canonical form: Abseil also accepts white space and missing padding.
std::optional<std::string> from_base64(std::string_view text) {
    std::string bytes;
    if (!absl::Base64Unescape(to_absl(text), &bytes) || to_base64(bytes) != text)
        return std::nullopt;
    return bytes;
}

std::string iso_time(int64_t seconds) { return format_utc("%Y-%m-%dT%H:%M:%S.000Z", seconds); }

std::optional<int64_t> parse_amz_time(std::string_view text) {
    constexpr const char* kLayout = "%E4Y%m%dT%H%M%SZ";
    absl::Time time;
    if (!absl::ParseTime(kLayout, to_absl(text), &time, nullptr)) return std::nullopt;
    // Only the canonical form, and no infinite time.
    const int64_t seconds = absl::ToUnixSeconds(time);
    if (!text.ends_with('Z') || format_utc(kLayout, seconds) != text) return std::nullopt;
    return seconds;
}

std::string lower_case(std::string_view text) { return absl::AsciiStrToLower(to_absl(text)); }

std::string_view without_quotes(std::string_view text) {
    const bool is_quoted = text.size() >= 2 && text.starts_with('"') && text.ends_with('"');
    return is_quoted ? text.substr(1, text.size() - 2) : text;
}

std::vector<std::string_view> split(std::string_view text, char separator) {
    std::vector<std::string_view> items;
    for (const absl::string_view item : absl::StrSplit(to_absl(text), separator))
        items.push_back(from_absl(item));
    if (!items.empty() && items.back().empty()) items.pop_back();
    return items;
}

std::pair<std::string_view, std::string_view> cut(std::string_view text, char separator) {
    const size_t at = text.find(separator);
    return {text.substr(0, at), at == text.npos ? "" : text.substr(at + 1)};
}

bool is_listed(std::string_view patterns, std::string_view name) {
    return std::ranges::any_of(split(patterns, ' '), [name](std::string_view pattern) {
        return pattern.ends_with('*') ? name.starts_with(cut(pattern, '*').first) : name == pattern;
    });
}

}  // namespace lumeofs::s3
