// SPDX-License-Identifier: Apache-2.0
#include "common/base/log.h"

#include <doctest/doctest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <fstream>

#include "common/base/status.h"

using namespace lumeofs;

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
