// SPDX-License-Identifier: Apache-2.0
// lumeofs-csi: the Kubernetes driver. Chooses the command.
#include "common/base/log.h"
#include "common/base/version.h"
#include "csi/controller/controller_command.h"
#include "csi/node/node_command.h"

using namespace lumeofs;

int main(int argc, char** argv) {
    CommandSyntax syntax{
        "lumeofs-csi", "The Kubernetes (CSI) driver of LumeoFS", {}, project_version()};
    syntax.commands = csi::node_commands();
    syntax.commands.insert(syntax.commands.begin(), csi::controller_command());
    const CommandLine given = read_command_line(syntax, argc, argv);
    if (given.exit_status >= 0) return given.exit_status;
    init_log({LogLevel::info, "", false, "lumeofs-csi"});
    return given.command == "controller" ? csi::run_controller_command(given)
                                         : csi::run_node_command(given);
}
