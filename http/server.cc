// SPDX-License-Identifier: Apache-2.0
#include "http/server.h"

#include <microhttpd.h>
#include <netdb.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>

namespace lumeofs::http {
namespace {

constexpr int kLingerSilenceMs = 2'000;
constexpr size_t kSentAtOnce = 512 * 1024;

// The time in which we wait for the cluster is not the visitor's silence.
struct OurTurn {
    OurTurn(const Server& server, MHD_Connection* of)
        : connection(of), pause_seconds(server.options.pause_seconds) {
        set(0);
    }
    ~OurTurn() { set(pause_seconds); }
    void set(unsigned seconds) const {
        MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, seconds);
    }
    MHD_Connection* connection;
    unsigned pause_seconds;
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

MHD_Response* streamed(const Server& server, MHD_Connection* connection, const Reply& reply) {
    static_assert(Reply::kUnknownSize == MHD_SIZE_UNKNOWN);
    struct Source {
        const Server& server;
        MHD_Connection* connection;
        decltype(Reply::source) read;
        bool has_size;
    };
    const auto read = [](void* own, uint64_t at, char* into, size_t size) -> ssize_t {
        const Source& source = *static_cast<Source*>(own);
        const OurTurn turn(source.server, source.connection);
        const size_t count = source.read(at, {reinterpret_cast<uint8_t*>(into), size});
        if (count != 0) return static_cast<ssize_t>(count);
        return source.has_size ? MHD_CONTENT_READER_END_WITH_ERROR
                               : MHD_CONTENT_READER_END_OF_STREAM;
    };
    return MHD_create_response_from_callback(
        reply.size,
        std::clamp<size_t>(reply.size, 1, kSentAtOnce),
        read,
        new Source{server, connection, reply.source, reply.size != Reply::kUnknownSize},
        [](void* own) { delete static_cast<Source*>(own); });
}

MHD_Result send_reply(const Server& server, MHD_Connection* connection, Reply reply) {
    MHD_Response* response = reply.source
                                 ? streamed(server, connection, reply)
                                 : MHD_create_response_from_buffer(
                                       reply.body.size(), reply.body.data(), MHD_RESPMEM_MUST_COPY);
    if (response == nullptr) return MHD_NO;
    reply.headers.insert(server.options.headers.begin(), server.options.headers.end());
    for (auto& [name, value] : reply.headers) {
        // libmicrohttpd drops a value that is empty or has a tab.
        std::ranges::replace(value, '\t', ' ');
        MHD_add_response_header(response, name.c_str(), value.empty() ? " " : value.c_str());
    }
    const MHD_Result queued =
        MHD_queue_response(connection, static_cast<unsigned>(reply.status), response);
    MHD_destroy_response(response);
    return queued;
}

void read_head(MHD_Connection* connection, const char* method, Visit* visit) {
    visit->method = method;
    visit->socket = socket_of(connection);
    visit->has_tls = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_PROTOCOL) != nullptr;
    const auto add = [](void* own, MHD_ValueKind, const char* name, const char* value) {
        static_cast<Visit*>(own)->fields.emplace_back(name, value ? value : "");
        return MHD_YES;
    };
    MHD_get_connection_values(connection, MHD_HEADER_KIND, add, visit);
}

// Closing a socket with unread data resets it, and a client that is still sending loses the reply.
// Stragglers bounds the time.
void discard_input(int socket) {
    std::array<char, 64 * 1024> scrap;
    pollfd input = {socket, POLLIN, 0};
    shutdown(socket, SHUT_WR);
    while (poll(&input, 1, kLingerSilenceMs) > 0) {
        if (recv(socket, scrap.data(), scrap.size(), 0) <= 0) return;
    }
}

// Called for the headers, for each piece of the body, and at its end.
MHD_Result on_request(void* context,
                      MHD_Connection* connection,
                      const char* /*decoded*/,
                      const char* method,
                      const char* /*version*/,
                      const char* body,
                      size_t* size,
                      void** own) {
    Visit& visit = *static_cast<Visit*>(*own);
    Server& server = *static_cast<Server*>(context);
    const OurTurn turn(server, connection);
    if (!visit.exchange) {
        read_head(connection, method, &visit);
        server.stragglers.forget(visit.socket);
        std::optional<Reply> early = server.handler(visit);
        visit.is_answered_early = early.has_value();
        if (!visit.may_take_long || !early) server.stragglers.await(visit.socket);
        return early ? send_reply(server, connection, std::move(*early)) : MHD_YES;
    }
    if (*size == 0) {
        server.stragglers.forget(visit.socket);
        Reply reply = visit.exchange->finish();
        if (!visit.may_take_long && server.options.pause_seconds > Stragglers::kSeconds)
            server.stragglers.await(visit.socket);
        return send_reply(server, connection, std::move(reply));
    }
    server.stragglers.pause(visit.socket);
    visit.exchange->take(as_view({body, std::exchange(*size, 0)}));
    server.stragglers.resume(visit.socket);
    // Each piece of a long body has its own deadline.
    if (visit.may_take_long) server.stragglers.await(visit.socket);
    return MHD_YES;
}

void* on_uri(void*, const char* uri, MHD_Connection*) {
    return new Visit{uri == nullptr ? "" : uri};
}

void on_end(void* server, MHD_Connection* connection, void** own, MHD_RequestTerminationCode how) {
    const Visit* visit = static_cast<Visit*>(std::exchange(*own, nullptr));
    const bool lingers = visit != nullptr && visit->is_answered_early &&
                         static_cast<Server*>(server)->options.lingers;
    delete visit;
    if (how != MHD_REQUEST_TERMINATED_COMPLETED_OK) return;
    stragglers_of(server).await(socket_of(connection));
    if (lingers) discard_input(socket_of(connection));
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

std::string Visit::peer_address() const { return address_of(socket, getpeername); }
std::string Visit::own_address() const { return address_of(socket, getsockname); }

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
    const MHD_OptionItem items[] = {
        {MHD_OPTION_LISTEN_SOCKET, own.copy, nullptr},
        {MHD_OPTION_CONNECTION_LIMIT, options.connections, nullptr},
        {MHD_OPTION_PER_IP_CONNECTION_LIMIT, options.connections_per_address, nullptr},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, options.buffer_bytes, nullptr},
        {MHD_OPTION_CONNECTION_TIMEOUT, static_cast<intptr_t>(options.pause_seconds), nullptr},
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
        flags, 0, nullptr, nullptr, on_request, this, MHD_OPTION_ARRAY, items, MHD_OPTION_END);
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
