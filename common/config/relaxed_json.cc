// SPDX-License-Identifier: Apache-2.0
#include "common/config/relaxed_json.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/text.h"

namespace lumeofs {
namespace {

// Of the comment at the start of `text`; 0 if there is none.
Result<size_t> comment_length(std::string_view text) {
    if (text.starts_with('#') || text.starts_with("//"))
        return std::min(text.find_first_of("\r\n"), text.size());
    if (!text.starts_with("/*")) return size_t{0};
    const size_t end = text.find("*/", 2);
    if (end == text.npos) return Status(Errc::config, "has a /* comment that is never closed");
    return end + 2;
}

size_t closing_quote(std::string_view text, size_t opening) {
    size_t at = opening + 1;
    while (at < text.size() && text[at] != '"') at += text[at] == '\\' ? 2U : 1U;
    return at;
}

}  // namespace

Result<std::string> to_strict_json(std::string_view text) {
    if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") || text.find('\0') < 2)
        return Status(Errc::config, "is UTF-16 or binary; save it as UTF-8");
    std::string out(text);
    size_t depth = 0, containers = 0, comma = out.npos;
    char previous = '[';
    for (size_t at = 0; at < text.size(); ++at) {
        const char c = text[at];
        if (c == ' ' || c == '\t' || c == '\r' || c == '\n') continue;
        LFS_ASSIGN(const size_t comment, comment_length(text.substr(at)));
        if (comment != 0) {
            for (size_t i = at; i < at + comment; ++i) out[i] = text[i] == '\n' ? '\n' : ' ';
            at += comment - 1;
            continue;
        }
        if (c == '"') {
            at = closing_quote(text, at);
        } else if (c == '{' || c == '[') {
            if (++depth > kConfigDepthMax)
                return Status(Errc::config,
                              fmt::format("is nested more than {} levels deep", kConfigDepthMax));
            if (++containers > kConfigContainersMax)
                return Status(
                    Errc::config,
                    fmt::format("has more than {} objects and lists", kConfigContainersMax));
        } else if ((c == '}' || c == ']') && depth > 0) {
            --depth;
            if (comma != out.npos) out[comma] = ' ';
        }
        comma = c == ',' && previous != '[' && previous != '{' ? at : out.npos;
        previous = c;
    }
    if (trim(out).empty()) return Status(Errc::config, "is empty; it must be one JSON object");
    return out;
}

}  // namespace lumeofs
