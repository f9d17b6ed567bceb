// SPDX-License-Identifier: Apache-2.0
// AccessFacts: the state of the keys, gateways and export rules.
// Plain values; thread-compatible.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "metad/admin/health/gateway_facts.h"
#include "metad/namespace/records/cluster.h"

namespace lumeofs::metad {

inline constexpr Nanos kExpiryWarning = 21 * kDay;

struct ExpiringKey {
    uint64_t id = 0;
    std::string name = {};
    Nanos made = 0, expires = 0;
    bool is_mounted = false;  // now, or when it expired
    bool is_replaced = false;

    bool expires_soon(Nanos now) const {
        return now < expires && expires - now < std::min(kExpiryWarning, (expires - made) / 3);
    }
};

struct AccessFacts {
    Nanos now = 0;  // wall clock
    std::vector<ExpiringKey> keys;
    std::vector<GatewayFacts> gateways;
    std::vector<record::FormerMetad> former_metads;  // whose cluster key is still valid
    std::vector<std::string> other_exports;  // metads whose file differs from the rules in force
    bool exports_by_command = false;
    std::string shadowed_export;
};

}  // namespace lumeofs::metad
