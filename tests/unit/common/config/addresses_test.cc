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
