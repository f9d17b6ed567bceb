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

    // On a socket that listens. False: it cannot.
    bool serve(int socket);
};

}  // namespace lumeofs::http
