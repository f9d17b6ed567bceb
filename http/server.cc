// SPDX-License-Identifier: Apache-2.0
#include "http/server.h"

#include <microhttpd.h>
#include <netdb.h>
#include <unistd.h>

#include "common/auth/token.h"
#include "common/wire/frame.h"
#include "http/access.h"
#include "http/conditions.h"
#include "http/dashboard.h"
#include "http/local_user.h"

namespace lumeofs::http {
namespace {

constexpr unsigned kSilenceSeconds = 20;
constexpr size_t kSentAtOnce = 512 * 1024;

struct Visit {
    std::string uri;  // as it came
    std::unique_ptr<Exchange> exchange;
};

// The time in which we wait for the cluster is not the visitor's silence.
struct OurTurn {
    explicit OurTurn(MHD_Connection* of) : connection(of) { set(0); }
    ~OurTurn() { set(kSilenceSeconds); }
    void set(unsigned seconds) const {
        MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, seconds);
    }
    MHD_Connection* connection;
};

std::string address_of(int socket, int (*which_end)(int, sockaddr*, socklen_t*)) {
    sockaddr_storage storage = {};
    auto* address = reinterpret_cast<sockaddr*>(&storage);
    socklen_t size = sizeof storage;
    char host[NI_MAXHOST] = "";
    if (which_end(socket, address, &size) == 0)
        getnameinfo(address, size, host, sizeof host, nullptr, 0, NI_NUMERICHOST);
    return host;
}

int socket_of(MHD_Connection* connection) {
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

Stragglers& stragglers_of(void* server) { return static_cast<Server*>(server)->stragglers; }

Visitor visitor_of(MHD_Connection* connection, const Header& header) {
    const int socket = socket_of(connection);
    const std::string from = address_of(socket, getpeername);
    const bool local =
        from.starts_with("127.") || (!from.empty() && from == address_of(socket, getsockname));
    const bool sealed =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_PROTOCOL) != nullptr;
    return {from, local, header("Host"), header("Origin"), header("Sec-Fetch-Site"), sealed};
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

MHD_Response* streamed(MHD_Connection* connection, const Reply& reply) {
    using Source = std::pair<MHD_Connection*, decltype(reply.source)>;
    const auto read = [](void* own, uint64_t at, char* into, size_t size) {
        const Source& source = *static_cast<Source*>(own);
        const OurTurn turn(source.first);
        const size_t count = source.second(at, {reinterpret_cast<uint8_t*>(into), size});
        return count == 0 ? MHD_CONTENT_READER_END_WITH_ERROR : static_cast<ssize_t>(count);
    };
    return MHD_create_response_from_callback(
        reply.size, kSentAtOnce, read, new Source(connection, reply.source), [](void* own) {
            delete static_cast<Source*>(own);
        });
}

MHD_Result send_reply(MHD_Connection* connection, Reply reply) {
    MHD_Response* response = reply.source
                                 ? streamed(connection, reply)
                                 : MHD_create_response_from_buffer(
                                       reply.body.size(), reply.body.data(), MHD_RESPMEM_MUST_COPY);
    if (response == nullptr) return MHD_NO;
    reply.headers.insert(
        {{"X-Content-Type-Options", "nosniff"}, {"Content-Security-Policy", "default-src 'self'"}});
    for (const auto& [name, value] : reply.headers)
        MHD_add_response_header(response, name.c_str(), value.c_str());
    const MHD_Result queued =
        MHD_queue_response(connection, static_cast<unsigned>(reply.status), response);
    MHD_destroy_response(response);
    return queued;
}

// Several lines of one field form a list. An empty If-Match is a list that matches nothing.
std::string field_of(MHD_Connection* connection, const char* name) {
    using Search = std::pair<const char*, std::optional<std::string>>;
    Search search{name, std::nullopt};
    const auto add = [](void* own, MHD_ValueKind, const char* key, const char* value) {
        auto& [wanted, list] = *static_cast<Search*>(own);
        if (strcasecmp(key, wanted) == 0) list = (list ? *list + ", " : "") + (value ? value : "");
        return MHD_YES;
    };
    MHD_get_connection_values(connection, MHD_HEADER_KIND, add, &search);
    if (search.second == "" && std::string_view(name) == "If-Match") return ",";
    return search.second.value_or("");
}

std::optional<Reply> begin_visit(Server& server,
                                 MHD_Connection* connection,
                                 const char* method,
                                 Visit& visit) {
    const std::string authority = take_authority(&visit.uri);
    const bool is_get = std::string_view(method) == "GET";
    const Header header = [connection, authority, is_get](const char* name) -> std::string {
        if (!authority.empty() && std::string_view(name) == "Host") return authority;
        if (!is_get && std::string_view(name) == "Range") return "";
        return field_of(connection, name);
    };
    if (server.files != nullptr) {  // of a metad
        if (auto file = dashboard_file(method, visit.uri)) return file;
    }
    auto request = parse_request(method, visit.uri);
    if (!request) return api_error(request.status());
    Visitor visitor = visitor_of(connection, header);
    request->caller = visitor.address + " by HTTP";
    if (server.forward.key) {
        const auto unknown = identify(server.forward,
                                      socket_of(connection),
                                      header("Authorization"),
                                      &visitor,
                                      &request->caller);
        if (unknown) return *unknown;
    }
    if (const auto refused = refusal(*request, visitor, server.own_names)) return *refused;
    // Only files have validators.
    if (!is_about_files(*request) &&
        Conditions(header).evaluate({}, !request->is_order()) == Conditions::Verdict::failed)
        return api_error(412, "precondition_failed", "this route has no ETag to match");
    if (is_about_files(*request)) server.stragglers.forget(socket_of(connection));
    visit.exchange = server.files != nullptr && is_about_files(*request)
                         ? server.files->exchange(*request, visit.uri, header)
                         : server.forward.exchange(*request, visit.uri, header);
    return visit.exchange->begin();
}

// Called for the headers, for each piece of the body, and at its end.
MHD_Result on_request(void* server,
                      MHD_Connection* connection,
                      const char* /*decoded*/,
                      const char* method,
                      const char* /*version*/,
                      const char* body,
                      size_t* size,
                      void** own) {
    Visit& visit = *static_cast<Visit*>(*own);
    const OurTurn turn(connection);
    if (!visit.exchange) {
        auto early = begin_visit(*static_cast<Server*>(server), connection, method, visit);
        return early ? send_reply(connection, std::move(*early)) : MHD_YES;
    }
    if (*size == 0) {
        stragglers_of(server).forget(socket_of(connection));
        return send_reply(connection, visit.exchange->finish());
    }
    visit.exchange->take(as_view({body, std::exchange(*size, 0)}));
    return MHD_YES;
}

void* on_uri(void*, const char* uri, MHD_Connection*) {
    return new Visit{uri == nullptr ? "" : uri, nullptr};
}

void on_end(void* server, MHD_Connection* connection, void** own, MHD_RequestTerminationCode how) {
    delete static_cast<Visit*>(std::exchange(*own, nullptr));
    if (how == MHD_REQUEST_TERMINATED_COMPLETED_OK)
        stragglers_of(server).await(socket_of(connection));
}

void on_connection(void* server,
                   MHD_Connection* connection,
                   void**,
                   MHD_ConnectionNotificationCode what) {
    if (what == MHD_CONNECTION_NOTIFY_STARTED)
        return stragglers_of(server).await(socket_of(connection));
    stragglers_of(server).forget(socket_of(connection));
}

}  // namespace

bool Server::serve(int socket, const auth::Certificate* tls) {
    const auto old = std::ranges::find(listeners, socket, &Listener::socket);
    const bool replaces = old != listeners.end();
    if (replaces && !old->tls && tls == nullptr) return true;
    // libmicrohttpd closes the descriptor if it rejects the certificate.
    listeners.push_back({socket, dup(socket), tls ? std::optional(*tls) : std::nullopt});
    Listener& own = listeners.back();
    const auto text = [&own](MHD_OPTION option, std::string auth::Certificate::*pem) {
        return own.tls ? MHD_OptionItem{option, 0, ((*own.tls).*pem).data()}
                       : MHD_OptionItem{MHD_OPTION_END, 0, nullptr};
    };
    // GnuTLS also allows TLS 1.0 and 1.1 by default, which RFC 8996 forbids.
    char priorities[] = "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2";
    const MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, own.copy, nullptr},
        {MHD_OPTION_CONNECTION_LIMIT, 256, nullptr},
        {MHD_OPTION_PER_IP_CONNECTION_LIMIT, 32, nullptr},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, 64 * 1024, nullptr},
        {MHD_OPTION_CONNECTION_TIMEOUT, kSilenceSeconds, nullptr},
        {MHD_OPTION_URI_LOG_CALLBACK, reinterpret_cast<intptr_t>(on_uri), nullptr},
        {MHD_OPTION_NOTIFY_COMPLETED, reinterpret_cast<intptr_t>(on_end), this},
        {MHD_OPTION_NOTIFY_CONNECTION, reinterpret_cast<intptr_t>(on_connection), this},
        text(MHD_OPTION_HTTPS_MEM_CERT, &auth::Certificate::certificate),
        text(MHD_OPTION_HTTPS_MEM_KEY, &auth::Certificate::key),
        {MHD_OPTION_HTTPS_PRIORITIES, 0, priorities},  // without TLS, the list has ended above
        {MHD_OPTION_END, 0, nullptr},
    };
    const unsigned flags = MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION |
                           MHD_USE_ITC | (tls ? MHD_USE_TLS : 0);
    own.daemon = MHD_start_daemon(
        flags, 0, nullptr, nullptr, on_request, this, MHD_OPTION_ARRAY, options, MHD_OPTION_END);
    if (own.daemon == nullptr) {
        listeners.pop_back();
        return false;
    }
    if (replaces) {
        MHD_quiesce_daemon(old->daemon);
        old->socket = -1;
    }
    return true;
}

void Server::a_second_has_passed() {
    stragglers.a_second_has_passed();
    listeners.remove_if([](const Listener& one) {
        if (one.socket >= 0) return false;
        if (MHD_get_daemon_info(one.daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)->num_connections !=
            0)
            return false;
        MHD_stop_daemon(one.daemon);
        close(one.copy);
        return true;
    });
}

}  // namespace lumeofs::http
