// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/encoding.h"

#include <openssl/evp.h>

#include <array>
#include <cctype>
#include <charconv>
#include <ctime>

#include "common/base/bytes.h"

namespace lumeofs::s3 {
namespace {

void append_hex(char byte, const char* digits, std::string* text) {
    *text += digits[static_cast<uint8_t>(byte) / 16];
    *text += digits[static_cast<uint8_t>(byte) % 16];
}

std::optional<char> leading_hex_byte(std::string_view text) {
    const auto value = parse_unsigned(text.substr(0, 2), 16);
    if (text.size() < 2 || !value) return std::nullopt;
    return static_cast<char>(*value);
}

template <const char* Layout>
std::string format_time(time_t seconds) {
    tm parts = {};
    std::array<char, 64> text{};
    gmtime_r(&seconds, &parts);
    return {text.data(), std::strftime(text.data(), text.size(), Layout, &parts)};
}

constexpr char kIsoLayout[] = "%Y-%m-%dT%H:%M:%S.000Z";
constexpr char kAmzLayout[] = "%Y%m%dT%H%M%SZ";

}  // namespace

std::string uri_encode(std::string_view bytes, UriPart part) {
    const std::string_view kept = part == UriPart::path ? "-._~/" : "-._~";
    std::string text;
    for (const char byte : bytes) {
        if (std::isalnum(static_cast<uint8_t>(byte)) != 0 || kept.find(byte) != kept.npos) {
            text += byte;
        } else {
            text += '%';
            append_hex(byte, "0123456789ABCDEF", &text);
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
        const std::optional<char> byte = leading_hex_byte(text.substr(at + 1));
        if (!byte) return std::nullopt;
        bytes += *byte;
        at += 2;
    }
    return bytes;
}

std::string to_hex(std::string_view bytes) {
    std::string text;
    for (const char byte : bytes) append_hex(byte, "0123456789abcdef", &text);
    return text;
}

std::optional<std::string> from_hex(std::string_view text) {
    std::string bytes;
    for (; !text.empty(); text.remove_prefix(2)) {
        const std::optional<char> byte = leading_hex_byte(text);
        if (!byte) return std::nullopt;
        bytes += *byte;
    }
    return bytes;
}

std::string to_base64(std::string_view bytes) {
    Bytes text(bytes.size() / 3 * 4 + 5);
    const int size =
        EVP_EncodeBlock(text.data(), as_view(bytes).data(), static_cast<int>(bytes.size()));
    return {text.begin(), text.begin() + size};
}

std::optional<std::string> from_base64(std::string_view text) {
    const std::string terminated(text);  // OpenSSL looks one byte ahead
    Bytes buffer(text.size() + 3);
    const int padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
    const int size =
        EVP_DecodeBlock(buffer.data(), as_view(terminated).data(), static_cast<int>(text.size()));
    if (size < padding) return std::nullopt;
    std::string bytes(buffer.begin(), buffer.begin() + (size - padding));
    if (to_base64(bytes) != text) return std::nullopt;
    return bytes;
}

std::optional<uint64_t> parse_unsigned(std::string_view digits, int base) {
    uint64_t value = 0;
    const char* end = digits.data() + digits.size();
    const std::from_chars_result result = std::from_chars(digits.data(), end, value, base);
    if (result.ec != std::errc() || result.ptr != end) return std::nullopt;
    return value;
}

std::string iso_time(int64_t seconds) { return format_time<kIsoLayout>(seconds); }

std::optional<int64_t> parse_amz_time(std::string_view text) {
    tm parts = {};
    if (strptime(std::string(text).c_str(), kAmzLayout, &parts) == nullptr) return std::nullopt;
    const int64_t seconds = timegm(&parts);
    if (format_time<kAmzLayout>(seconds) != text) return std::nullopt;
    return seconds;
}

std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& letter : lower)
        letter = static_cast<char>(std::tolower(static_cast<uint8_t>(letter)));
    return lower;
}

std::string_view without_quotes(std::string_view text) {
    const bool is_quoted = text.size() >= 2 && text.starts_with('"') && text.ends_with('"');
    return is_quoted ? text.substr(1, text.size() - 2) : text;
}

std::vector<std::string_view> split(std::string_view text, char separator) {
    std::vector<std::string_view> items;
    while (!text.empty()) {
        const auto [item, rest] = cut(text, separator);
        items.push_back(item);
        text = rest;
    }
    return items;
}

std::pair<std::string_view, std::string_view> cut(std::string_view text, char separator) {
    const size_t at = text.find(separator);
    return {text.substr(0, at), at == text.npos ? "" : text.substr(at + 1)};
}

}  // namespace lumeofs::s3
