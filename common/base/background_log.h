// SPDX-License-Identifier: Apache-2.0
// Runs a LogSink on a thread, through spdlog's asynchronous logger, for log.cc. Waiting for a hung
// reader or disk would stop the event loop that logs. But programs also end right after their last
// line, so a caller waits briefly for its line unless the sink is already behind.
// Thread-safe. It is never destroyed, which would wait for the sink, and does not survive a fork.
#pragma once

#include <spdlog/async.h>
#include <unistd.h>

#include <condition_variable>
#include <csignal>
#include <mutex>

#include "common/base/log_sink.h"

namespace lumeofs {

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
                                                std::shared_ptr<LogSink> sink) {
        const auto logger = std::make_shared<spdlog::async_logger>(
            program,
            std::make_shared<CountingSink>(*this, std::move(sink)),
            pool_,
            spdlog::async_overflow_policy::overrun_oldest);
        logger->set_level(spdlog::level::trace);
        return logger;
    }

    void log(spdlog::logger& logger, spdlog::level::level_enum level, std::string_view line) {
        std::unique_lock lock(mutex_);
        const auto finished = [&] { return written_ + pool_->overrun_counter(); };
        is_behind_ = is_behind_ && finished() < queued_;
        if (is_behind_ && level == LogSink::kNoLine) return;  // it would displace a line
        const uint64_t number = ++queued_;
        logger.log(level, line);
        if (!is_behind_)
            is_behind_ = !progress_.wait_for(lock, kPatience, [&] { return finished() >= number; });
    }

private:
    static constexpr size_t kQueuedLines = 128;
    static constexpr std::chrono::milliseconds kPatience{500};

    class CountingSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
    public:
        CountingSink(BackgroundLog& log, std::shared_ptr<LogSink> to)
            : log_(log), sink_(std::move(to)) {}

    private:
        void sink_it_(const spdlog::details::log_msg& line) override {
            const size_t dropped = log_.pool_->overrun_counter();
            sink_->count_lost(dropped - std::exchange(log_.reported_, dropped));
            sink_->log(line);
            const std::lock_guard lock(log_.mutex_);
            ++log_.written_;
            log_.progress_.notify_all();
        }

        void flush_() override {}

        BackgroundLog& log_;
        const std::shared_ptr<LogSink> sink_;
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
