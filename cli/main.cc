// SPDX-License-Identifier: Apache-2.0
// lumeofs: the command line. Its commands are the table in commands.cc.
#include <cstdio>
#include <string>
#include <vector>

#include "cli/arguments.h"
#include "common/base/log.h"
#include "common/config/json_config.h"

using namespace lumeofs;

int main(int argc, char** argv) {
    const auto typed = cli::parse_arguments(std::vector<std::string>(argv + 1, argv + argc));
    if (typed.exit_status >= 0) {
        std::fputs(typed.text.c_str(), typed.exit_status == 0 ? stdout : stderr);
        return typed.exit_status;
    }
    LogOptions log;
    log.level = LogLevel::off;  // what matters is said once, by the command itself
    log.program = "lumeofs";
    init_log(log);
    cli::Call call(typed.given, typed.metads);
    if (const Status key = typed.command->asks() ? call.read_key() : Status(); !key.is_ok()) {
        std::fprintf(stderr, "lumeofs: %s\n", std::string(key.text()).c_str());
        return kExitConfig;
    }
    return typed.command->run(call);
}
