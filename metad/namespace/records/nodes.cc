// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/nodes.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

std::optional<Maintenance> Maintenance::load(const Records& records, NodeId node, Nanos wall_now) {
    const DirectiveRow* row = find_row(records, Kind::maintenance, node);
    if (row == nullptr || row->until <= wall_now) return std::nullopt;
    return Maintenance{node, row->until, row->since};
}

std::vector<Maintenance> Maintenance::load_all(const Records& records) {
    std::vector<Maintenance> found;
    for (const DirectiveRow& row : rows_of(records, Kind::maintenance))
        found.push_back({row.node, row.until, row.since});
    return found;
}

RecordChange Maintenance::save() const {
    return RecordChange({.kind = Kind::maintenance, .node = node, .until = until});
}

std::optional<Decommission> Decommission::load(const Records& records, NodeId node) {
    const DirectiveRow* row = find_row(records, Kind::decommission, node);
    if (row == nullptr) return std::nullopt;
    return Decommission{node, row->amount, row->since};
}

std::vector<Decommission> Decommission::load_all(const Records& records) {
    std::vector<Decommission> found;
    for (const DirectiveRow& row : rows_of(records, Kind::decommission))
        found.push_back({row.node, row.amount, row.since});
    return found;
}

RecordChange Decommission::save() const {
    return RecordChange({.kind = Kind::decommission, .node = node, .amount = chunks_at_start});
}

bool RemovedChunkd::exists(const Records& records, NodeId node) {
    return find_row(records, Kind::removed, node) != nullptr;
}

RecordChange RemovedChunkd::save() const {
    return RecordChange({.kind = Kind::removed, .node = node});
}

bool RetiredMetad::exists(const Records& records, NodeId node) {
    return find_row(records, Kind::retired, node) != nullptr;
}

RecordChange RetiredMetad::save() const {
    return RecordChange({.kind = Kind::retired, .node = node});
}

}  // namespace lumeofs::metad::record
