// SPDX-License-Identifier: Apache-2.0
#include "common/base/log.h"

#include "common/base/log_scope.h"
#include "common/base/stderr_sink.h"
#include "common/base/syslog_sink.h"
#include "common/base/text.h"

#include <spdlog/sinks/basic_file_sink.h>
#include <spdlog/spdlog.h>
#include <strings.h>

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
    std::shared_ptr<spdlog::logger> logger;
    std::function<void(LogLevel, std::string_view)> hook;
};

LogState& state() {
    static LogState* instance = new LogState;
    return *instance;
}

std::atomic<int> g_level{static_cast<int>(LogLevel::warn)};

std::shared_ptr<spdlog::logger> make_logger(const LogOptions& options) {
    std::shared_ptr<spdlog::sinks::sink> sink;
    if (options.file.empty()) {
        sink = std::make_shared<StderrSink>(options.json);
    } else if (options.file == "syslog:") {
        sink = std::make_shared<SyslogSink>();
    } else {
        sink = std::make_shared<spdlog::sinks::basic_file_sink_mt>(options.file);
    }
    auto logger = std::make_shared<spdlog::logger>(options.program, sink);
    // Under systemd the journal has warnings and errors, too.
    if (!options.file.empty() && options.file != "syslog:" && std::getenv("NOTIFY_SOCKET")) {
        logger->sinks().push_back(std::make_shared<StderrSink>(options.json));
        logger->sinks().back()->set_level(spdlog::level::warn);
    }
    logger->set_level(spdlog::level::trace);
    logger->flush_on(spdlog::level::info);
    if (options.json) {
        logger->set_pattern(
            R"({"time":"%Y-%m-%dT%H:%M:%S.%e%z","level":"%l","program":"%n","message":%v})");
    } else {
        logger->set_pattern("%Y-%m-%d %H:%M:%S.%e %l %n %v");
    }
    return logger;
}

// spdlog would throw. Sets errno.
bool can_open(const std::string& file) {
    if (file.empty() || file == "syslog:") return true;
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
    LogOptions usable = options;
    std::string failure;
    if (!can_open(options.file)) {
        failure = fmt::format("cannot open the log file {}: {}; logging to syslog",
                              options.file,
                              std::strerror(errno));
        std::fprintf(stderr, "%s: %s\n", options.program.c_str(), failure.c_str());
        usable.file = "syslog:";
    }
    auto logger = make_logger(usable);
    if (!failure.empty()) logger->error(failure);
    std::lock_guard lock(state().mutex);
    state().options = options;
    state().logger = std::move(logger);
    g_level = static_cast<int>(options.level);
}

void set_log_level(LogLevel level) { g_level = static_cast<int>(level); }

void reopen_log() {
    LogOptions options;
    {
        std::lock_guard lock(state().mutex);
        options = state().options;
    }
    if (options.file.empty() || options.file == "syslog:") return;
    if (!can_open(options.file)) return;  // the old file stays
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
        if (name.size() == text.size() && strncasecmp(name.data(), text.data(), text.size()) == 0) {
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
    std::shared_ptr<spdlog::logger> logger;
    bool json = false;
    {
        std::lock_guard lock(state().mutex);
        if (state().hook) {
            state().hook(level, line);
            return;
        }
        if (!state().logger) state().logger = make_logger(state().options);
        logger = state().logger;
        json = state().options.json;
    }
    auto spd_level = static_cast<spdlog::level::level_enum>(level);
    // Any user can choose a file name, so no message may start a line or steer a terminal.
    const std::string printable = escape_controls(line);
    logger->log(spd_level, "{}", json ? json_quoted(printable) : printable);
}

}  // namespace lumeofs
