// SPDX-License-Identifier: Apache-2.0
#include "http/front.h"

#include <strings.h>

#include "common/auth/token.h"
#include "common/wire/frame.h"
#include "http/access.h"
#include "http/conditions.h"
#include "http/dashboard.h"
#include "http/local_user.h"

namespace lumeofs::http {
namespace {

Visitor visitor_of(const Visit& visit, const Header& header) {
    const std::string from = visit.peer_address();
    const bool local = from.starts_with("127.") || (!from.empty() && from == visit.own_address());
    return {from, local, header("Host"), header("Origin"), header("Sec-Fetch-Site"), visit.has_tls};
}

// `name` is for the audit.
std::optional<ApiAnswer> identify(Forward& forward,
                                  int socket,
                                  const std::string& authorization,
                                  Visitor* visitor,
                                  std::string* name) {
    constexpr std::string_view kBearer = "Bearer ";
    visitor->needs_key = true;
    if (strncasecmp(authorization.c_str(), kBearer.data(), kBearer.size()) != 0) {
        const std::optional<uid_t> user = visitor->local ? user_of_peer(socket) : std::nullopt;
        visitor->is_trusted = user && is_trusted(*user);
        if (user) *name = "uid " + std::to_string(*user) + " at " + *name;
    } else if (visitor->local || visitor->is_sealed) {
        const ApiAnswer known = forward.check(
            auth::without_metads(authorization.substr(kBearer.size())), visitor->address);
        const auto role = std::ranges::find(kRoles, known.json["role"].text(), role_name);
        if (role == std::end(kRoles)) return known;
        visitor->role = *role;
        *name = known.json["name"].text() + " at " + *name;
    }
    return std::nullopt;
}

// Several lines of one field form a list. An empty If-Match is a list that matches nothing.
std::string field_of(const Visit& visit, const char* name) {
    std::optional<std::string> list;
    for (const auto& [key, value] : visit.fields) {
        if (strcasecmp(key.c_str(), name) == 0) list = (list ? *list + ", " : "") + value;
    }
    if (list == "" && std::string_view(name) == "If-Match") return ",";
    return list.value_or("");
}

}  // namespace

std::optional<Reply> Front::operator()(Visit& visit) const {
    const std::string authority = take_authority(&visit.uri);
    const Header header = [&visit, host = authority](const char* name) -> std::string {
        if (!host.empty() && std::string_view(name) == "Host") return {host};
        if (visit.method != "GET" && std::string_view(name) == "Range") return "";
        return field_of(visit, name);
    };
    if (files != nullptr) {  // of a metad
        if (auto file = dashboard_file(visit.method, visit.uri)) return file;
    }
    auto request = parse_request(visit.method, visit.uri);
    if (!request) return api_error(request.status());
    Visitor visitor = visitor_of(visit, header);
    request->caller = visitor.address + " by HTTP";
    if (forward.key) {
        const auto unknown =
            identify(forward, visit.socket, header("Authorization"), &visitor, &request->caller);
        if (unknown) return *unknown;
    }
    if (const auto refused = refusal(*request, visitor, own_names)) return *refused;
    // Only files have validators.
    if (!is_about_files(*request) &&
        Conditions(header).evaluate({}, !request->is_order()) == Conditions::Verdict::failed)
        return api_error(412, "precondition_failed", "this route has no ETag to match");
    if (is_about_files(*request)) visit.may_take_long = true;
    visit.exchange = files != nullptr && is_about_files(*request)
                         ? files->exchange(*request, visit.uri, header)
                         : forward.exchange(*request, visit.uri, header, visitor.is_anonymous());
    return visit.exchange->begin();
}

}  // namespace lumeofs::http
