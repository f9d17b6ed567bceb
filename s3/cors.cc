// SPDX-License-Identifier: Apache-2.0
#include "s3/cors.h"

#include "common/base/text.h"
#include "s3/calls/call.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {

std::optional<std::string> parse_origin_pattern(std::string_view text) {
    std::string origin = lower_case(trim(text));
    if (origin == "*") return origin;
    if (origin.ends_with('/')) origin.pop_back();
    if ((origin.starts_with("http:") && origin.ends_with(":80")) ||
        (origin.starts_with("https:") && origin.ends_with(":443")))
        origin.resize(origin.rfind(':'));
    const size_t scheme_end = origin.find("://");
    if (scheme_end == 0 || scheme_end == origin.npos) return std::nullopt;
    const size_t host = scheme_end + (origin.compare(scheme_end, 5, "://*.") == 0 ? 5 : 3);
    const std::string plain = origin.substr(0, scheme_end) + origin.substr(host);
    if (host == origin.size() ||
        plain.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_:[]") != plain.npos)
        return std::nullopt;
    return origin;
}

Cors::Cors(const std::vector<std::string>& patterns, const Request& request)
    : is_enabled_(!patterns.empty()) {
    const std::string origin = request.header("origin");
    for (const std::string& pattern : patterns) {
        const auto [start, end] = cut(pattern, '*');
        const bool has_wildcard = start.size() < pattern.size();
        if (has_wildcard ? origin.starts_with(start) && origin.ends_with(end) : origin == pattern) {
            allowed_origin_ = origin;
            is_named_ = is_named_ || pattern != "*";
        }
    }
}

Result<http::Reply> Cors::answer_preflight(const Request& request) const {
    if (!request.has_header("origin") || !request.has_header("access-control-request-method"))
        return error(Code::invalid_request,
                     "OPTIONS needs Origin and Access-Control-Request-Method");
    if (allowed_origin_.empty())
        return error(Code::access_denied,
                     "--cors-origin does not include " + excerpt(request.header("origin")));
    http::Reply reply = empty_reply(200);
    reply.headers["Access-Control-Allow-Methods"] = "GET, HEAD, PUT, POST, DELETE";
    reply.headers["Access-Control-Max-Age"] = "3600";
    if (const std::string* names = find_field(request.headers, "access-control-request-headers"))
        reply.headers["Access-Control-Allow-Headers"] = *names;
    return reply;
}

void Cors::add_headers(http::Reply* reply) const {
    if (is_enabled_) reply->headers["Vary"] = "Origin, Access-Control-Request-Headers";
    if (allowed_origin_.empty()) return;
    // With credentials, a browser does not take `*` for all headers. The server adds the date.
    std::string exposed = "Date";
    for (const auto& [name, value] : reply->headers) exposed.append(", ").append(name);
    reply->headers["Access-Control-Expose-Headers"] = exposed;
    reply->headers["Access-Control-Allow-Origin"] = allowed_origin_;
    // Not for every site, because a proxy in front of the gateway may admit users by a cookie.
    if (is_named_) reply->headers["Access-Control-Allow-Credentials"] = "true";
}

}  // namespace lumeofs::s3
