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

#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "common/base/network.h"
#include "common/base/version.h"
#include "common/base/words.h"
#include "common/config/command_line.h"
#include "common/env/daemon.h"
#include "http/certificate_watch.h"
#include "http/front.h"

using namespace lumeofs;

namespace {

CommandSyntax syntax() {
    return {"lumeofs-http",
            "The HTTP server that lumeofs-metad and lumeofs-chunkd start: see http_port",
            {{"ROLE", "metad or chunkd"},
             {"DAEMON", "HOST:PORT of its RPC"},
             {"SOCKETS", "Number of listening sockets, from descriptor 3"},
             {"[CERTIFICATE]", "PEM file"},
             {"[KEY]", "PEM file"}},
            project_version()};
}

bool is_on_loopback(int socket) {
    sockaddr_in own = {};
    socklen_t size = sizeof own;
    return getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) == 0 &&
           own.sin_family == AF_INET && own.sin_addr.s_addr == htonl(INADDR_LOOPBACK);
}

// The first socket has the daemon's address, the last may be on loopback.
bool serve_all(http::Server& server,
               http::Forward& forward,
               int sockets,
               const std::optional<auth::Certificate>& tls) {
    for (int i = 1; i <= sockets; ++i) {
        const bool is_sealed = tls && (i == 1 || !is_on_loopback(STDERR_FILENO + i));
        if (server.serve(STDERR_FILENO + i, is_sealed ? &*tls : nullptr)) continue;
        if (is_sealed) LFS_LOG(error, "the certificate is not used: GnuTLS rejects it or its key");
        return false;
    }
    forward.is_sealed = tls.has_value();
    const Nanos expiry = tls ? auth::expiry_of(*tls) : 0;
    send(STDIN_FILENO, &expiry, sizeof expiry, MSG_DONTWAIT);
    return true;
}

}  // namespace

int main(int argc, char** argv) {
    const CommandLine given = read_command_line(syntax(), argc, argv);
    if (given.exit_status >= 0) return given.exit_status;
    const auto sockets = static_cast<int>(parse_number(given["SOCKETS"]).value_or(0));
    const bool is_configured = given.has("KEY");
    if (sockets <= 0 || given.has("CERTIFICATE") != is_configured) {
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

    const std::string daemon = given["DAEMON"];
    const bool is_metad = given["ROLE"] == "metad";
    char read[256] = "";
    if (!std::fgets(read, sizeof read, stdin)) return kExitFailure;
    const std::string line(read, std::strcspn(read, "\n"));
    const Result<auth::Token> key = auth::parse_token(line);
    if (!key && !line.empty()) return kExitFailure;
    if (key || is_configured) auth::forbid_cores();
    http::Forward forward(daemon, key ? std::optional(*key) : std::nullopt, !is_metad);
    http::Files files(daemon, forward);
    http::Server server{
        http::Front{forward, is_metad ? &files : nullptr, {host_name(), host_of(daemon)}},
        {.connections = 256,
         .connections_per_address = 32,
         .buffer_bytes = 64 * 1024,
         .lingers = false,
         .headers = {{"X-Content-Type-Options", "nosniff"},
                     {"Content-Security-Policy", "default-src 'self'"}}}};
    const std::string usual = key && !is_loopback(daemon) ? auth::kHostCertificateFile : "";
    http::CertificateWatch watch(
        given.value_or("CERTIFICATE", usual), given.value_or("KEY", usual), is_configured);
    if (!watch.has_changed() && is_configured) return kExitFailure;
    // Without HTTPS, other hosts are refused, but this one is still served.
    if (!serve_all(server, forward, sockets, watch.current()) &&
        (is_configured || !serve_all(server, forward, sockets, std::nullopt)))
        _exit(kExitFailure);
    pollfd daemon_ends = {STDIN_FILENO, POLLIN, 0};
    while (poll(&daemon_ends, 1, 1'000) <= 0) {
        server.a_second_has_passed();
        if (watch.has_changed()) serve_all(server, forward, sockets, watch.current());
    }
    _exit(kExitOk);  // at once: the next start of the daemon wants the port
}
