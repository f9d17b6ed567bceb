// SPDX-License-Identifier: Apache-2.0
#include "common/config/addresses.h"

#include <absl/strings/str_split.h>
#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>

#include "common/base/absl_view.h"
#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs {
namespace {

Status bad_address(std::string_view text, std::string_view cause) {
    return Status(Errc::config, fmt::format("'{}' {}", excerpt(text), cause));
}

// It may have a zone: fe80::1%eth0.
bool is_ipv6(std::string_view text) {
    const size_t zone = text.find('%');
    in6_addr ignored;
    return text.find_first_of(":[]", zone) == text.npos &&
           inet_pton(AF_INET6, std::string(text.substr(0, zone)).c_str(), &ignored) == 1;
}

Result<std::string> parse_one(std::string_view text) {
    if (is_ipv6(host_of(text)) && parse_number(port_of(text)))
        return bad_address(text, "is ambiguous: write [ADDRESS] or [ADDRESS]:PORT");
    const bool is_only_host = text.find(':') == text.npos || text.ends_with(']') || is_ipv6(text) ||
                              text.find_first_of("/ ") != text.npos;
    LFS_ASSIGN(const std::string host,
               parse_host(is_only_host ? std::string(text) : host_of(text)));
    const uint64_t port = is_only_host ? kMetadPort : parse_number(port_of(text)).value_or(0);
    if (port < 1 || port > 65535) return bad_address(port_of(text), "is no port");
    return host + ":" + std::to_string(port);
}

}  // namespace

Result<std::string> parse_host(std::string_view text) {
    std::string host(trim(text));
    const auto has = [&host](const char* any) { return host.find_first_of(any) != host.npos; };
    if (host.empty()) return Status(Errc::config, "a host name is empty");
    if (host.find("://") != host.npos) return bad_address(host, "is a URL: omit the scheme");
    if (has("/")) return bad_address(host, "has a prefix length or a path: omit it");
    if (has(" \t;")) return bad_address(host, "is not one host: separate hosts with commas");
    if (has(",@#=?\"'\\<>") ||
        std::ranges::any_of(host, [](uint8_t c) { return c < ' ' || c > '~'; }))
        return bad_address(host, "has a character that no host name can have");
    if (is_ipv6(host)) return "[" + host + "]";
    if (host.starts_with('[') && host.ends_with(']')) {
        // The transport also accepts brackets around names and IPv4 addresses.
        const std::string inner = host.substr(1, host.size() - 2);
        if (is_ipv6(inner) || (!inner.empty() && inner.find_first_of(":[]") == inner.npos))
            return host;
    }
    if (has(":[]")) return bad_address(host, "has a port or is not a valid IPv6 address");
    in_addr ignored;
    if (host.find_first_not_of("0123456789.") == host.npos &&
        inet_aton(host.c_str(), &ignored) == 0)
        return bad_address(host, "is not a valid IPv4 address");
    return host;
}

Result<std::vector<std::string>> parse_metads(std::string_view text) {
    std::vector<std::string> metads;
    for (const absl::string_view item : absl::StrSplit(to_absl(text), ',')) {
        LFS_ASSIGN(std::string one, parse_one(trim(from_absl(item))));
        metads.push_back(std::move(one));
    }
    return metads;
}

Result<std::vector<std::string>> parse_metads_file(std::string_view text) {
    std::vector<std::string> metads;
    for (std::string& line : content_lines(text)) {
        if (line.ends_with(',')) line.pop_back();
        LFS_ASSIGN(const auto more, parse_metads(line));
        metads.insert(metads.end(), more.begin(), more.end());
    }
    return metads;
}

Result<Source> parse_source(std::string_view text) {
    const auto wrong = [text](std::string_view why) {
        return Status(Errc::inval,
                      fmt::format("source '{}': {}; {} is expected", text, why, Source::kExpected));
    };
    const size_t colon = std::min(text.find(":/"), text.find(":@"));
    std::string_view list = text.substr(0, colon);
    if (list.ends_with(':') && !list.ends_with("::")) list.remove_suffix(1);  // "HOST:", as for NFS
    auto metads = parse_metads(list);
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
