// SPDX-License-Identifier: Apache-2.0
// Turns a daemon's "address" into the IP addresses on which it listens. `metads` are the configured
// metadata servers, as HOST:PORT. Blocking; single-thread: main, before the loop serves anybody.
#pragma once

#include "common/env/host_lookup.h"

namespace lumeofs {

// The addresses of `host` that this machine has, with the one to advertise first. Empty for a
// wildcard. An error says what is missing, and may pass: addresses and DNS come late at boot.
//
// Debian maps a host's own name to 127.0.1.1, which means something else on every other host. Such
// a name also stands for the addresses from which this host reaches the metads.
Result<Hosts> find_own_addresses(const std::string& host, const std::vector<std::string>& metads);

// The same, repeated until it succeeds. Errc::intr: a signal has ended the wait.
Result<Hosts> await_own_addresses(const std::string& host, const std::vector<std::string>& metads);

// Errc::config if all metads are on other hosts, and `host` would send them to themselves.
Status check_advertised(const std::string& host, const std::vector<std::string>& metads);

}  // namespace lumeofs
