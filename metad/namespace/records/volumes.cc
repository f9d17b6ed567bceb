// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/volumes.h"

#include "common/wire/codec.h"
#include "metad/namespace/records/row_access.h"
#include "metad/namespace/records/settings.h"

namespace lumeofs::metad::record {
namespace {

bool is_followed(const DirectiveRow& row) {
    if (row.kind == Kind::setting) return row.word != LongestNodeLease::kKey;
    return row.kind == Kind::cluster_stop || row.kind == Kind::maintenance ||
           row.kind == Kind::decommission || row.kind == Kind::removed || row.kind == Kind::speed ||
           row.kind == Kind::format;
}

}  // namespace

std::vector<MapVersion> MapVersion::load_all(const Records& records) {
    std::vector<MapVersion> found;
    for (const DirectiveRow& row : rows_of(records, Kind::map)) {
        auto change = wire::decode<wire::MapChange>(Bytes(row.word.begin(), row.word.end()));
        if (change && change->group <= kLastGroup)
            found.push_back({row.node.value, std::move(*change), row.since});
    }
    return found;
}

RecordChange MapVersion::save() const {
    return RecordChange({.kind = Kind::map,
                         .node = NodeId{version},
                         .word = std::string(as_text(wire::encode<wire::MapChange>(change)))});
}

std::optional<RecordChange> MapVersion::erase(const Records& records) const {
    for (const DirectiveRow& row : rows_of(records, Kind::map)) {
        if (row.node.value == version && row.since == since) return RecordChange(row).as_erasure();
    }
    return std::nullopt;
}

Followed Followed::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::followed);
    if (row == nullptr) return {};
    return {row->amount};
}

RecordChange Followed::save() const {
    return RecordChange({.kind = Kind::followed, .amount = standing});
}

std::optional<FollowStep> next_follow_step(const Records& cluster,
                                           const Records& volume,
                                           const std::function<bool(NodeId)>& knows_chunkd) {
    for (const DirectiveRow& row : all_rows(cluster)) {
        if (!is_followed(row)) continue;
        const DirectiveRow* own = find_row(volume, row.kind, row.node, row.word);
        if (own && own->until == row.until && own->amount == row.amount) continue;
        if (own && row.kind == Kind::format && row.amount < own->amount) continue;
        if (row.kind != Kind::removed) return FollowStep{RecordChange(row)};
        if (knows_chunkd(row.node)) return FollowStep{RecordChange(row), row.node};
    }
    for (const DirectiveRow& row : all_rows(volume)) {
        if (is_followed(row) && row.kind != Kind::format &&
            !find_row(cluster, row.kind, row.node, row.word))
            return FollowStep{RecordChange(row).as_erasure()};
    }
    return std::nullopt;
}

}  // namespace lumeofs::metad::record
