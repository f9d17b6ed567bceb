// SPDX-License-Identifier: Apache-2.0
#include "csi/node/node_command.h"

#include <poll.h>
#include <registration.pb.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <thread>

#include "common/admin/shared_mount.h"
#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "common/env/daemon.h"
#include "csi/node/host_mounts.h"
#include "csi/node/node_service.h"
#include "csi/rpc/identity.h"

namespace lumeofs::csi {
namespace {

constexpr size_t kNodeIdMax = 256;
constexpr int kIdleScanMs = 1'000;
constexpr Nanos kNodeStopPatience = 5 * kSecond;

// The kubelet calls this on each new socket in its plugins_registry.
struct KubeletRegistration {
    Result<pluginregistration::PluginInfo> info(const pluginregistration::InfoRequest& /*request*/,
                                                const Call& /*call*/) {
        pluginregistration::PluginInfo reply;  // without an endpoint, it uses the same socket
        reply.set_type("CSIPlugin");
        reply.set_name(driver_name);
        reply.add_supported_versions("1.0.0");
        return reply;
    }

    // After a failure the kubelet tries again.
    Result<pluginregistration::RegistrationStatusResponse> notify(
        const pluginregistration::RegistrationStatus& status, const Call& /*call*/) {
        if (status.plugin_registered()) {
            LFS_LOG(info, "the kubelet has registered {}", driver_name);
        } else {
            LFS_LOG(error, "the kubelet has not registered {}: {}", driver_name, status.error());
        }
        return pluginregistration::RegistrationStatusResponse();
    }

    std::string driver_name;
};

// Returns only if it cannot start.
Status run_node_plugin(const CommandLine& given,
                       const std::string& state_dir,
                       GuardProcesses& guards) {
    const std::string node_id = given["--node-id"];
    if (node_id.empty() || node_id.size() > kNodeIdMax)
        return {Errc::inval, "--node-id must be the node's name, in 1 to 256 bytes"};
    KubeletRegistration registration{given.value_or("--driver-name", kDefaultDriverName)};
    NodeService node(node_id, state_dir, guards);
    Server server;
    LFS_TRY(add_identity(server, registration.driver_name));
    node.add_to(server);
    const std::string service = "/pluginregistration.Registration/";
    server.add(service + "GetInfo", &registration, &KubeletRegistration::info);
    server.add(service + "NotifyRegistrationStatus", &registration, &KubeletRegistration::notify);
    const std::string registry =
        given.value_or("--kubelet-dir", "/var/lib/kubelet") + "/plugins_registry/";
    std::vector<std::string> sockets = given.all("--probe-socket");
    sockets.push_back(given.value_or("--endpoint", registry + registration.driver_name + ".sock"));
    LFS_TRY(server.start(sockets));
    std::jthread idle_watch([&node](const std::stop_token& stop) {
        for (; !stop.stop_requested(); poll(nullptr, 0, kIdleScanMs)) node.unmount_idle_volumes();
    });
    guards.supervise();
    idle_watch.request_stop();
    server.stop(kNodeStopPatience);
    guards.hand_over();
    _exit(kExitOk);  // threads may still wait for a mount
}

Status run_on_node(const CommandLine& given) {
    if (geteuid() != 0) return {Errc::perm, "mounting needs root in a privileged container"};
    const std::string program = std::filesystem::path(own_path()).replace_filename("lumeofs-fuse");
    if (access(program.c_str(), X_OK) != 0) return system_failure("run " + program);
    LFS_ASSIGN(const std::string state_dir,
               mount_point_of("--state-dir", given.value_or("--state-dir", "/run/lumeofs-csi")));
    if (mkdir(state_dir.c_str(), 0700) != 0 && errno != EEXIST)
        return system_failure("create " + state_dir);
    const bool is_plugin = given.command == "node";
    GuardProcesses guards(
        program, state_dir, is_plugin ? shared_mount::kStandby : shared_mount::kSuccessor);
    if (is_plugin) return run_node_plugin(given, state_dir, guards);
    guards.supervise();
    guards.hand_over();
    return {};
}

}  // namespace

std::vector<CommandSyntax> node_commands() {
    const CommandOption state_dir = {
        "--state-dir=DIR", "Shared by `node` and `guard`, on tmpfs (default /run/lumeofs-csi)"};
    return {{"node",
             "Mount volumes for the kubelet",
             {{"--node-id=NAME", "The node's name"},
              {"--kubelet-dir=DIR", "The kubelet's root directory (default /var/lib/kubelet)"},
              {"--endpoint=SOCKET", "Listen here instead of in the kubelet's plugins_registry"},
              {"--probe-socket=SOCKET", "Also listen here, where no successor replaces the socket"},
              {"--driver-name=NAME",
               std::string("The driver's name (default ") + kDefaultDriverName + ")"},
              state_dir}},
            {"guard", "Take over and run the clients of this node's volumes", {state_dir}}};
}

int run_node_command(const CommandLine& given) {
    block_daemon_signals();
    std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would hide the end of a guard
    raise_file_limit();
    auth::forbid_cores();
    const Status status = run_on_node(given);
    if (status.is_ok()) return kExitOk;
    std::fprintf(stderr, "lumeofs-csi: %s\n", std::string(status.text()).c_str());
    return status.code() == Errc::inval ? kExitUsage : kExitFailure;
}

}  // namespace lumeofs::csi
