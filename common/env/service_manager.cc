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

Nanos claim_shutdown_wait() {
    constexpr uint64_t kDefaultSeconds = 120;  // systemd gives a service 90 s to stop
    const char* marker = std::getenv("LUMEOFS_SHUTDOWN_MARKER");
    if (marker == nullptr || access(marker, F_OK) != 0) return 0;
    uint64_t seconds = kDefaultSeconds;
    if (const char* text = std::getenv("LUMEOFS_SHUTDOWN_WAIT")) {
        const Result<uint64_t> given = parse_duration_in(text, kSecond);
        if (given) seconds = std::min<uint64_t>(*given, kDay / kSecond);
        if (!given) LFS_LOG(warn, "LUMEOFS_SHUTDOWN_WAIT is ignored: {}", given.status().text());
    }
    const Nanos limit = static_cast<Nanos>(seconds) * kSecond;
    sd_notify(0, fmt::format("EXTEND_TIMEOUT_USEC={}", (limit + kMinute) / kMicrosecond).c_str());
    return limit;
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
