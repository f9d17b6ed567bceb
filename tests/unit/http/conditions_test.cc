// SPDX-License-Identifier: Apache-2.0
#include "http/conditions.h"

#include <doctest/doctest.h>

namespace lumeofs::http {

TEST_CASE("an HTTP date has the three forms of RFC 9110, and no other") {
    constexpr int64_t kExample = 784'111'777;
    CHECK(http_date(kExample) == "Sun, 06 Nov 1994 08:49:37 GMT");
    for (const char* text : {"Sun, 06 Nov 1994 08:49:37 GMT",
                             "Sunday, 06-Nov-94 08:49:37 GMT",
                             "Sun Nov  6 08:49:37 1994"})
        CHECK(parse_http_date(text) == kExample);
    for (const char* text :
         {"", "infinite-past", "infinite-future", "Sun, 06 Nov 1994 08:49:37 GMT; length=1"})
        CHECK(!parse_http_date(text));
}

}  // namespace lumeofs::http
