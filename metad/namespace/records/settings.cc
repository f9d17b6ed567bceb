// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/settings.h"

#include <algorithm>

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {
namespace {

constexpr uint64_t kFromFileBit = uint64_t{1} << 62;

}  // namespace

std::optional<Setting> Setting::load(const Records& records, const SettingSpec& spec) {
    const DirectiveRow* row = find_row(records, Kind::setting, {}, spec.key);
    if (row == nullptr) return std::nullopt;
    return Setting{spec.key,
                   std::clamp(row->amount & ~kFromFileBit, spec.low, spec.high),
                   (row->amount & kFromFileBit) != 0};
}

RecordChange Setting::save() const {
    return RecordChange({.kind = Kind::setting,
                         .word = std::string(key),
                         .amount = is_from_file ? value | kFromFileBit : value});
}

std::optional<LongestNodeLease> LongestNodeLease::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::setting, {}, kKey);
    if (row == nullptr) return std::nullopt;
    return LongestNodeLease{static_cast<Nanos>(row->amount)};
}

RecordChange LongestNodeLease::save() const {
    return RecordChange({.kind = Kind::setting,
                         .word = std::string(kKey),
                         .amount = static_cast<uint64_t>(length)});
}

}  // namespace lumeofs::metad::record
