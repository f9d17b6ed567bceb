// SPDX-License-Identifier: Apache-2.0
// Reads a key of common/base/settings.h from a configuration.
#pragma once

#include "common/base/settings.h"
#include "common/config/json_config.h"

namespace lumeofs {

// `given` gets the value if the configuration names the key.
inline uint64_t read_setting(JsonConfig& json, const SettingSpec& spec, SettingValues* given) {
    const uint64_t value = json.number(spec.key, spec.fallback, spec.low, spec.high, spec.unit);
    if (json.has(spec.key)) (*given)[spec.key] = value;
    return value;
}

}  // namespace lumeofs
