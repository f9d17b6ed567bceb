// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/write_fence.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

std::optional<WriteFence> WriteFence::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::write_fence);
    if (row == nullptr) return std::nullopt;
    return WriteFence{row->since};
}

RecordChange WriteFence::save() { return RecordChange({.kind = Kind::write_fence}); }

std::optional<ClusterStop> ClusterStop::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::cluster_stop);
    if (row == nullptr) return std::nullopt;
    return ClusterStop{row->since, row->amount};
}

RecordChange ClusterStop::save(uint64_t number) {
    return RecordChange({.kind = Kind::cluster_stop, .amount = number});
}

bool StopConfirmation::exists(const Records& records, SessionId session) {
    return find_row(records, Kind::stop_confirmed, NodeId{session.value}) != nullptr;
}

std::vector<StopConfirmation> StopConfirmation::load_all(const Records& records) {
    std::vector<StopConfirmation> found;
    for (const DirectiveRow& row : rows_of(records, Kind::stop_confirmed))
        found.push_back({SessionId{row.node.value}});
    return found;
}

RecordChange StopConfirmation::save() const {
    return RecordChange({.kind = Kind::stop_confirmed, .node = NodeId{session.value}});
}

bool MirrorApplying::exists(const Records& records) {
    return find_row(records, Kind::mirror) != nullptr;
}

}  // namespace lumeofs::metad::record
