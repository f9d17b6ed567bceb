// SPDX-License-Identifier: Apache-2.0
#include "common/base/text.h"

#include <fmt/format.h>

#include <algorithm>

namespace lumeofs {
namespace {

// `character` is one valid sequence. UTF-8 sorts like the code points.
bool is_control(std::string_view character) {
    if (character.size() == 3 && character[0] == '\xe2') {
        const std::string_view rest = character.substr(1);
        return rest == "\x80\x8e" || rest == "\x80\x8f" ||    // U+200E, U+200F
               (rest >= "\x80\xa8" && rest <= "\x80\xae") ||  // U+2028 to U+202E
               (rest >= "\x81\xa6" && rest <= "\x81\xa9");    // U+2066 to U+2069
    }
    if (character == "\xd8\x9c") return true;  // U+061C
    return character < " " || (character >= "\x7f" && character <= "\xc2\x9f");
}

bool starts_with_mapped_byte(std::string_view text) {
    return text[0] == '\xf4' && utf8_length(text) == 4 && text[1] == '\x8f' &&
           (text[2] == '\xba' || text[2] == '\xbb');
}

}  // namespace

std::string_view trim(std::string_view text) {
    constexpr std::string_view kSpace = " \t\r\n", kByteOrderMark = "\xef\xbb\xbf";
    if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
    text.remove_prefix(std::min(text.find_first_not_of(kSpace), text.size()));
    return text.substr(0, text.find_last_not_of(kSpace) + 1);
}

std::vector<std::string> content_lines(std::string_view text) {
    std::vector<std::string> lines;
    for (size_t at = 0, end = 0; at < text.size(); at = end + 1) {
        end = std::min(text.find_first_of("\r\n", at), text.size());
        const std::string_view line = text.substr(at, end - at);
        const std::string_view content = trim(line.substr(0, line.find('#')));
        if (!content.empty()) lines.emplace_back(content);
    }
    return lines;
}

// RFC 3629, section 4.
size_t utf8_length(std::string_view text) {
    if (text.empty()) return 0;
    const auto first = static_cast<uint8_t>(text[0]);
    if (first < 0x80) return 1;
    const size_t length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    if (first < 0xc2 || first > 0xf4 || text.size() < length) return 0;
    int low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    int high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    for (size_t i = 1; i < length; ++i, low = 0x80, high = 0xbf) {
        const auto next = static_cast<uint8_t>(text[i]);
        if (next < low || next > high) return 0;
    }
    return length;
}

std::string escape_controls(std::string_view text, InvalidUtf8 invalid) {
    std::string out;
    while (!text.empty()) {
        const size_t length = utf8_length(text);
        const std::string_view character = text.substr(0, std::max<size_t>(length, 1));
        if (length == 0 ? invalid == InvalidUtf8::escape : is_control(character)) {
            for (char c : character) out += fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
        } else {
            out += character;
        }
        text.remove_prefix(character.size());
    }
    return out;
}

std::string excerpt(std::string_view text, size_t size_max) {
    std::string out = escape_controls(text.substr(0, size_max + 1));
    if (out.size() <= size_max) return out;
    size_t end = size_max - 3;
    while (utf8_length(std::string_view(out).substr(end)) == 0) --end;
    return out.substr(0, end) + "...";
}

std::string shell_word(std::string_view text) {
    constexpr std::string_view kPlain =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:@_";
    if (!text.empty() && text.find_first_not_of(kPlain) == text.npos) return std::string(text);
    const bool needs_escapes = escape_controls(text) != text;
    std::string inner;
    for (char c : text) {
        if (c == '\'') {
            inner += needs_escapes ? "\\x27" : "'\\''";
        } else {
            inner.append(c == '\\' && needs_escapes ? 2 : 1, c);
        }
    }
    return (needs_escapes ? "$'" : "'") + escape_controls(inner) + "'";
}

std::string bytes_to_unicode(std::string_view bytes) {
    if (std::ranges::all_of(bytes, [](char c) { return (c & 0x80) == 0; }))
        return std::string(bytes);
    std::string out;
    while (!bytes.empty()) {
        const size_t length = starts_with_mapped_byte(bytes) ? 0 : utf8_length(bytes);
        if (length == 0) {
            out += (bytes[0] & 0x40) == 0 ? "\xf4\x8f\xba" : "\xf4\x8f\xbb";
            out += static_cast<char>(bytes[0] & ~0x40);
        }
        out += bytes.substr(0, length);
        bytes.remove_prefix(std::max<size_t>(length, 1));
    }
    return out;
}

std::string unicode_to_bytes(std::string_view text) {
    if (text.find('\xf4') == text.npos) return std::string(text);
    std::string out;
    while (!text.empty()) {
        const bool is_mapped = starts_with_mapped_byte(text);
        out += is_mapped ? static_cast<char>(text[3] | (text[2] & 1) << 6) : text[0];
        text.remove_prefix(is_mapped ? 4 : 1);
    }
    return out;
}

}  // namespace lumeofs
