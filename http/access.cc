// SPDX-License-Identifier: Apache-2.0
#include "http/access.h"

#include <arpa/inet.h>
#include <strings.h>

#include <algorithm>
#include <charconv>

#include "common/base/text.h"
#include "common/base/words.h"
#include "http/open_routes.h"

namespace lumeofs::http {
namespace {

constexpr std::string_view kApi = "/api/v1/";
constexpr std::pair<std::string_view, std::string_view> kShortPaths[] = {
    {"/", "/openapi.json"},
    {"/metrics", "/metrics"},
    {"/stats", "/stats"},
    {"/cluster/stats", "/cluster/status"},
    {"/datanodes", "/nodes"},
    {"/raft/stats", "/raft/status"},
    {"/kv/optimize", "/optimize"},
    {"/synceronly", "/synceronly"},
    {"/debug/pprof/profile", "/debug/pprof/profile"},
    {"/debug/pprof/heap", "/debug/pprof/heap"},
};

// Forms encode a space as +. Other values keep theirs: ec:4+2, 12:00+01:00.
bool is_file_name(std::string_view key) {
    return key == "path" || key == "to" || key == "name" || key == "export";
}

Result<std::string> unescaped(std::string_view text, bool plus_is_space = false) {
    std::string out;
    for (size_t i = 0; i < text.size(); ++i) {
        auto byte = static_cast<uint8_t>(plus_is_space && text[i] == '+' ? ' ' : text[i]);
        if (byte == '%') {
            const std::string_view hex = text.substr(i + 1, 2);
            if (hex.size() < 2 ||
                std::from_chars(hex.begin(), hex.end(), byte, 16).ptr != hex.end()) {
                return Status(Errc::inval,
                              "a % in the URL must be followed by two hexadecimal digits");
            }
            i += 2;
        }
        if (byte == 0) return Status(Errc::inval, "the URL must not contain %00");
        out += static_cast<char>(byte);
    }
    return out;
}

bool is_own_host(const std::string& header, const std::vector<std::string>& own_names) {
    const bool six = header.starts_with('[');
    const std::string host = six ? header.substr(1, header.find(']') - 1) : host_of(header);
    const auto is = [&](const std::string& name) {
        return strcasecmp(name.c_str(), host.c_str()) == 0;
    };
    in6_addr address;
    return header.empty() || inet_pton(six ? AF_INET6 : AF_INET, host.c_str(), &address) == 1 ||
           is("localhost") || std::any_of(own_names.begin(), own_names.end(), is);
}

std::optional<ApiAnswer> refusal_by_key(const ApiRequest& request,
                                        bool guarded,
                                        const Visitor& visitor) {
    if (!visitor.local && !visitor.is_sealed) {
        return api_error(403,
                         "forbidden",
                         "other hosts need a token and TLS: run `lumeofs certificate` on this "
                         "server. Revoke any token that was sent unencrypted");
    }
    if (visitor.role) {
        if (right_of(*visitor.role) >= (guarded ? Right::admin : Right::view)) return std::nullopt;
        return api_error(403, "forbidden", "the token's role does not permit this request");
    }
    if (visitor.local && (visitor.is_trusted || is_open_to_local_users(request)))
        return std::nullopt;
    return token_required();
}

}  // namespace

std::string take_authority(std::string* uri) {
    for (const std::string_view scheme : {"http://", "https://"}) {
        if (strncasecmp(uri->c_str(), scheme.data(), scheme.size()) != 0) continue;
        const size_t end = std::min(uri->size(), uri->find_first_of("/?", scheme.size()));
        std::string authority = uri->substr(scheme.size(), end - scheme.size());
        uri->erase(0, end);
        if (!uri->starts_with('/')) uri->insert(0, 1, '/');
        return authority;
    }
    return "";
}

Result<ApiRequest> parse_request(std::string_view method, std::string_view uri) {
    if (uri.size() > kMaxArgumentBytes) return Status(Errc::toobig, "the URL is too long");
    LFS_ASSIGN(const std::string path, unescaped(take_until(uri, '?')));
    for (std::string_view rest = path; !rest.empty();) {
        const std::string_view name = take_until(rest, '/');
        if (name == "." || name == "..")
            return Status(Errc::inval, "a path must not contain . or ..");
    }
    ApiRequest request{std::string(method == "HEAD" ? "GET" : method), ""};
    if (path.starts_with(kApi)) request.path = path.substr(kApi.size() - 1);
    for (const auto& [from, to] : kShortPaths) {
        if (path == from) request.path = to;
    }
    if (request.path.empty() || request.is_about_login())
        return Status(Errc::noent, "nothing is served here: see /api/v1/openapi.json");
    if (path == "/datanodes") request.arguments = {{"state", "online"}, {"role", "chunkd"}};
    while (!uri.empty()) {
        std::string_view pair = take_until(uri, '&');
        const bool bare = pair.find('=') == std::string_view::npos;
        LFS_ASSIGN(const std::string key, unescaped(take_until(pair, '=')));
        LFS_ASSIGN(const std::string value, unescaped(pair, is_file_name(key)));
        if (!key.empty()) request.arguments.set(key, bare ? "true" : value);
    }
    return request;
}

bool is_about_files(const ApiRequest& request) { return request.path.starts_with("/files/"); }

std::optional<ApiAnswer> refusal(const ApiRequest& request,
                                 const Visitor& visitor,
                                 const std::vector<std::string>& own_names) {
    // Over TLS the certificate has said that the name is ours.
    if (!visitor.is_sealed && !is_own_host(visitor.host, own_names)) {
        return api_error(
            421,
            "wrong_host",
            "the Host header must be an IP address, localhost or the name of this host");
    }
    const bool guarded = request.needs_more_than_view() || is_about_files(request);
    const std::string scheme = visitor.is_sealed ? "https://" : "http://";
    const bool other_origin = !visitor.origin.empty() && visitor.origin != scheme + visitor.host;
    if (other_origin || (guarded && visitor.fetch_site.ends_with("-site"))) {
        return api_error(403, "forbidden", "cross-origin requests are not allowed");
    }
    if (visitor.needs_key) return refusal_by_key(request, guarded, visitor);
    if (guarded && !visitor.local) {
        return api_error(403,
                         "forbidden",
                         "other hosts may only send queries. For admin commands, files and "
                         "profiles, connect from this host or use the lumeofs command");
    }
    return std::nullopt;
}

std::optional<ByteRange> parse_range(std::string_view header, uint64_t size) {
    const std::string unit(take_until(header, '='));
    if (strcasecmp(unit.c_str(), "bytes") != 0 || header.find('-') == std::string_view::npos)
        return std::nullopt;
    const std::string_view from = take_until(header, '-');
    const auto first = parse_number(from), last = parse_number(header);
    if (from.empty() && last) return ByteRange{size - std::min(size, *last), std::min(size, *last)};
    if (!first || (!header.empty() && (!last || *last < *first))) return std::nullopt;
    if (*first >= size) return ByteRange{};
    return ByteRange{*first, std::min(last.value_or(size), size - 1) - *first + 1};
}

}  // namespace lumeofs::http
