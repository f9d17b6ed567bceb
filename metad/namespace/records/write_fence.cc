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
    return ClusterStop{row->since};
}

RecordChange ClusterStop::save() { return RecordChange({.kind = Kind::cluster_stop}); }

bool MirrorApplying::exists(const Records& records) {
    return find_row(records, Kind::mirror) != nullptr;
}

}  // namespace lumeofs::metad::record
