// SPDX-License-Identifier: Apache-2.0
#include "common/config/addresses.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "common/base/words.h"

namespace lumeofs {
namespace {

std::string_view trimmed(std::string_view text) {
    const size_t first = std::min(text.find_first_not_of(' '), text.size());
    return text.substr(first, text.find_last_not_of(' ') + 1 - first);
}

Result<std::string> parse_one(std::string_view text) {
    const std::string host = host_of(text), number = port_of(text);
    uint32_t port = kMetadPort;
    if (host != text) {
        const char* end = number.data() + number.size();
        const auto parsed = std::from_chars(number.data(), end, port);
        if (parsed.ec != std::errc() || parsed.ptr != end || port < 1 || port > 65535) {
            return Status(Errc::config, "'" + number + "' is no port");
        }
    }
    if (host.empty()) return Status(Errc::config, "a host name is empty");
    return host + ":" + std::to_string(port);
}

}  // namespace

Result<std::vector<std::string>> parse_metads(std::string_view text) {
    std::vector<std::string> metads;
    for (size_t at = 0; at <= text.size();) {
        const size_t end = std::min(text.find(',', at), text.size());
        LFS_ASSIGN(std::string one, parse_one(trimmed(text.substr(at, end - at))));
        metads.push_back(std::move(one));
        at = end + 1;
    }
    return metads;
}

Result<Source> parse_source(std::string_view text) {
    const auto wrong = [text](std::string_view why) {
        return Status(Errc::inval,
                      fmt::format("source '{}': {}; {} is expected", text, why, Source::kExpected));
    };
    const size_t colon = std::min(text.find(":/"), text.find(":@"));
    auto metads = parse_metads(text.substr(0, colon));
    if (!metads) return wrong(metads.status().text());
    Source source{std::move(*metads), "", ""};
    if (colon == text.npos) return source;
    const size_t slash = std::min(text.find('/', colon), text.size());
    source.path = text.substr(slash);
    if (text[colon + 1] != '@') return source;
    source.volume = text.substr(colon + 2, slash - colon - 2);
    if (source.volume.empty()) return wrong("the volume name after @ is missing");
    return source;
}

}  // namespace lumeofs
