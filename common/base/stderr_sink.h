// SPDX-License-Identifier: Apache-2.0
// Writes log lines to the standard error, for log.cc. That may be journald's socket, or a pipe.
// Other processes share its flags, so it stays blocking, and poll(2) precedes each write.
#pragma once

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <string_view>

#include "common/base/dropping_sink.h"

namespace lumeofs {

class StderrSink final : public DroppingSink {
public:
    explicit StderrSink(bool is_json) : is_json_(is_json) {}

private:
    bool deliver(const spdlog::details::log_msg& message, bool may_wait) override {
        spdlog::memory_buf_t line;
        if (is_within_line_) line.push_back('\n');
        formatter_->format(message, line);
        for (std::string_view rest(line.data(), line.size()); !rest.empty();) {
            pollfd wanted{STDERR_FILENO, POLLOUT, 0};
            const int ready = poll(&wanted, 1, may_wait ? kPatienceMs : 0);
            if (ready == 0) return false;
            const size_t most = std::min<size_t>(rest.size(), PIPE_BUF);  // all that poll promises
            const ssize_t count = ready < 0 ? -1 : write(STDERR_FILENO, rest.data(), most);
            if (count < 0 && errno == EINTR) continue;
            if (count <= 0) return false;
            is_within_line_ = rest[static_cast<size_t>(count) - 1] != '\n';
            rest.remove_prefix(static_cast<size_t>(count));
        }
        return true;
    }

    std::string note_on(uint64_t dropped) const override {
        const std::string note = fmt::format("the standard error did not take {} lines", dropped);
        return is_json_ ? '"' + note + '"' : note;
    }

    const bool is_json_;
    bool is_within_line_ = false;
};

}  // namespace lumeofs
