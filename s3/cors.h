// SPDX-License-Identifier: Apache-2.0
// Cross-origin resource sharing. It gives a page no rights: the gateway takes no cookies, so each
// request still needs its own signature. Pure.
#pragma once

#include <optional>

#include "http/exchange.h"
#include "s3/protocol/request.h"

namespace lumeofs::s3 {

// `*`, `https://app.example.org` or `https://*.example.org`, as a browser would write it.
std::optional<std::string> parse_origin_pattern(std::string_view text);

class Cors {
public:
    Cors() = default;
    Cors(const std::vector<std::string>& patterns, const Request& request);

    Result<http::Reply> answer_preflight(const Request& request) const;
    void add_headers(http::Reply* reply) const;  // last, because it exposes the others by name

private:
    bool is_enabled_ = false;
    std::string allowed_origin_;  // "": the request has none that is allowed
    bool is_named_ = false;       // by another pattern than `*`
};

}  // namespace lumeofs::s3
