// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/cluster.h"

#include <array>

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {
namespace {

const char* stage_word(KeyStage stage) {
    constexpr std::array kWords{"newest", "current", "oldest"};
    return kWords[static_cast<size_t>(stage)];
}

}  // namespace

ClusterFormat Format::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::format);
    if (row == nullptr) return {};
    return {row->amount};
}

RecordChange Format::save() const { return RecordChange({.kind = Kind::format, .amount = number}); }

std::optional<KeyGeneration> KeyGeneration::load(const Records& records, KeyStage stage) {
    const DirectiveRow* row = find_row(records, Kind::keys, {}, stage_word(stage));
    if (row == nullptr) return std::nullopt;
    return KeyGeneration{stage, static_cast<uint16_t>(row->amount), row->since};
}

RecordChange KeyGeneration::save() const {
    return RecordChange({.kind = Kind::keys, .word = stage_word(stage), .amount = generation});
}

std::vector<FormerMetad> FormerMetad::load_all(const Records& records) {
    std::vector<FormerMetad> found;
    for (const DirectiveRow& row : rows_of(records, Kind::keys)) {
        if (row.node) found.push_back({row.node, row.word, static_cast<uint16_t>(row.amount)});
    }
    return found;
}

RecordChange FormerMetad::save() const {
    return RecordChange({.kind = Kind::keys, .node = node, .word = host, .amount = generation});
}

}  // namespace lumeofs::metad::record
