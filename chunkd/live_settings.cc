// SPDX-License-Identifier: Apache-2.0
#include "chunkd/live_settings.h"

#include <algorithm>

#include "common/base/log.h"

namespace lumeofs::chunkd {

LiveSettings::LiveSettings(const ChunkdConfig& file)
    : given_(file.given_settings),
      configured_{{setting::kReservePercent.key, file.reserve_percent},
                  {setting::kGcKeepPercent.key, file.gc_keep_percent},
                  {setting::kScrubRate.key, file.scrub_rate_mbps}} {}

uint64_t LiveSettings::value_of(const SettingSpec& spec) const {
    if (stored_.contains(spec.key)) return stored_.at(spec.key);
    return (given_.contains(spec.key) ? given_ : configured_).at(spec.key);
}

bool LiveSettings::follow(const std::string& text, ChunkdConfig* config) {
    if (text == text_) return false;
    text_ = text;
    stored_.clear();
    const Json values = Json::parse(text);
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::chunkd || values[spec.key].is_null()) continue;
        stored_[spec.key] = std::clamp(values[spec.key].number(), spec.low, spec.high);
    }
    LFS_LOG(info, "cluster-wide settings that override the file: {}", text.empty() ? "none" : text);
    config->reserve_percent = static_cast<uint32_t>(value_of(setting::kReservePercent));
    config->gc_keep_percent = static_cast<uint32_t>(value_of(setting::kGcKeepPercent));
    config->scrub_rate_mbps = usable_scrub_rate(value_of(setting::kScrubRate));
    return true;
}

Json LiveSettings::account() const {
    Json out;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::chunkd) continue;
        out.set(spec.key,
                {{"value", value_of(spec)},
                 {"target", value_of(spec)},
                 {"file", given_.contains(spec.key) ? Json(given_.at(spec.key)) : Json()},
                 {"is_set", stored_.contains(spec.key)}});
    }
    return out;
}

}  // namespace lumeofs::chunkd
