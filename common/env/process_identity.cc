// SPDX-License-Identifier: Apache-2.0
#include "common/env/process_identity.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <fstream>
#include <string>

#include "common/base/checksum.h"
#include "common/env/boot_id.h"
#include "common/env/daemon.h"

namespace lumeofs {

ProcessIdentity own_process_identity() {
    constexpr size_t kMachineIdDigits = 32;  // an image may have "uninitialized" instead
    ProcessIdentity own;
    std::string machine;
    std::ifstream("/etc/machine-id") >> machine;
    if (machine.size() == kMachineIdDigits) own.machine = checksum(as_view(machine + host_name()));
    if (const std::string boot = kernel_boot_id(); !boot.empty())
        own.boot = checksum(as_view(boot));
    struct stat pids = {};
    if (::stat("/proc/self/ns/pid", &pids) == 0) own.pid_namespace = pids.st_ino;
    own.pid = static_cast<uint32_t>(::getpid());
    own.has_exited = [](uint32_t number) {
        const auto other = static_cast<pid_t>(number);
        return other > 0 && ::kill(other, 0) != 0 && errno == ESRCH;
    };
    return own;
}

}  // namespace lumeofs
