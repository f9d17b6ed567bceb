// SPDX-License-Identifier: Apache-2.0
#include "common/base/text.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>
#include <absl/strings/strip.h>
#include <fmt/format.h>
#include <utf8proc.h>

#include <algorithm>

#include "common/base/absl_view.h"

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
    return from_absl(absl::StripAsciiWhitespace(absl::StripPrefix(to_absl(text), "\xef\xbb\xbf")));
}

std::vector<std::string> content_lines(std::string_view text) {
    std::vector<std::string> lines;
    for (const absl::string_view line : absl::StrSplit(to_absl(text), absl::ByAnyChar("\r\n"))) {
        const std::string_view content = trim(from_absl(line.substr(0, line.find('#'))));
        if (!content.empty()) lines.emplace_back(content);
    }
    return lines;
}

std::string_view take_until(std::string_view& text, char separator) {
    const std::string_view field = text.substr(0, text.find(separator));
    text.remove_prefix(std::min(text.size(), field.size() + 1));
    return field;
}

size_t utf8_length(std::string_view text) {
    utf8proc_int32_t character = 0;
    const auto* bytes = reinterpret_cast<const utf8proc_uint8_t*>(text.data());
    const utf8proc_ssize_t length = utf8proc_iterate(bytes, std::ssize(text), &character);
    return length < 0 ? 0 : static_cast<size_t>(length);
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
