// SPDX-License-Identifier: Apache-2.0
#include "common/env/host_lookup.h"

#include <fmt/format.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <memory>

namespace lumeofs {
namespace {

using AddressList = std::unique_ptr<addrinfo, decltype(&freeaddrinfo)>;

// Null unless `host` is numeric.
AddressList numeric_address(std::string_view host, const char* port) {
    addrinfo wanted = {};
    wanted.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    wanted.ai_socktype = SOCK_DGRAM;
    addrinfo* found = nullptr;
    const bool is_found = getaddrinfo(bare_host(host).c_str(), port, &wanted, &found) == 0;
    return {is_found ? found : nullptr, freeaddrinfo};
}

std::string numeric_text(const sockaddr* address, socklen_t size) {
    std::array<char, NI_MAXHOST> text{};
    if (getnameinfo(address, size, text.data(), NI_MAXHOST, nullptr, 0, NI_NUMERICHOST) != 0)
        return "";
    return address->sa_family == AF_INET6 ? fmt::format("[{}]", text.data()) : text.data();
}

// The local address of a datagram socket after `attach` (bind or connect); "" if that fails.
std::string attached_address(const AddressList& address, decltype(&connect) attach) {
    const int fd = address ? socket(address->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0) return "";
    sockaddr_storage storage = {};
    auto* const own = reinterpret_cast<sockaddr*>(&storage);
    socklen_t size = sizeof storage;
    const bool is_attached =
        attach(fd, address->ai_addr, address->ai_addrlen) == 0 && getsockname(fd, own, &size) == 0;
    close(fd);
    return is_attached ? numeric_text(own, size) : "";
}

}  // namespace

std::string bare_host(std::string_view host) {
    const bool has_brackets = host.starts_with('[') && host.ends_with(']');
    return std::string(has_brackets ? host.substr(1, host.size() - 2) : host);
}

bool is_numeric_host(std::string_view host) { return numeric_address(host, "0") != nullptr; }

bool is_wildcard_host(std::string_view host) {
    if (host.empty() || host == "*") return true;
    const AddressList address = numeric_address(host, "0");
    const std::string text = address ? numeric_text(address->ai_addr, address->ai_addrlen) : "";
    return text == "0.0.0.0" || text == "[::]";
}

Result<Hosts> look_up_host(const std::string& host) {
    addrinfo wanted = {};
    wanted.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    const int error = getaddrinfo(bare_host(host).c_str(), nullptr, &wanted, &found);
    if (error == EAI_NONAME || error == EAI_NODATA)
        return Status(Errc::inval, "unknown host " + host);
    if (error != 0) {
        return Status(Errc::disconnected,
                      fmt::format("cannot resolve {}: {}", host, gai_strerror(error)));
    }
    const AddressList owner(found, freeaddrinfo);
    Hosts addresses;
    for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
        std::string text = numeric_text(one->ai_addr, one->ai_addrlen);
        if (!text.empty() && std::ranges::count(addresses, text) == 0)
            addresses.push_back(std::move(text));
    }
    if (addresses.empty()) return Status(Errc::inval, host + " has no IP address");
    return addresses;
}

bool can_listen_on(const std::string& address) {
    return !attached_address(numeric_address(address, "0"), bind).empty();
}

std::string source_towards(const std::string& address) {
    return attached_address(numeric_address(address, "9"), connect);
}

}  // namespace lumeofs
