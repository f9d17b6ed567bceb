// SPDX-License-Identifier: Apache-2.0
// Writes the log lines that another process reads, through spdlog's asynchronous logger, for
// log.cc. Waiting for a hung reader would stop the event loop that logs. But programs also end
// right after their last line, so a caller waits for its line unless the reader is already behind.
// Thread-safe. It is never destroyed, which would wait for the reader, and does not survive a fork.
#pragma once

#include <spdlog/async.h>
#include <spdlog/sinks/base_sink.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <mutex>

namespace lumeofs {

class BackgroundLog {
public:
    enum class Target : uint8_t { text_to_stderr, json_to_stderr, syslog };

    BackgroundLog() {
        // The thread inherits the mask, and must not take the signals that a daemon waits for.
        sigset_t all, before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        pool_ = std::make_shared<spdlog::details::thread_pool>(kQueuedLines, 1);
        pthread_sigmask(SIG_SETMASK, &before, nullptr);
    }

    std::shared_ptr<spdlog::logger> make_logger(const std::string& program, Target target) {
        return std::make_shared<spdlog::async_logger>(
            program,
            std::make_shared<Sink>(*this, program, target),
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

    // spdlog's own sinks take locks of libc when they end, or at exit, which a hung write holds.
    class Sink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
    public:
        Sink(BackgroundLog& log, std::string program, Target target)
            : log_(log), program_(std::move(program)), target_(target) {}

    private:
        void sink_it_(const spdlog::details::log_msg& line) override {
            if (const size_t dropped = log_.pool_->overrun_counter() - log_.reported_) {
                log_.reported_ += dropped;
                const char* quote = target_ == Target::json_to_stderr ? "\"" : "";
                deliver({line.logger_name,
                         spdlog::level::warn,
                         fmt::format("{0}the log did not take {1} lines{0}", quote, dropped)});
            }
            deliver(line);
            const std::lock_guard lock(log_.mutex_);
            ++log_.written_;
            log_.progress_.notify_all();
        }

        void deliver(const spdlog::details::log_msg& line) {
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
            std::ignore = write(STDERR_FILENO, text.data(), text.size());
        }

        void flush_() override {}

        BackgroundLog& log_;
        const std::string program_;
        const Target target_;
    };

    std::shared_ptr<spdlog::details::thread_pool> pool_;
    size_t reported_ = 0;  // dropped lines; only the pool's thread uses it
    std::mutex mutex_;
    std::condition_variable progress_;
    uint64_t queued_ = 0, written_ = 0;
    bool is_behind_ = false;
};

}  // namespace lumeofs
