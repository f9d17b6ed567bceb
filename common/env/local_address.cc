// SPDX-License-Identifier: Apache-2.0
#include "common/env/local_address.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <unistd.h>

#include <array>

#include "common/base/words.h"

namespace lumeofs {

bool is_local_address(const std::string& address) {
    std::string host = host_of(address);
    std::erase_if(host, [](char letter) { return letter == '[' || letter == ']'; });
    std::array<char, NI_MAXHOST> text{};
    if (host.starts_with("127.") || host == "localhost") return true;
    if (gethostname(text.data(), text.size() - 1) == 0) {
        const std::string own = std::string(text.data()) + ".", other = host + ".";
        if (own.starts_with(other) || other.starts_with(own)) return true;
    }
    ifaddrs* interfaces = nullptr;
    if (getifaddrs(&interfaces) != 0) return false;
    bool found = false;
    for (const ifaddrs* one = interfaces; one != nullptr && !found; one = one->ifa_next) {
        if (one->ifa_addr == nullptr) continue;
        const socklen_t size =
            one->ifa_addr->sa_family == AF_INET6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
        found =
            getnameinfo(one->ifa_addr, size, text.data(), NI_MAXHOST, nullptr, 0, NI_NUMERICHOST) ==
                0 &&
            host == text.data();
    }
    freeifaddrs(interfaces);
    return found;
}

}  // namespace lumeofs
