// SPDX-License-Identifier: Apache-2.0
// Server: the only user of libmicrohttpd. Each connection has a thread, so that a handler simply
// waits for the cluster. Everything is bounded: 256 connections on each socket, 32 from an address,
// 64 KiB for the headers of each, and 20 s of silence. It serves until the process ends.
// thread-safe.
#pragma once

#include "http/files.h"
#include "http/stragglers.h"

namespace lumeofs::http {

struct Server {
    Forward& forward;
    Files* files;  // null: this daemon serves none
    std::vector<std::string> own_names;
    Stragglers stragglers = {};

    struct Tls {  // as PEM
        std::string certificate, key;
    };
    // On a socket that listens. `tls` may be null, and must stay. False: it cannot.
    bool serve(int socket, const Tls* tls);
};

}  // namespace lumeofs::http
