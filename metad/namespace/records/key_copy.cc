// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/key_copy.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

constexpr const char* kKeyCopyWord = "copy";

std::optional<KeyCopy> KeyCopy::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::keys, {}, kKeyCopyWord);
    if (row == nullptr) return std::nullopt;
    return KeyCopy{static_cast<uint16_t>(row->amount), row->since};
}

RecordChange KeyCopy::save() const {
    return RecordChange({.kind = Kind::keys, .word = kKeyCopyWord, .amount = generation});
}

}  // namespace lumeofs::metad::record
