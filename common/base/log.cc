// SPDX-License-Identifier: Apache-2.0
#include "common/base/log.h"

#include "common/base/absl_view.h"
#include "common/base/background_log.h"
#include "common/base/log_scope.h"
#include "common/base/text.h"

#include <absl/strings/match.h>
#include <spdlog/sinks/basic_file_sink.h>
#include <spdlog/spdlog.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iomanip>
#include <memory>
#include <mutex>
#include <sstream>

namespace lumeofs {
namespace {

struct LogState {
    std::mutex mutex;
    LogOptions options;
    std::shared_ptr<spdlog::logger> to_file;
    // Both are made for the first line that goes to syslog or the standard error.
    BackgroundLog* background = nullptr;
    std::shared_ptr<spdlog::logger> to_reader;
    std::function<void(LogLevel, std::string_view)> hook;
};

LogState& state() {
    static LogState* instance = new LogState;
    return *instance;
}

std::atomic<int> g_level{static_cast<int>(LogLevel::warn)};

bool is_file(const std::string& name) { return !name.empty() && name != "syslog:"; }

std::shared_ptr<spdlog::logger> configured(std::shared_ptr<spdlog::logger> logger, bool json) {
    logger->set_level(spdlog::level::trace);
    if (json) {
        logger->set_pattern(
            R"({"time":"%Y-%m-%dT%H:%M:%S.%e%z","level":"%l","program":"%n","message":%v})");
    } else {
        logger->set_pattern("%Y-%m-%d %H:%M:%S.%e %l %n %v");
    }
    return logger;
}

// Without a thread, each line gets a logger of its own, and its caller waits for the reader.
std::shared_ptr<spdlog::logger> logger_to_reader(LogState& log) {
    if (!log.background || !log.background->is_of_this_process()) {
        log.background = BackgroundLog::start();
        log.to_reader = nullptr;
    }
    if (log.to_reader) return log.to_reader;
    using Target = ReaderSink::Target;
    const LogOptions& options = log.options;
    Target target = options.json ? Target::json_to_stderr : Target::text_to_stderr;
    if (!log.to_file && !options.file.empty()) target = Target::syslog;
    if (log.background) log.to_reader = log.background->make_logger(options.program, target);
    return configured(log.background ? log.to_reader
                                     : std::make_shared<spdlog::logger>(
                                           options.program,
                                           std::make_shared<ReaderSink>(options.program, target)),
                      options.json);
}

// spdlog would throw. Sets errno.
bool can_open(const std::string& file) {
    std::error_code shown_by_fopen;
    std::filesystem::create_directories(std::filesystem::path(file).parent_path(), shown_by_fopen);
    FILE* opened = std::fopen(file.c_str(), "ae");
    return opened != nullptr && std::fclose(opened) == 0;
}

// After escape_controls(), only quotes and backslashes are special in JSON.
std::string json_quoted(const std::string& printable) {
    std::ostringstream out;
    out << std::quoted(printable);
    return out.str();
}

}  // namespace

void init_log(const LogOptions& options) {
    std::shared_ptr<spdlog::logger> to_file;
    std::string failure;
    if (is_file(options.file) && can_open(options.file)) {
        const auto sink = std::make_shared<spdlog::sinks::basic_file_sink_mt>(options.file);
        to_file = configured(std::make_shared<spdlog::logger>(options.program, sink), options.json);
        to_file->flush_on(spdlog::level::info);
    } else if (is_file(options.file)) {
        failure = fmt::format("cannot open the log file {}: {}; logging to syslog",
                              options.file,
                              std::strerror(errno));
        std::fprintf(stderr, "%s: %s\n", options.program.c_str(), failure.c_str());
    }
    {
        std::lock_guard lock(state().mutex);
        state().options = options;
        state().to_file = std::move(to_file);
        state().to_reader = nullptr;
        g_level = static_cast<int>(options.level);
    }
    if (!failure.empty()) log_line(LogLevel::error, failure);
}

void set_log_level(LogLevel level) { g_level = static_cast<int>(level); }

void reopen_log() {
    LogOptions options;
    {
        std::lock_guard lock(state().mutex);
        options = state().options;
    }
    if (!is_file(options.file) || !can_open(options.file)) return;  // the old file stays
    options.level = static_cast<LogLevel>(g_level.load());
    init_log(options);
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
    const bool has_reader =
        !log.to_file || (level >= LogLevel::warn && std::getenv("NOTIFY_SOCKET") != nullptr);
    const auto to_reader = has_reader ? logger_to_reader(log) : nullptr;
    const auto to_file = log.to_file;
    BackgroundLog* const background = log.background;
    const bool json = log.options.json;
    lock.unlock();
    // Any user can choose a file name, so no message may start a line or steer a terminal.
    const std::string text = json ? json_quoted(escape_controls(line)) : escape_controls(line);
    const auto spd_level = static_cast<spdlog::level::level_enum>(level);
    if (to_file) to_file->log(spd_level, text);
    if (!to_reader) return;
    background ? background->log(*to_reader, spd_level, text) : to_reader->log(spd_level, text);
}

}  // namespace lumeofs
