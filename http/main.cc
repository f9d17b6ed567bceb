// SPDX-License-Identifier: Apache-2.0
// lumeofs-http ROLE HOST:PORT SOCKETS: the HTTP server beside a daemon, which starts it
// (common/env/http_companion.h). Wiring only.
#include <malloc.h>
#include <signal.h>
#include <unistd.h>

#include <cstdio>

#include <poll.h>
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/daemon.h"
#include "http/server.h"

using namespace lumeofs;

int main(int argc, char** argv) {
    const auto sockets = argc == 4 ? parse_number(argv[3]) : std::nullopt;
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
    http::Forward forward(daemon);
    http::Files files(daemon, forward);
    http::Server server{forward,
                        std::string_view(argv[1]) == "metad" ? &files : nullptr,
                        {host_name(), host_of(daemon)}};
    for (int i = 1; i <= static_cast<int>(*sockets); ++i) {
        if (!server.serve(STDERR_FILENO + i)) _exit(kExitFailure);
    }
    pollfd daemon_ends = {STDIN_FILENO, POLLIN, 0};
    while (poll(&daemon_ends, 1, 1'000) <= 0) server.stragglers.a_second_has_passed();
    _exit(kExitOk);  // at once: the next start of the daemon wants the port
}
