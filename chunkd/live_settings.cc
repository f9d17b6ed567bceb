// SPDX-License-Identifier: Apache-2.0
#include "chunkd/live_settings.h"

#include <algorithm>

#include "common/base/log.h"

namespace lumeofs::chunkd {

bool LiveSettings::follow(const std::string& text) {
    if (text == text_) return false;
    text_ = text;
    stored_ = {};
    const Json values = Json::parse(text);
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::chunkd || values[spec.key].is_null()) continue;
        stored_.set(spec, std::clamp(values[spec.key].number(), spec.low, spec.high));
    }
    LFS_LOG(info, "cluster-wide settings that override the file: {}", text.empty() ? "none" : text);
    return true;
}

Json LiveSettings::account() const {
    Json out;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::chunkd) continue;
        out.set(spec.key,
                {{"value", get(spec)},
                 {"target", get(spec)},
                 {"file", file_.has(spec) ? Json(file_.get(spec)) : Json()},
                 {"is_set", stored_.has(spec)}});
    }
    return out;
}

}  // namespace lumeofs::chunkd
