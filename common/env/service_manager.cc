// SPDX-License-Identifier: Apache-2.0
#include "common/env/service_manager.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/quantities.h"

namespace lumeofs {
namespace {

bool notify_systemd(const std::string& text) {
    const char* path = std::getenv("NOTIFY_SOCKET");
    sockaddr_un to = {};
    if (path == nullptr || std::strlen(path) >= sizeof to.sun_path) return false;
    to.sun_family = AF_UNIX;
    std::strcpy(to.sun_path, path);
    if (path[0] == '@') to.sun_path[0] = '\0';
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::strlen(path));
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const auto* address = reinterpret_cast<const sockaddr*>(&to);
    const bool is_sent = sendto(fd, text.data(), text.size(), MSG_DONTWAIT, address, size) >= 0;
    close(fd);
    return is_sent;
}

}  // namespace

bool tell_service_manager(std::string_view state) {
    return notify_systemd("READY=1\nSTATUS=" + std::string(state.substr(0, state.find('\n'))));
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
    notify_systemd("EXTEND_TIMEOUT_USEC=" + std::to_string((limit + kMinute) / kMicrosecond));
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
