// SPDX-License-Identifier: Apache-2.0
#include "common/config/addresses.h"

#include <doctest/doctest.h>

using namespace lumeofs;

TEST_CASE("lists of metads get the default port, and errors name the part that is wrong") {
    using List = std::vector<std::string>;
    CHECK(*parse_metads("h1") == List{"h1:9100"});
    CHECK(*parse_metads("h1, 10.0.0.2:9200") == List{"h1:9100", "10.0.0.2:9200"});
    const std::pair<const char*, const char*> wrong[] = {{"", "a host name is empty"},
                                                         {"h1,,h2", "a host name is empty"},
                                                         {":9100", "a host name is empty"},
                                                         {"h1:", "'' is no port"},
                                                         {"h1:9100x", "'9100x' is no port"},
                                                         {"h1:0,h2", "'0' is no port"},
                                                         {"h1:65536", "'65536' is no port"}};
    for (const auto& [text, error] : wrong) {
        INFO(text);
        const auto parsed = parse_metads(text);
        CHECK(parsed.code() == Errc::config);
        CHECK(parsed.status().text() == error);
    }
}

TEST_CASE("IPv6 addresses, sources and files of metads") {
    using List = std::vector<std::string>;
    CHECK(*parse_host("fd00::1:2") == "[fd00::1:2]");
    CHECK(*parse_metads("::1,[::1],[::1]:7\r") == List{"[::1]:9100", "[::1]:9100", "[::1]:7"});
    CHECK(parse_source("[::1]:/")->metads == List{"[::1]:9100"});
    CHECK(parse_source("h:7:")->metads == List{"h:7"});
    CHECK(*parse_metads_file("\ufeff# ours\r\na,b, # two\r\n\r\nc:1") ==
          List{"a:9100", "b:9100", "c:1"});
    const std::pair<std::string, const char*> wrong[] = {{"h1 h2", "commas"},
                                                         {"h1:1 h2:1", "commas"},
                                                         {"http://h1:9100", "URL"},
                                                         {"127.0.0.1/8", "prefix length"},
                                                         {"10.0.0.256", "IPv4"},
                                                         {"fd00::1:9100", "ambiguous"},
                                                         {"[::1", "IPv6"}};
    for (const auto& one : wrong)
        CHECK_MESSAGE(parse_metads(one.first).status().text().find(one.second) != one.first.npos,
                      one.first);
}
