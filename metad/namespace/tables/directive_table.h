// SPDX-License-Identifier: Apache-2.0
// The stored records (metad/namespace/records): rows only, no policy. There are few.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "common/base/cluster_format.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/recent_rows.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

class DirectiveTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE directive(kind INTEGER, node INTEGER, word BLOB, since INTEGER,"
        " until INTEGER, amount INTEGER, PRIMARY KEY(kind, node, word)) WITHOUT ROWID";
    explicit DirectiveTable(Db& db);
    std::vector<DirectiveRow> all();
    std::vector<DirectiveRow> of_kind(wire::DirectiveKind kind);
    std::vector<std::string> words(wire::DirectiveKind kind, NodeId first, NodeId last);
    bool has(wire::DirectiveKind kind, NodeId node);
    uint64_t amount(wire::DirectiveKind kind);               // of its only row, or 0
    uint64_t amount(wire::DirectiveKind kind, NodeId node);  // of the row without a word, or 0
    ClusterFormat format() { return {amount(wire::DirectiveKind::format)}; }
    // When the cluster first had Feature::chunk_families; nullopt before that.
    std::optional<Nanos> families_since();
    void save(const DirectiveRow& row);
    void remove(wire::DirectiveKind kind, NodeId node, const std::string& word = "");
    // True if a setting was saved or removed since the last call.
    bool take_settings_changed() { return std::exchange(settings_changed_, false); }

private:
    void before_change(wire::DirectiveKind kind, NodeId node);

    Statement all_;
    Statement of_kind_;
    Statement words_;
    Statement has_;
    Statement amount_;
    Statement amount_of_node_;
    Statement replace_;
    Statement delete_;
    // Every mutation asks for the format and the write fence.
    RecentRows<uint64_t> amounts_;  // by kind
    RecentRows<bool> present_;      // by node and kind
    bool settings_changed_ = false;
};

}  // namespace lumeofs::metad
