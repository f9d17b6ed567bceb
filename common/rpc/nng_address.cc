// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_address.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netdb.h>

#include <array>

#include "common/env/host_lookup.h"

namespace lumeofs {
namespace {

constexpr int kFamilyNotConfigured = NNG_ESYSERR + EAI_ADDRFAMILY;

Errc errc_of_nng(int rv) {
    switch (rv) {
        case NNG_ETIMEDOUT: return Errc::timeout;
        case NNG_EADDRINUSE: return Errc::exist;
        case NNG_EADDRINVAL:
        case NNG_EINVAL: return Errc::inval;
        case NNG_EPERM: return Errc::acces;
        case NNG_ENOFILES: return Errc::mfile;
        default: return Errc::disconnected;
    }
}

}  // namespace

Status nng_status(int rv, const std::string& what) {
    const char* const why = rv == kFamilyNotConfigured
                                ? "no network interface has an address of this family"
                                : nng_strerror(rv);
    return {errc_of_nng(rv), what + ": " + why};
}

std::string nng_url_of(const std::string& host, const std::string& port) {
    return fmt::format("tcp://{}:{}", host, port);
}

std::string nng_address_text(const nng_sockaddr& address) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    if (address.s_family == NNG_AF_INET) {
        inet_ntop(AF_INET, &address.s_in.sa_addr, text.data(), INET6_ADDRSTRLEN);
        return fmt::format("{}:{}", text.data(), ntohs(address.s_in.sa_port));
    }
    if (address.s_family != NNG_AF_INET6) return "?";
    inet_ntop(AF_INET6, &address.s_in6.sa_addr, text.data(), INET6_ADDRSTRLEN);
    constexpr std::string_view kMapped = "::ffff:";
    const std::string_view host = text.data();
    const uint16_t port = ntohs(address.s_in6.sa_port);
    if (host.starts_with(kMapped) && host.contains('.'))
        return fmt::format("{}:{}", host.substr(kMapped.size()), port);
    return fmt::format("[{}]:{}", host, port);
}

std::string nng_mapped_fallback(int rv, const std::string& host) {
    const bool is_ipv4 = !host.contains(':');
    return rv == kFamilyNotConfigured && is_ipv4 ? "[::ffff:" + bare_host(host) + "]" : "";
}

}  // namespace lumeofs
