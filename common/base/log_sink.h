// SPDX-License-Identifier: Apache-2.0
// LogSink writes lines to the standard error, syslog or a file, for log.cc, and reports how many it
// lost. Opening and writing may block, so both happen on the thread of a BackgroundLog. spdlog's
// own sinks take locks of libc when they end, or at exit, which a hung write holds.
// One thread at a time may log; the other public methods are thread-safe.
#pragma once

#include <fcntl.h>
#include <poll.h>
#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <iomanip>
#include <sstream>
#include <utility>

#include "common/base/log.h"
#include "common/base/text.h"

namespace lumeofs {

class LogSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
public:
    // Two levels that LogLevel does not use for lines.
    static constexpr auto kVerbatim = spdlog::level::critical;  // without time, level and program
    static constexpr auto kNoLine = spdlog::level::off;         // only does the pending work

    explicit LogSink(LogOptions options)
        : options_(std::move(options)), fd_(options_.file.empty() ? STDERR_FILENO : -1) {
        set_pattern(
            options_.json
                ? R"({"time":"%Y-%m-%dT%H:%M:%S.%e%z","level":"%l","program":"%n","message":%v})"
                : "%Y-%m-%d %H:%M:%S.%e %l %n %v");
    }
    ~LogSink() override {
        if (has_file() && fd_ >= 0) close(fd_);
    }

    bool has_file() const { return !options_.file.empty() && options_.file != "syslog:"; }
    bool uses_syslog() const { return fd_ < 0; }
    void open_before_next_line() { must_open_ = true; }
    void count_lost(size_t lines) { lost_ += lines; }

private:
    static constexpr uintmax_t kFileBytesMax = 256 << 20;

    void sink_it_(const spdlog::details::log_msg& line) override {
        if (must_open_.exchange(false)) open_file();
        if (const size_t lost = lost_; lost != 0) {
            const std::string note = fmt::format("the log did not take {} lines", lost);
            if (write_line({options_.program, spdlog::level::warn, note})) lost_ -= lost;
        }
        if (line.level != kNoLine && !write_line(line)) ++lost_;
    }

    void flush_() override {}

    // Daemons try this every minute, so a failure is reported only when its cause is new.
    void open_file() {
        std::error_code shown_by_open;
        std::filesystem::create_directories(std::filesystem::path(options_.file).parent_path(),
                                            shown_by_open);
        // Nothing may rotate the file, as in a container.
        std::error_code no_size;
        if (is_regular_file(std::filesystem::symlink_status(options_.file, no_size)) &&
            std::filesystem::file_size(options_.file, no_size) > kFileBytesMax && !no_size)
            std::filesystem::rename(options_.file, options_.file + ".old", shown_by_open);
        // Without O_NONBLOCK, a FIFO that nobody reads would hold the thread for ever.
        const int opened = open(
            options_.file.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0666);
        const int previous_error = std::exchange(open_error_, opened < 0 ? errno : 0);
        if (opened >= 0) {
            if (const int old = fd_.exchange(opened); old >= 0) close(old);
            if (lseek(opened, 0, SEEK_END) == 0) is_torn_ = false;
        } else if (open_error_ != previous_error) {
            const std::string why = fmt::format("cannot open the log file {}: {}; logging to {}",
                                                options_.file,
                                                std::strerror(open_error_),
                                                uses_syslog() ? "syslog" : "the old file");
            if (uses_syslog()) write_all(STDERR_FILENO, options_.program + ": " + why + "\n");
            if (!write_line({options_.program, spdlog::level::err, why})) ++lost_;
        }
    }

    bool write_line(spdlog::details::log_msg line) {
        // Any user can choose a file name, so no message may start a line or steer a terminal.
        const std::string_view given(line.payload.data(), line.payload.size());
        std::string message = escape_controls(given);
        if (uses_syslog()) {
            constexpr int kLevels[] = {LOG_DEBUG, LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERR};
            openlog(options_.program.c_str(), LOG_PID, LOG_DAEMON);
            syslog(kLevels[std::min(line.level, spdlog::level::err)],
                   "%s",
                   options_.json ? json_quoted(message).c_str() : message.c_str());
            return true;
        }
        spdlog::memory_buf_t text;
        if (is_torn_) text.push_back('\n');
        if (line.level == kVerbatim) {
            text.append(given);
        } else {
            if (options_.json) message = json_quoted(message);
            line.payload = message;
            formatter_->format(line, text);
        }
        const size_t written = write_all(fd_, {text.data(), text.size()});
        if (written != 0) is_torn_ = text[written - 1] != '\n';
        return written == text.size();
    }

    // After escape_controls(), only quotes and backslashes are special in JSON.
    static std::string json_quoted(const std::string& printable) {
        std::ostringstream out;
        out << std::quoted(printable);
        return out.str();
    }

    // Returns the bytes written before an error. The descriptor may be non-blocking.
    static size_t write_all(int fd, std::string_view text) {
        size_t at = 0;
        for (pollfd wanted{fd, POLLOUT, 0}; at < text.size() && poll(&wanted, 1, -1) > 0;) {
            const ssize_t count = write(fd, text.data() + at, text.size() - at);
            if (count < 0 && errno != EAGAIN) break;
            at += static_cast<size_t>(std::max<ssize_t>(count, 0));
        }
        return at;
    }

    const LogOptions options_;
    std::atomic<int> fd_;  // -1: syslog, also while the file has never been open
    std::atomic<bool> must_open_ = false;
    std::atomic<size_t> lost_ = 0;  // lines that are not reported yet
    int open_error_ = 0;
    bool is_torn_ = false;  // the last line lacks its end
};

}  // namespace lumeofs
