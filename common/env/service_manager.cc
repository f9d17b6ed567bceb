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

namespace lumeofs {

bool tell_service_manager(std::string_view state) {
    const char* path = std::getenv("NOTIFY_SOCKET");
    sockaddr_un to = {};
    if (path == nullptr || std::strlen(path) >= sizeof to.sun_path) return false;
    to.sun_family = AF_UNIX;
    std::strcpy(to.sun_path, path);
    if (path[0] == '@') to.sun_path[0] = '\0';
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::strlen(path));
    const std::string text = "READY=1\nSTATUS=" + std::string(state.substr(0, state.find('\n')));
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const auto* address = reinterpret_cast<const sockaddr*>(&to);
    const bool is_sent = sendto(fd, text.data(), text.size(), MSG_DONTWAIT, address, size) >= 0;
    close(fd);
    return is_sent;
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
