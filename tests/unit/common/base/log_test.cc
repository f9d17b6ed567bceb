// SPDX-License-Identifier: Apache-2.0
#include "common/base/log.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <sstream>
#include <string>

#include "common/base/status.h"

using namespace lumeofs;

namespace {

// Runs `act` in a process that logs to a new file. Returns the text of FILE.old and FILE.
std::string logged_by(const std::function<void(const LogOptions&)>& act) {
    std::string dir = std::filesystem::temp_directory_path() / "lumeofs-log-XXXXXX";
    REQUIRE(mkdtemp(dir.data()) != nullptr);
    const LogOptions options{LogLevel::info, dir + "/log", false, "test"};
    const pid_t child = fork();
    if (child == 0) {
        alarm(20);
        init_log(options);
        act(options);
        _exit(0);
    }
    int status = -1;
    waitpid(child, &status, 0);
    CHECK(status == 0);
    std::ostringstream text;
    for (const std::string& file : {options.file + ".old", options.file}) {
        if (std::filesystem::is_regular_file(file)) text << std::ifstream(file).rdbuf();
    }
    std::filesystem::remove_all(dir);
    return text.str();
}

void replace_by_fifo(const std::string& file) {
    std::filesystem::rename(file, file + ".old");
    mkfifo(file.c_str(), 0600);
}

}  // namespace

TEST_CASE("log: a file that cannot be reopened is reported once, and the old one stays") {
    const std::string text = logged_by([](const LogOptions& options) {
        replace_by_fifo(options.file);
        reopen_log();
        reopen_log();
        log_line(LogLevel::info, "last");
    });
    CHECK(text.find("cannot open the log file") != std::string::npos);
    CHECK(std::ranges::count(text, '\n') == 2);
    CHECK(text.ends_with(" last\n"));
}

TEST_CASE("log: a file that nothing rotates is replaced once it exceeds 256 MiB") {
    const std::string text = logged_by([](const LogOptions& options) {
        const auto is_replaced_at = [&](uintmax_t bytes) {
            std::filesystem::resize_file(options.file, bytes);
            reopen_log();
            return std::filesystem::remove(options.file + ".old");
        };
        if (!is_replaced_at(256 << 20) && is_replaced_at((256 << 20) + 1))
            log_line(LogLevel::info, "last");
    });
    CHECK(text.size() < 100);
    CHECK(text.ends_with(" last\n"));
}

TEST_CASE("log: a hung file does not keep a process from logging, reopening or ending") {
    logged_by([](const LogOptions& options) {
        replace_by_fifo(options.file);
        std::ignore = open(options.file.c_str(), O_RDWR);  // a reader that never reads
        reopen_log();
        for (int i = 0; i < 1000; ++i) log_line(LogLevel::info, std::string(9000, 'x'));
        reopen_log();
        init_log(options);
    });
}

TEST_CASE("log: a full disk costs lines, which are counted, and a torn line is ended") {
    const std::string text = logged_by([](const LogOptions&) {
        signal(SIGXFSZ, SIG_IGN);
        rlimit limit{};
        getrlimit(RLIMIT_FSIZE, &limit);
        const rlimit full{50, limit.rlim_max};
        setrlimit(RLIMIT_FSIZE, &full);
        for (int i = 0; i < 3; ++i) log_line(LogLevel::info, std::string(100, 'x'));
        setrlimit(RLIMIT_FSIZE, &limit);
        reopen_log();
        log_line(LogLevel::info, "last");
    });
    CHECK(text.find('\n') == 50);
    CHECK(text.find("the log did not take 3 lines\n") != std::string::npos);
    CHECK(text.ends_with(" last\n"));
}

TEST_CASE("log: a name stays inside one printable line, in text and in JSON") {
    for (const bool json : {false, true}) {
        const int file = memfd_create("log", 0);
        LogOptions options;
        options.file = fmt::format("/proc/self/fd/{}", file);
        options.json = json;
        init_log(options);
        const std::string reversal = {'\xe2', '\x80', '\xae'};
        log_line(LogLevel::warn, "ü\"\n\x1b\xff\xe2\x80\x8f" + reversal);
        init_log({});
        set_log_level(LogLevel::warn);
        std::ifstream lines(options.file);
        std::string line;
        std::getline(lines, line);
        CAPTURE(line);
        const char* in_json = R"("message":"ü\"\\x0a\\x1b\\xff\\xe2\\x80\\x8f\\xe2\\x80\\xae"})";
        const char* in_text = R"( ü"\x0a\x1b\xff\xe2\x80\x8f\xe2\x80\xae)";
        CHECK(line.ends_with(json ? in_json : in_text));
        CHECK(lines.peek() == EOF);
        close(file);
    }
}

TEST_CASE("log: a hung reader of the standard error costs lines, and is told how many") {
    constexpr size_t kLines = 1000;  // far more than a pipe or a socket holds
    for (const bool is_socket : {false, true}) {
        int ends[2];
        REQUIRE((is_socket ? socketpair(AF_UNIX, SOCK_STREAM, 0, ends) : pipe(ends)) == 0);
        REQUIRE(fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0);
        std::string heard;
        const auto hear = [&] {
            char bytes[4096];
            for (ssize_t count = 0; (count = read(ends[0], bytes, sizeof bytes)) > 0;)
                heard.append(bytes, static_cast<size_t>(count));
        };
        if (!is_socket) REQUIRE(fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0);
        const int saved = dup(STDERR_FILENO);
        dup2(ends[1], STDERR_FILENO);
        init_log({});
        for (size_t i = 0; i < kLines; ++i) log_line(LogLevel::warn, std::string(9000, 'x') + "!");
        log_line(LogLevel::warn, "last");
        while (!heard.ends_with(" last\n")) hear();
        dup2(saved, STDERR_FILENO);
        for (const int fd : {saved, ends[0], ends[1]}) close(fd);
        set_log_level(LogLevel::warn);

        const size_t whole = static_cast<size_t>(std::ranges::count(heard, '!'));
        const size_t note = heard.find(fmt::format("did not take {} lines\n", kLines - whole));
        REQUIRE(note != std::string::npos);
        CHECK(heard[heard.rfind('\n', note) - 1] == '!');
    }
}

TEST_CASE("log: a process that ends right after its line has written it, also after a fork") {
    bool has_threads = true;
    SUBCASE("with a thread") {}
    SUBCASE("at its limit of threads") { has_threads = false; }
    int ends[2];
    REQUIRE(pipe(ends) == 0);
    log_line(LogLevel::warn, "the parent has a thread for its log");
    const pid_t child = fork();
    if (child == 0) {
        dup2(ends[1], STDERR_FILENO);
        const rlimit none{0, 0};  // which does not bind root
        if (!has_threads) std::ignore = setrlimit(RLIMIT_NPROC, &none) | setuid(65534);
        log_line(LogLevel::error, "last words");
        _exit(0);
    }
    close(ends[1]);
    REQUIRE(waitpid(child, nullptr, 0) == child);
    char heard[200] = "";
    CHECK(read(ends[0], heard, sizeof heard - 1) > 0);
    CHECK(std::string_view(heard).ends_with(" last words\n"));
    close(ends[0]);
}

TEST_CASE("log: a hook may fork") {
    pid_t child = 0;
    set_log_hook([&](LogLevel, std::string_view) {
        if ((child = fork()) == 0) _exit(0);
    });
    log_line(LogLevel::error, "line");
    set_log_hook({});
    CHECK(waitpid(child, nullptr, 0) == child);
}

TEST_CASE("log: an error gives its cause once, and no internal code") {
    CHECK(Status(Errc::io, "disk missing").to_string() == "disk missing");
    CHECK(Status(Errc::acces, "mkdir /b: Permission denied").to_string() ==
          "mkdir /b: Permission denied");
    CHECK(Status(Errc::noent).with_context("/a").to_string() == "/a (No such file or directory)");
    CHECK(Status(Errc::timeout).with_context("/a").to_string() == "/a: no response in time");
    for (uint16_t number = 1; number < 2'000; ++number) {
        if (errc_known(number)) CHECK(!errc_text(Errc{number}).starts_with("error "));
    }
}
