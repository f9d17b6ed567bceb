// SPDX-License-Identifier: Apache-2.0
// Writes the log lines that another process reads, through spdlog's asynchronous logger, for
// log.cc. Waiting for a hung reader would stop the event loop that logs. But programs also end
// right after their last line, so a caller waits for its line unless the reader is already behind.
// Thread-safe. It is never destroyed, which would wait for the reader, and does not survive a fork.
#pragma once

#include <poll.h>
#include <spdlog/async.h>
#include <spdlog/sinks/base_sink.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <csignal>
#include <mutex>

namespace lumeofs {

// Waits for the reader. spdlog's own sinks take locks of libc when they end, or at exit, which a
// hung write holds.
class ReaderSink : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
public:
    enum class Target : uint8_t { text_to_stderr, json_to_stderr, syslog };

    ReaderSink(std::string program, Target target)
        : program_(std::move(program)), target_(target) {}

protected:
    void sink_it_(const spdlog::details::log_msg& line) override {
        if (target_ == Target::syslog) {
            constexpr int kLevels[] = {LOG_DEBUG, LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERR};
            openlog(program_.c_str(), LOG_PID, LOG_DAEMON);
            return syslog(kLevels[std::min(line.level, spdlog::level::err)],
                          "%.*s",
                          static_cast<int>(line.payload.size()),
                          line.payload.data());
        }
        spdlog::memory_buf_t text;
        formatter_->format(line, text);
        // Another process may have made the descriptor non-blocking.
        pollfd wanted{STDERR_FILENO, POLLOUT, 0};
        for (size_t at = 0; at < text.size() && poll(&wanted, 1, -1) > 0;) {
            const ssize_t count = write(STDERR_FILENO, text.data() + at, text.size() - at);
            if (count < 0 && errno != EAGAIN) return;
            at += static_cast<size_t>(std::max<ssize_t>(count, 0));
        }
    }

    void flush_() override {}

    const std::string program_;
    const Target target_;
};

class BackgroundLog {
public:
    // Null if the process cannot start a thread.
    static BackgroundLog* start() {
        // The thread inherits the mask, and must not take the signals that a daemon waits for.
        sigset_t all, before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        BackgroundLog* log = nullptr;
        try {
            log = new BackgroundLog;
        } catch (const std::system_error&) {
            log = nullptr;
        }
        pthread_sigmask(SIG_SETMASK, &before, nullptr);
        return log;
    }

    bool is_of_this_process() const { return process_ == getpid(); }

    std::shared_ptr<spdlog::logger> make_logger(const std::string& program,
                                                ReaderSink::Target target) {
        return std::make_shared<spdlog::async_logger>(
            program,
            std::make_shared<CountingSink>(*this, program, target),
            pool_,
            spdlog::async_overflow_policy::overrun_oldest);
    }

    void log(spdlog::logger& logger, spdlog::level::level_enum level, std::string_view line) {
        std::unique_lock lock(mutex_);
        const auto finished = [&] { return written_ + pool_->overrun_counter(); };
        is_behind_ = is_behind_ && finished() < queued_;
        const uint64_t number = ++queued_;
        logger.log(level, line);
        if (!is_behind_)
            is_behind_ = !progress_.wait_for(lock, kPatience, [&] { return finished() >= number; });
    }

private:
    static constexpr size_t kQueuedLines = 128;
    static constexpr std::chrono::milliseconds kPatience{500};

    class CountingSink final : public ReaderSink {
    public:
        CountingSink(BackgroundLog& log, const std::string& program, Target target)
            : ReaderSink(program, target), log_(log) {}

    private:
        void sink_it_(const spdlog::details::log_msg& line) override {
            if (const size_t dropped = log_.pool_->overrun_counter() - log_.reported_) {
                log_.reported_ += dropped;
                const char* quote = target_ == Target::json_to_stderr ? "\"" : "";
                const std::string note =
                    fmt::format("{0}the log did not take {1} lines{0}", quote, dropped);
                ReaderSink::sink_it_({line.logger_name, spdlog::level::warn, note});
            }
            ReaderSink::sink_it_(line);
            const std::lock_guard lock(log_.mutex_);
            ++log_.written_;
            log_.progress_.notify_all();
        }

        BackgroundLog& log_;
    };

    const pid_t process_ = getpid();
    const std::shared_ptr<spdlog::details::thread_pool> pool_ =
        std::make_shared<spdlog::details::thread_pool>(kQueuedLines, 1);
    size_t reported_ = 0;  // dropped lines; only the pool's thread uses it
    std::mutex mutex_;
    std::condition_variable progress_;
    uint64_t queued_ = 0, written_ = 0;
    bool is_behind_ = false;
};

}  // namespace lumeofs
