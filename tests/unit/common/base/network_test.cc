// SPDX-License-Identifier: Apache-2.0
#include "common/base/network.h"

#include <doctest/doctest.h>

namespace lumeofs {

TEST_CASE("a network contains its addresses, and no others") {
    const auto has = [](const char* network, const char* address) {
        return Network::parse(network)->contains(address);
    };
    CHECK(has("10.1.0.0/17", "10.1.127.255:1"));
    CHECK(!has("10.1.0.0/17", "10.1.128.0:1"));
    CHECK(has("10.1.2.3", "10.1.2.3:1"));
    CHECK(!has("10.1.2.3", "10.1.2.4:1"));
    CHECK(has("10.1.0.0/16", "[::ffff:10.1.2.3]:1"));
    CHECK(has("fd00::/8", "[fd12::1]:1"));
    CHECK(!has("fd00::/8", "10.1.2.3:1"));
    CHECK(!has("0.0.0.0/0", "name:1"));
    for (const char* bad :
         {"", "10.1/16", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/-1", "::/129", "h"})
        CHECK(!Network::parse(bad));
    CHECK((is_loopback("127.9.0.1:1") && is_loopback("[::1]:1") && is_loopback("localhost:1")));
    CHECK(!(is_loopback("0.0.0.0:1") || is_loopback("127.example:1")));
}

TEST_CASE("a network may be written with a netmask or as *") {
    for (int bits = 0; bits <= 32; ++bits) {
        const uint64_t mask = uint64_t{0xffffffff} << (32 - bits);
        std::string text = " 10.0.0.0";
        for (int shift = 24; shift >= 0; shift -= 8)
            text += (shift == 24 ? "/" : ".") + std::to_string(mask >> shift & 255);
        CHECK(standard_network(text) == "10.0.0.0/" + std::to_string(bits));
    }
    const auto all = Network::parse(standard_network("*"));
    CHECK((all && all->contains("10.1.2.3:1") && all->contains("[fd12::1]:1")));
    for (const char* bad : {"10.0.0.0/255.0.255.0", "10.0.0.0/0.0.0.255", "::/255.0.0.0", "10.*"})
        CHECK(!Network::parse(standard_network(bad)));
}

}  // namespace lumeofs
