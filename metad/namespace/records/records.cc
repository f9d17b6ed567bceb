// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/records.h"

#include <algorithm>
#include <tuple>

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad {

RecordChange RecordChange::as_erasure() const {
    RecordChange erasure = *this;
    erasure.erases_ = true;
    return erasure;
}

wire::CommandOpUnion RecordChange::command() const {
    wire::ApplyDirectiveT directive;
    directive.kind = row_.kind;
    directive.node = row_.node.value;
    directive.word = row_.word;
    directive.until_ns = row_.until;
    directive.amount = row_.amount;
    directive.withdraw = erases_;
    wire::CommandOpUnion op;
    op.Set(std::move(directive));
    return op;
}

Records records_saved_by(const wire::CommandOpUnion& op) {
    const wire::ApplyDirectiveT* saved = op.AsApplyDirective();
    if (saved == nullptr || saved->withdraw) return {};
    const DirectiveRow row{.kind = saved->kind,
                           .node = NodeId{saved->node},
                           .word = saved->word,
                           .until = saved->until_ns,
                           .amount = saved->amount};
    return Records(std::vector{row});
}

const std::vector<DirectiveRow>& all_rows(const Records& records) { return records.rows_; }

namespace record {

std::span<const DirectiveRow> rows_of(const Records& records, Kind kind) {
    const std::vector<DirectiveRow>& all = all_rows(records);
    return {std::ranges::lower_bound(all, kind, {}, &DirectiveRow::kind),
            std::ranges::upper_bound(all, kind, {}, &DirectiveRow::kind)};
}

const DirectiveRow* find_row(const Records& records,
                             Kind kind,
                             NodeId node,
                             std::string_view word) {
    const std::vector<DirectiveRow>& all = all_rows(records);
    const auto key = [](const DirectiveRow& row) {
        return std::tuple(row.kind, row.node, std::string_view(row.word));
    };
    const std::tuple sought(kind, node, word);
    const auto found = std::ranges::lower_bound(all, sought, {}, key);
    return found == all.end() || key(*found) != sought ? nullptr : &*found;
}

}  // namespace record
}  // namespace lumeofs::metad
