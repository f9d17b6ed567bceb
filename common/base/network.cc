// SPDX-License-Identifier: Apache-2.0
#include "common/base/network.h"

#include <arpa/inet.h>

#include <bit>
#include <cstring>
#include <string>

#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs {

std::optional<Network> Network::parse(std::string_view text) {
    const size_t slash = text.find('/');
    const std::string host(text.substr(0, slash));
    const bool is_six = host.find(':') != std::string::npos;
    Network network;
    if (inet_pton(AF_INET6, (is_six ? host : "::ffff:" + host).c_str(), &network.bytes_) != 1)
        return std::nullopt;
    if (slash == std::string_view::npos) return network;
    const uint64_t bits = parse_number(text.substr(slash + 1)).value_or(UINT64_MAX);
    if (bits > (is_six ? 128 : 32)) return std::nullopt;
    network.bits_ = static_cast<unsigned>(bits) + (is_six ? 0 : 96);
    return network;
}

bool Network::contains(std::string_view address) const {
    std::string_view host = address.substr(0, address.rfind(':'));
    if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
    const std::optional<Network> one = parse(host);
    return one && covers(*one);
}

bool Network::covers(const Network& other) const {
    if (std::memcmp(bytes_.data(), other.bytes_.data(), bits_ / 8) != 0) return false;
    for (unsigned bit = bits_ / 8 * 8; bit < bits_; ++bit) {
        if (((other.bytes_[bit / 8] ^ bytes_[bit / 8]) & (0x80 >> bit % 8)) != 0) return false;
    }
    return bits_ <= other.bits_;
}

std::string standard_network(std::string_view text) {
    std::string given(trim(text));
    if (given == "*") return "::/0";
    const size_t slash = given.find('/');
    in_addr mask = {};
    if (slash == given.npos || given.find_first_not_of("0123456789./") != given.npos ||
        inet_pton(AF_INET, given.c_str() + slash + 1, &mask) != 1)
        return given;
    const uint32_t bits = ntohl(mask.s_addr);
    if (std::countl_one(bits) != std::popcount(bits)) return given;
    return given.substr(0, slash + 1) + std::to_string(std::popcount(bits));
}

bool is_loopback(std::string_view address) {
    return address.starts_with("localhost:") || Network::parse("127.0.0.0/8")->contains(address) ||
           Network::parse("::1")->contains(address);
}

}  // namespace lumeofs
