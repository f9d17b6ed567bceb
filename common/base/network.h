// SPDX-License-Identifier: Apache-2.0
// Network: a range of IP addresses, as people write it: 10.0.0.0/8, fd00::/8, or one address. Pure.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>

namespace lumeofs {

class Network {
public:
    static constexpr std::string_view kExpected = "a network such as 10.0.0.0/8, or an address";

    static std::optional<Network> parse(std::string_view text);
    // `address` is HOST:PORT or [HOST]:PORT. A name is in no network.
    bool contains(std::string_view address) const;
    bool covers(const Network& other) const;

private:
    std::array<unsigned char, 16> bytes_{};  // of IPv6, in which IPv4 has ::ffff:0:0/96
    unsigned bits_ = 128;
};

// Rewrites `*` and a netmask, as in 10.0.0.0/255.0.0.0, for Network::parse(). Only this form may be
// stored, because every release reads it. Other text is only trimmed.
std::string standard_network(std::string_view text);

// Only this host reaches HOST:PORT.
bool is_loopback(std::string_view address);

}  // namespace lumeofs
