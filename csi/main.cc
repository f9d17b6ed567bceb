// SPDX-License-Identifier: Apache-2.0
// lumeofs-csi: the Kubernetes driver. Chooses the command.
#include <cstdio>

#include "common/base/log.h"
#include "common/base/version.h"
#include "common/env/daemon.h"
#include "csi/controller/controller_command.h"
#include "csi/node/node_command.h"
#include "csi/rpc/identity.h"

using namespace lumeofs;

int main(int argc, char** argv) {
    CommandSyntax syntax{
        "lumeofs-csi", "The Kubernetes (CSI) driver of LumeoFS", {}, project_version()};
    syntax.commands = csi::node_commands();
    syntax.commands.insert(syntax.commands.begin(), csi::controller_command());
    syntax.commands.push_back({"probe",
                               "Check that a controller or node plugin responds",
                               {{"SOCKET", "Its --endpoint or --probe-socket"}}});
    const CommandLine given = read_command_line(syntax, argc, argv);
    if (given.exit_status >= 0) return given.exit_status;
    if (given.command == "probe") {
        const Status status = csi::check_responds(given["SOCKET"]);
        if (status.is_ok()) return kExitOk;
        std::fprintf(stderr, "lumeofs-csi: %s\n", csi::public_text(status).c_str());
        return status.code() == Errc::config ? kExitUsage : kExitFailure;
    }
    init_log({LogLevel::info, "", false, "lumeofs-csi"});
    return given.command == "controller" ? csi::run_controller_command(given)
                                         : csi::run_node_command(given);
}
