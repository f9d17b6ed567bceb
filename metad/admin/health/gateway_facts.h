// SPDX-License-Identifier: Apache-2.0
// GatewayFacts: the state of one S3 gateway. Plain values; thread-compatible.
#pragma once

#include <string>

#include "common/base/limits.h"

namespace lumeofs::metad {

inline constexpr Nanos kGatewayOfflineAfter = 20 * kSecond;

struct GatewayFacts {
    std::string host = {}, url = {};
    bool has_stopped = false;
    bool has_reported = false;  // to this leader; else the next two are unknown
    std::string release = {};
    Nanos certificate_expiry = 0;  // wall clock; 0: it has none
    Nanos silent = 0;              // at least

    bool is_online() const {
        return has_reported && !has_stopped && silent <= kGatewayOfflineAfter;
    }
    std::string name() const { return "gateway " + url + " on " + host; }
};

}  // namespace lumeofs::metad
