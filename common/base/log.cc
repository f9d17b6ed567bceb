// SPDX-License-Identifier: Apache-2.0
#include "common/base/log.h"

#include "common/base/absl_view.h"
#include "common/base/background_log.h"
#include "common/base/log_scope.h"
#include "common/base/standard_error.h"

#include <absl/strings/match.h>

#include <atomic>
#include <cstdlib>
#include <memory>
#include <mutex>

namespace lumeofs {
namespace {

// Each has a thread of its own, so that a hung one costs the other no lines.
struct Destination {
    std::shared_ptr<LogSink> sink;
    // Both are made for the first line.
    BackgroundLog* background = nullptr;
    std::shared_ptr<spdlog::logger> logger;
};

struct LogState {
    std::mutex mutex;
    std::string program;
    Destination file;  // or syslog; without a sink if there is neither
    Destination standard_error{std::make_shared<LogSink>(LogOptions{}), nullptr, nullptr};
    std::function<void(LogLevel, std::string_view)> hook;
};

LogState& state() {
    static LogState* instance = new LogState;
    return *instance;
}

std::atomic<int> g_level{static_cast<int>(LogLevel::warn)};

void send_line(Destination& to, spdlog::level::level_enum level, std::string_view line) {
    std::unique_lock lock(state().mutex);
    if (!to.sink) return;
    if (!to.background || !to.background->is_of_this_process()) {
        to.background = BackgroundLog::start();
        to.logger = nullptr;
    }
    // A process that cannot start a thread has to wait for the sink.
    if (!to.background) return to.sink->log({state().program, level, line});
    if (!to.logger) to.logger = to.background->make_logger(state().program, to.sink);
    const Destination held = to;
    lock.unlock();
    held.background->log(*held.logger, level, line);
}

}  // namespace

void init_log(const LogOptions& options) {
    LogState& log = state();
    {
        std::lock_guard lock(log.mutex);
        log.program = options.program;
        log.file.sink = options.file.empty() ? nullptr : std::make_shared<LogSink>(options);
        LogOptions without_file = options;
        without_file.file.clear();
        log.standard_error.sink = std::make_shared<LogSink>(without_file);
        log.file.logger = log.standard_error.logger = nullptr;
        g_level = static_cast<int>(options.level);
    }
    reopen_log();
}

void set_log_level(LogLevel level) { g_level = static_cast<int>(level); }

void reopen_log() {
    Destination& file = state().file;
    {
        std::lock_guard lock(state().mutex);
        if (!file.sink || !file.sink->has_file()) return;
        file.sink->open_before_next_line();
    }
    send_line(file, LogSink::kNoLine, "");
}

void print_to_stderr(std::string_view text) {
    send_line(state().standard_error, LogSink::kVerbatim, text);
}

void set_log_hook(std::function<void(LogLevel, std::string_view)> hook) {
    std::lock_guard lock(state().mutex);
    state().hook = std::move(hook);
}

bool parse_log_level(std::string_view text, LogLevel* level) {
    constexpr std::pair<std::string_view, LogLevel> kNames[] = {{"trace", LogLevel::trace},
                                                                {"debug", LogLevel::debug},
                                                                {"info", LogLevel::info},
                                                                {"warn", LogLevel::warn},
                                                                {"error", LogLevel::error},
                                                                {"off", LogLevel::off}};
    for (const auto& [name, value] : kNames) {
        if (absl::EqualsIgnoreCase(to_absl(name), to_absl(text))) {
            *level = value;
            return true;
        }
    }
    return false;
}

bool log_enabled(LogLevel level) {
    return static_cast<int>(level) >= g_level.load(std::memory_order_relaxed);
}

void log_line(LogLevel level, std::string_view line) {
    if (const uint32_t group = LogScope::group(); group != 0) {
        const LogScope none(0);
        return log_line(level, fmt::format("group {}: {}", group, line));
    }
    LogState& log = state();
    std::unique_lock lock(log.mutex);
    if (log.hook) return log.hook(level, line);
    // Under systemd the journal has warnings and errors, too.
    const bool is_for_stderr =
        !log.file.sink || (level >= LogLevel::warn && !log.file.sink->uses_syslog() &&
                           std::getenv("NOTIFY_SOCKET") != nullptr);
    lock.unlock();
    const auto spd_level = static_cast<spdlog::level::level_enum>(level);
    send_line(log.file, spd_level, line);
    if (is_for_stderr) send_line(log.standard_error, spd_level, line);
}

}  // namespace lumeofs
