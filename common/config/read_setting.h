// SPDX-License-Identifier: Apache-2.0
// Reads the keys of common/base/settings.h from a configuration.
#pragma once

#include "common/base/settings.h"
#include "common/config/json_config.h"

namespace lumeofs {

// Those of the daemon's settings that the configuration names.
inline SettingValues read_settings(JsonConfig& json, SettingSpec::Daemon daemon) {
    SettingValues given;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != daemon) continue;
        const uint64_t value = json.number(spec.key, spec.fallback, spec.low, spec.high, spec.unit);
        if (json.has(spec.key)) given.set(spec, value);
    }
    return given;
}

}  // namespace lumeofs
