// SPDX-License-Identifier: Apache-2.0
// Translates addresses and their errors to and from NNG, which gets numeric addresses only. Pure.
#pragma once

#include <nng/nng.h>

#include <string>

#include "common/base/status.h"

namespace lumeofs {

Status nng_status(int rv, const std::string& what);
std::string nng_url_of(const std::string& host, const std::string& port);
// HOST:PORT. An IPv4-mapped address is shown as IPv4.
std::string nng_address_text(const nng_sockaddr& address);

// NNG passes even numeric addresses to getaddrinfo() with AI_ADDRCONFIG, which rejects all of IPv4,
// including 127.0.0.1, on a host whose other interfaces have only IPv6. An IPv6 socket can still
// use the IPv4-mapped form. Returns that form if `rv` is this rejection of `host`, or else "".
std::string nng_mapped_fallback(int rv, const std::string& host);

}  // namespace lumeofs
