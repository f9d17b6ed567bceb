// SPDX-License-Identifier: Apache-2.0
#include "common/env/own_addresses.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/log.h"
#include "common/base/network.h"
#include "common/base/words.h"
#include "common/env/daemon.h"
#include "common/env/service_manager.h"

namespace lumeofs {
namespace {

constexpr Nanos kLookForAddressEvery = 500 * kMillisecond;

bool is_loopback_host(const std::string& host) { return is_loopback(host + ":0"); }

// Other hosts cannot use it: the zone of a link-local address is a local name too.
bool is_host_scoped(const std::string& address) {
    return is_loopback_host(address) || address.starts_with("[fe80:");
}

struct RemoteAddresses {
    Hosts found;     // of the metads, without the host-scoped ones
    Status failure;  // of a lookup
};

RemoteAddresses look_up_metads(const std::vector<std::string>& metads) {
    RemoteAddresses remote;
    for (const std::string& metad : metads) {
        const Result<Hosts> addresses = look_up_host(host_of(metad));
        if (!addresses) {
            remote.failure = addresses.status();
            continue;
        }
        for (const std::string& address : *addresses) {
            if (!is_host_scoped(address)) remote.found.push_back(address);
        }
    }
    return remote;
}

// Empty if all metads are on loopback too, so that this host is the whole cluster.
Result<Hosts> addresses_towards_metads(const std::vector<std::string>& metads) {
    const RemoteAddresses remote = look_up_metads(metads);
    Hosts sources;
    for (const std::string& address : remote.found) {
        std::string own = source_towards(address);
        if (!own.empty() && !is_host_scoped(own) && std::ranges::count(sources, own) == 0)
            sources.push_back(std::move(own));
    }
    if (!sources.empty()) return sources;
    if (!remote.found.empty())
        return Status(Errc::unavailable, "there is no route to " + remote.found[0]);
    LFS_TRY(remote.failure);
    return sources;
}

// Every client reaches the metads, so it has their address family.
void prefer_family_of_metads(Hosts& own, const std::vector<std::string>& metads) {
    const auto is_ipv6 = [](const std::string& address) { return address.starts_with('['); };
    if (std::ranges::all_of(own, is_ipv6) || std::ranges::none_of(own, is_ipv6)) return;
    const Hosts remote = look_up_metads(metads).found;
    std::stable_partition(own.begin(), own.end(), [&](const std::string& address) {
        return std::ranges::count(remote, is_ipv6(address), is_ipv6) != 0;
    });
}

}  // namespace

Result<Hosts> find_own_addresses(const std::string& host, const std::vector<std::string>& metads) {
    if (is_wildcard_host(host)) return Hosts();
    LFS_ASSIGN(const Hosts all, look_up_host(host));
    Hosts own = all;
    std::erase_if(own, [](const std::string& address) { return !can_listen_on(address); });
    const bool is_scoped = std::ranges::all_of(all, is_host_scoped);
    if (own.empty() || (!is_scoped && std::ranges::all_of(own, is_host_scoped))) {
        const std::string resolved =
            is_numeric_host(host) ? "" : fmt::format(" ({})", fmt::join(all, ", "));
        return Status(Errc::unavailable,
                      fmt::format("this host does not have the address {}{}", host, resolved));
    }
    if (!is_scoped) {
        prefer_family_of_metads(own, metads);
        std::stable_partition(own.begin(), own.end(), std::not_fn(is_host_scoped));
        return own;
    }
    if (is_numeric_host(host) || is_loopback_host(host)) return own;
    LFS_ASSIGN(const Hosts routed, addresses_towards_metads(metads));
    if (routed.empty()) {
        LFS_LOG(warn,
                "{} resolves to {}, so other hosts cannot connect. To serve them, correct "
                "/etc/hosts or set \"address\" to an IP address",
                host,
                own[0]);
        return own;
    }
    LFS_LOG(
        info, "{} resolves to {} on this host: using {} for other hosts", host, own[0], routed[0]);
    own.insert(own.begin(), routed.begin(), routed.end());
    return own;
}

Result<Hosts> await_own_addresses(const std::string& host, const std::vector<std::string>& metads) {
    for (std::string told;;) {
        Result<Hosts> own = find_own_addresses(host, metads);
        if (own) return own;
        const std::string state = fmt::format(
            "waiting for the network: {}. If this lasts, check \"address\"", own.status().text());
        if (std::exchange(told, state) != state) LFS_LOG(error, "{}", state);
        tell_service_manager(state);
        if (!pause_daemon(kLookForAddressEvery)) return Status(Errc::intr, "told to end");
    }
}

Status check_advertised(const std::string& host, const std::vector<std::string>& metads) {
    if (!is_loopback_host(host) && !is_wildcard_host(host)) return {};
    const auto is_remote = [](const std::string& address) {
        return !can_listen_on(address) && !source_towards(address).empty();
    };
    for (const std::string& metad : metads) {
        const Result<Hosts> addresses = look_up_host(host_of(metad));
        if (!addresses || std::ranges::any_of(*addresses, can_listen_on) ||
            std::ranges::none_of(*addresses, is_remote))
            return {};
    }
    return {Errc::config,
            fmt::format("other hosts cannot connect to {}, and the metadata servers ({}) are on "
                        "other hosts: set \"address\" to this host's name or IP address",
                        host,
                        fmt::join(metads, ", "))};
}

}  // namespace lumeofs
