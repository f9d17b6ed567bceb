// SPDX-License-Identifier: Apache-2.0
// lumeofs-s3: the S3 gateway. Wiring only. It keeps no state, so it may be killed at any moment.
#include <signal.h>
#include <unistd.h>

#include <cstring>

#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "common/config/json_config.h"
#include "common/env/daemon.h"
#include "common/env/http_companion.h"
#include "common/env/idle_memory.h"
#include "common/env/service_manager.h"
#include "http/certificate_watch.h"
#include "s3/exchange.h"
#include "s3/upkeep.h"

using namespace lumeofs;

namespace {

constexpr unsigned kStopSeconds = 30;
constexpr unsigned kDownloadPauseSeconds = 3'600;

[[noreturn]] void fail(const Status& status, int exit_status) {
    fmt::print(stderr, "lumeofs-s3: {}\n", status.to_string());
    _exit(exit_status);
}

// Returns after SIGTERM or SIGINT, when the requests in progress have ended.
void serve(s3::Gateway& gateway, http::Server& server, int socket) {
    const s3::Options& options = gateway.options;
    const bool has_tls = !options.certificate_file.empty();
    http::CertificateWatch watch(options.certificate_file, options.certificate_key_file, has_tls);
    const s3::Upkeep upkeep(gateway);
    const auto serve_tls = [&] {
        if (!server.serve(socket, &*watch.current())) return false;
        gateway.statistics.certificate_expiry = auth::expiry_of(*watch.current());
        return true;
    };
    const bool is_serving =
        has_tls ? watch.has_changed() && serve_tls() : server.serve(socket, nullptr);
    if (!is_serving)
        fail({Errc::config, has_tls ? "GnuTLS rejects the certificate" : "cannot start the server"},
             kExitConfig);
    LFS_LOG(info, "serving {}", options.url());
    tell_service_manager("READY=1");
    while (pause_daemon(kSecond)) {
        server.a_second_has_passed();
        if (has_tls && watch.has_changed() && !serve_tls())
            LFS_LOG(error, "the new certificate is not used: GnuTLS rejects it or its key");
    }
    gateway.is_stopping = true;
    signal(SIGALRM, [](int) { _exit(kExitOk); });
    alarm(kStopSeconds);
    while (gateway.statistics.active_requests > 0) pause_daemon(20 * kMillisecond);
}

}  // namespace

int main(int argc, char** argv) {
    const CommandLine given = read_command_line(s3::command_syntax(), argc, argv);
    if (given.exit_status >= 0) return given.exit_status;
    block_daemon_signals();
    signal(SIGPIPE, SIG_IGN);
    raise_file_limit();
    auth::forbid_cores();
    init_log({LogLevel::info, "", false, "lumeofs-s3"});
    const Result<s3::Options> options = s3::read_options(given);
    if (!options) fail(options.status(), kExitConfig);
    auto keys = s3::AccessKeys::open(options->keys);
    if (!keys) fail(keys.status(), kExitConfig);
    const int socket = listen_on(options->host, options->port);
    if (socket < 0)
        fail({Errc::config, "cannot listen on " + options->url() + ": " + std::strerror(-socket)},
             kExitFailure);

    RealLoop loop;
    release_idle_memory_periodically(loop);
    s3::Gateway gateway{*options, loop, **keys, {system_random()}};
    // Behind a load balancer, all connections come from one address.
    http::Server server{
        [&gateway](http::Visit& visit) { return s3::begin_exchange(gateway, visit); },
        {.connections = 1'024,
         .connections_per_address = 0,
         .buffer_bytes = 256 * 1024,
         .lingers = true,
         .headers = {{"X-Content-Type-Options", "nosniff"}},
         .pause_seconds = kDownloadPauseSeconds}};
    serve(gateway, server, socket);
    keys->reset();  // closes the sessions, so that no other client waits for their leases
    _exit(kExitOk);
}
