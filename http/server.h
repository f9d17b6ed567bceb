// SPDX-License-Identifier: Apache-2.0
// Server: the only user of libmicrohttpd. Each connection has a thread, so that a handler simply
// waits for the cluster. Everything is bounded: 256 connections on each socket, 32 from an address,
// 64 KiB for the headers of each, and 20 s of silence. It serves until the process ends.
// single-thread: main; handlers run on the threads of their connections.
#pragma once

#include <list>

#include "common/auth/certificate.h"
#include "http/files.h"
#include "http/stragglers.h"

struct MHD_Daemon;

namespace lumeofs::http {

struct Server {
    Forward& forward;
    Files* files;  // null: this daemon serves none
    std::vector<std::string> own_names;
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
