// SPDX-License-Identifier: Apache-2.0
// Host names and IP addresses as the operating system sees them. A host is written as before a
// port, so an IPv6 address has brackets. Thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace lumeofs {

using Hosts = std::vector<std::string>;

// Without brackets, as the C library takes it.
std::string bare_host(std::string_view host);
bool is_numeric_host(std::string_view host);
// It stands for all interfaces: a server can listen there, but nobody can be sent there.
bool is_wildcard_host(std::string_view host);

// All addresses of a host, in the order that the system prefers. Blocks while DNS is silent.
// Errc::inval: the name is unknown. Errc::disconnected: the name service has failed.
Result<Hosts> look_up_host(const std::string& host);

// These two take numeric addresses, and send nothing.
bool can_listen_on(const std::string& address);
// The address of this host from which packets to `address` would leave. "": there is no route.
std::string source_towards(const std::string& address);

}  // namespace lumeofs
