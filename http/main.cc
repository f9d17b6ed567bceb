// SPDX-License-Identifier: Apache-2.0
// lumeofs-http ROLE HOST:PORT SOCKETS [CERTIFICATE KEY]: the HTTP server beside a daemon, which starts it
// (common/env/http_companion.h). Wiring only.
#include <malloc.h>
#include <netinet/in.h>
#include <signal.h>
#include <unistd.h>

#include <cstdio>

#include <poll.h>
#include <cstring>
#include <fstream>

#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/daemon.h"
#include "http/server.h"

using namespace lumeofs;

namespace {

std::string text_of(const char* path) {
    std::ifstream file(path);
    return {std::istreambuf_iterator<char>(file), {}};
}

bool is_on_loopback(int socket) {
    sockaddr_in own = {};
    socklen_t size = sizeof own;
    return getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) == 0 &&
           own.sin_family == AF_INET && own.sin_addr.s_addr == htonl(INADDR_LOOPBACK);
}

}  // namespace

int main(int argc, char** argv) {
    const auto sockets = argc == 4 || argc == 6 ? parse_number(argv[3]) : std::nullopt;
    if (!sockets) {
        std::fputs("lumeofs-http is started by lumeofs-metad and lumeofs-chunkd: see http_port\n",
                   stderr);
        return kExitUsage;
    }
    // The daemon has blocked its signals, and those for its log may be sent to us, too.
    for (int number : {SIGPIPE, SIGHUP, SIGUSR1}) signal(number, SIG_IGN);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    mallopt(M_ARENA_MAX, 2);  // else each thread keeps memory of its own
    init_log({LogLevel::error, "", false, "lumeofs-http"});

    const std::string daemon = argv[2];
    const bool is_metad = std::string_view(argv[1]) == "metad";
    char read[256] = "";
    if (!std::fgets(read, sizeof read, stdin)) return kExitFailure;
    const std::string line(read, std::strcspn(read, "\n"));
    const Result<auth::Token> key = auth::parse_token(line);
    if (!key && !line.empty()) return kExitFailure;
    if (key || argc == 6) auth::forbid_cores();
    http::Forward forward(daemon, key ? std::optional(*key) : std::nullopt, !is_metad);
    http::Files files(daemon, forward);
    http::Server server{forward, is_metad ? &files : nullptr, {host_name(), host_of(daemon)}};
    const auto tls =
        argc == 6 ? http::Server::Tls{text_of(argv[4]), text_of(argv[5])} : http::Server::Tls();
    // The first socket has the daemon's address, the last may be on loopback.
    for (int i = 1; i <= static_cast<int>(*sockets); ++i) {
        const bool is_sealed = argc == 6 && (i == 1 || !is_on_loopback(STDERR_FILENO + i));
        if (server.serve(STDERR_FILENO + i, is_sealed ? &tls : nullptr)) continue;
        if (argc == 6)
            std::fputs("lumeofs-http: tls needs a certificate and its key, as PEM\n", stderr);
        _exit(kExitFailure);
    }
    pollfd daemon_ends = {STDIN_FILENO, POLLIN, 0};
    while (poll(&daemon_ends, 1, 1'000) <= 0) server.stragglers.a_second_has_passed();
    _exit(kExitOk);  // at once: the next start of the daemon wants the port
}
