// SPDX-License-Identifier: Apache-2.0
#include "common/env/service_manager.h"

#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/quantities.h"

namespace lumeofs {

bool tell_service_manager(std::string_view state) {
    const std::string line(state.substr(0, state.find('\n')));
    return sd_notifyf(0, "READY=1\nSTATUS=%s", line.c_str()) > 0;
}

ShutdownLimits claim_shutdown_wait() {
    const char* marker = std::getenv("LUMEOFS_SHUTDOWN_MARKER");
    if (marker == nullptr || access(marker, F_OK) != 0) return {};
    // A mount waits 15 minutes for its users, and systemd forces a shutdown after 30.
    ShutdownLimits limits{.for_any_mount = 2 * kMinute, .total = 20 * kMinute};
    if (const char* text = std::getenv("LUMEOFS_SHUTDOWN_WAIT")) {
        if (const Result<uint64_t> seconds = parse_duration_in(text, kSecond)) {
            limits.total =
                static_cast<Nanos>(std::min<uint64_t>(*seconds, kDay / kSecond)) * kSecond;
            limits.for_any_mount = limits.total;
        } else {
            LFS_LOG(warn, "LUMEOFS_SHUTDOWN_WAIT is ignored: {}", seconds.status().text());
        }
    }
    sd_notify(
        0, fmt::format("EXTEND_TIMEOUT_USEC={}", (limits.total + kMinute) / kMicrosecond).c_str());
    return limits;
}

StateTeller::StateTeller(RealLoop& loop, std::function<std::string()> state) : timer_(loop) {
    if (std::getenv("NOTIFY_SOCKET") == nullptr) return;
    const auto tell = [this, state] {
        const std::string now = state();
        if (now != told_ && tell_service_manager(now)) told_ = now;
    };
    loop.run_and_wait([&] {
        tell();
        timer_.repeat(kSecond, tell);
    });
}

}  // namespace lumeofs
