// SPDX-License-Identifier: Apache-2.0
// lumeofs: the command line. Its commands are the table in commands.cc.
#include <cstdio>
#include <string>
#include <vector>

#include "cli/arguments.h"
#include "cli/encryption.h"
#include "cli/host_paths.h"
#include "cli/own_files.h"
#include "cli/path_arguments.h"
#include "cli/path_meanings.h"
#include "cli/secret_input.h"
#include "cli/sessions.h"
#include "cli/several_paths.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "common/config/json_config.h"

using namespace lumeofs;

static int run_command(const cli::Arguments& typed) {
    if (const std::optional<int> status = cli::run_for_own_files(typed)) return *status;
    std::vector<cli::PathMeaning> meanings;
    const Result<cli::Arguments> resolved = cli::resolve_paths(typed, &meanings);
    const cli::Arguments& arguments = resolved ? *resolved : typed;
    cli::Call call(arguments.given, arguments.metads);
    const bool asks_mount =
        !typed.given["mounted"].is_null() || cli::names_mount(typed.given["whose"].text());
    const bool needs_key = typed.command->asks() && !asks_mount;
    const Status ready = resolved && needs_key ? call.read_key() : resolved.status();
    if (ready.code() == Errc::unavailable)
        return call.complain(api_error(503, "no_leader", ready.text()));
    if (!resolved && ready.code() != Errc::config) return cli::refuse_paths(call, ready, meanings);
    if (!ready.is_ok()) {
        std::fprintf(stderr, "lumeofs: %s\n", escape_controls(ready.text()).c_str());
        return kExitConfig;
    }
    // Other commands may run until they are killed, and must hold no leases then.
    if (!cli::opens_session(typed)) cli::close_sessions();
    cli::warn_of_plain_target(arguments, call);
    return typed.command->run(call);
}

static int run_program(const cli::Arguments& typed) {
    if (typed.exit_status >= 0) {
        std::fputs(typed.text.c_str(), typed.exit_status == 0 ? stdout : stderr);
        return typed.exit_status;
    }
    LogOptions log;
    log.level = LogLevel::off;  // what matters is said once, by the command itself
    log.program = "lumeofs";
    init_log(log);
    const int status = cli::run_for_each_path(typed, run_command);
    cli::close_sessions();
    return status;
}

int main(int argc, char** argv) {
    const int status =
        run_program(cli::parse_arguments(cli::take_arguments({argv + 1, argv + argc})));
    if (status != 0 || (std::fflush(stdout) == 0 && std::ferror(stdout) == 0)) return status;
    std::fputs("lumeofs: the command has run, but its output could not be written\n", stderr);
    return 1;
}
