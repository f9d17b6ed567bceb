// SPDX-License-Identifier: Apache-2.0
// Sends log lines to the host's log service, for log.cc. syslog(3) would wait for a hung service
// without limit.
#pragma once

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <string>
#include <utility>

#include "common/base/dropping_sink.h"

namespace lumeofs {

class SyslogSink final : public DroppingSink {
public:
    ~SyslogSink() override { disconnect(); }

private:
    static constexpr timeval kPatience{0, suseconds_t{1000} * kPatienceMs};

    std::string note_on(uint64_t dropped) const override {
        return fmt::format("syslog did not take {} lines", dropped);
    }

    bool deliver(const spdlog::details::log_msg& message, bool may_wait) override {
        constexpr int kPriorities[] = {LOG_DEBUG, LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERR};
        const time_t seconds = spdlog::log_clock::to_time_t(message.time);
        tm local{};
        char stamp[32] = "";
        if (localtime_r(&seconds, &local)) std::strftime(stamp, sizeof stamp, "%b %e %T", &local);
        const int priority = kPriorities[std::min(message.level, spdlog::level::err)];
        const std::string line = fmt::format("<{}>{} {}[{}]: {}",
                                             LOG_DAEMON | priority,
                                             stamp,
                                             message.logger_name,
                                             getpid(),
                                             message.payload);
        // A service that has restarted has a new socket.
        if (fd_ >= 0 && send_line(line, may_wait)) return true;
        if (fd_ >= 0 && errno == EAGAIN) return false;
        const bool is_connected = connect_as(SOCK_DGRAM) || connect_as(SOCK_STREAM);
        if (!is_connected) disconnect();
        return is_connected && send_line(line, may_wait);
    }

    bool send_line(const std::string& line, bool may_wait) {
        const size_t size = line.size() + (type_ == SOCK_STREAM ? 1 : 0);  // NUL ends a record
        const ssize_t sent =
            send(fd_, line.c_str(), size, MSG_NOSIGNAL | (may_wait ? 0 : MSG_DONTWAIT));
        if (sent >= 0 && std::cmp_less(sent, size)) disconnect();  // so that the record ends
        return sent >= 0;
    }

    bool connect_as(int type) {
        disconnect();
        type_ = type;
        fd_ = socket(AF_UNIX, type | SOCK_CLOEXEC, 0);
        const sockaddr_un address{AF_UNIX, "/dev/log"};
        return fd_ >= 0 &&
               setsockopt(fd_, SOL_SOCKET, SO_SNDTIMEO, &kPatience, sizeof kPatience) == 0 &&
               connect(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
    }

    void disconnect() {
        if (fd_ >= 0) close(std::exchange(fd_, -1));
    }

    int fd_ = -1;
    int type_ = SOCK_DGRAM;
};

}  // namespace lumeofs
