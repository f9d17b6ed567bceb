// SPDX-License-Identifier: Apache-2.0
// Records: small replicated facts, such as an administrator's order or the progress of a job.
//
// They are stored as rows of the directive table. Only metad/namespace sees those rows; other code
// uses the typed records of this folder, which all follow one pattern:
//
//     const auto order = record::Decommission::load(leader.records(), node);
//     leader.propose(order->erase(), done);
//
// save() replaces the record with the same key, and erase() removes it if it exists. A field
// `since` is the cluster time of the last save: loading fills it in, and saving ignores it.
// Lists ascend by key. Plain values; thread-compatible.
#pragma once

#include <utility>
#include <vector>

#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

// A copy of all records of one group.
class Records {
public:
    Records() = default;
    // Requires: the rows ascend by kind, node and word.
    explicit Records(std::vector<DirectiveRow> rows) : rows_(std::move(rows)) {}

private:
    friend const std::vector<DirectiveRow>& all_rows(const Records& records);  // row_access.h

    std::vector<DirectiveRow> rows_;
};

// The one record that this command saves; none for any other command.
Records records_saved_by(const wire::CommandOpUnion& op);

// The saving or erasure of one record. It takes effect when its command is applied.
class [[nodiscard]] RecordChange {
public:
    explicit RecordChange(DirectiveRow row) : row_(std::move(row)) {}

    RecordChange as_erasure() const;
    wire::CommandOpUnion command() const;

private:
    DirectiveRow row_;
    bool erases_ = false;
};

}  // namespace lumeofs::metad
