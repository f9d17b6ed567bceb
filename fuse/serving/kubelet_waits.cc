// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/kubelet_waits.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/callers/process_facts.h"
#include "fuse/callers/process_probe.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kKubeletPatience = 2 * kSecond;
// Both are below the kubelet's root directory.
constexpr const char* kKubeletStaging = "/plugins/kubernetes.io/csi/";
constexpr const char* kKubeletSocket = "/pod-resources/kubelet.sock";
constexpr std::string_view kStepsOfStat[] = {
    "check_inside", "getattr", "getxattr", "lookup", "readlink"};

// 0 if none listens, or if it is outside our PID namespace. It neither blocks nor sends anything.
pid_t process_listening_at(const std::string& path) {
    sockaddr_un address = {};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) return 0;
    path.copy(address.sun_path, path.size());
    const OwnedFd link(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (connect(link.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return 0;
    ucred peer = {};
    socklen_t size = sizeof peer;
    return getsockopt(link.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

// Further descendants may be containers, where one program is the kubelet and starts the runtime.
bool is_process_or_child(pid_t thread, pid_t process) {
    return probe_process([=] {
        const ProcessFacts facts = process_facts(thread);
        return facts.pid == process || facts.parent == process;
    });
}

}  // namespace

KubeletWaits::KubeletWaits(client::Vfs& vfs, const MountOptions& options) : vfs_(vfs) {
    const size_t root_end = options.mount_point.find(kKubeletStaging);
    if (options.is_shared && root_end != std::string::npos)
        socket_ = options.mount_point.substr(0, root_end) + kKubeletSocket;
}

void KubeletWaits::tick() {
    const std::set<client::OpId> checked = std::exchange(of_others_, {});
    if (socket_.empty() || vfs_.parts().meta().lease_valid()) return;
    pid_t kubelet = 0;  // not kept, since it may restart
    for (const client::OpStatus& op : vfs_.waiting()) {
        if (op.waited < kKubeletPatience || std::ranges::count(kStepsOfStat, op.name) == 0)
            continue;
        if (!checked.contains(op.op)) {
            if (kubelet == 0) kubelet = process_listening_at(socket_);
            if (kubelet == 0 && !std::exchange(has_warned_, true))
                LFS_LOG(warn, "no kubelet listens at {}; pods may wait for the cluster", socket_);
            if (kubelet == 0) return;
            if (is_process_or_child(op.pid, kubelet)) {
                vfs_.interrupt(op.op);
                continue;
            }
        }
        of_others_.insert(op.op);
    }
}

}  // namespace lumeofs::fusefs
