// SPDX-License-Identifier: Apache-2.0
// Server: the only user of libmicrohttpd. Each connection has a thread, so that a handler simply
// waits for the cluster. Connections, their buffers and their silence are bounded.
// It serves lumeofs-http or lumeofs-s3 until the process ends.
// single-thread: main; handlers run on the threads of their connections.
#pragma once

#include <list>

#include "common/auth/certificate.h"
#include "http/exchange.h"
#include "http/stragglers.h"

struct MHD_Daemon;

namespace lumeofs::http {

// One request, from its first line to the end of its reply.
struct Visit {
    std::string uri;  // as it came
    std::string method = {};
    std::vector<std::pair<std::string, std::string>> fields = {};
    int socket = -1;
    bool has_tls = false;
    bool is_answered_early = false;
    // The handler sets these two.
    bool may_take_long = false;  // the body and the reply have no deadline
    std::unique_ptr<Exchange> exchange = {};

    std::string peer_address() const;
    std::string own_address() const;
};

struct Server {
    // Sets the exchange, or returns a reply, after which the connection closes.
    using Handler = std::function<std::optional<Reply>(Visit&)>;
    struct Options {
        int connections;              // on each socket
        int connections_per_address;  // 0: any number
        int buffer_bytes;             // of a connection; the headers must fit
        bool lingers;                 // after an early reply, until the client has stopped sending
        std::map<std::string, std::string> headers;  // of every reply that lacks them
        // The longest pause of a client that receives a reply which may take long.
        unsigned pause_seconds = Stragglers::kSeconds;
    };

    Handler handler;
    Options options;
    Stragglers stragglers = {};

    struct Listener {
        int socket;  // -1: replaced; it only finishes its connections
        int copy;    // of the descriptor, for libmicrohttpd
        std::optional<auth::Certificate> tls;
        MHD_Daemon* daemon = nullptr;
    };
    std::list<Listener> listeners = {};

    // On a socket that listens, in place of an earlier call. `tls` may be null.
    // False: it cannot, and the earlier call stays in effect.
    bool serve(int socket, const auth::Certificate* tls);
    void a_second_has_passed();
};

}  // namespace lumeofs::http
