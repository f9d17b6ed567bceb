// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/directive_table.h"

namespace lumeofs::metad {

DirectiveTable::DirectiveTable(Db& db)
    : all_(db, "SELECT * FROM directive ORDER BY kind, node, word"),
      of_kind_(db, "SELECT * FROM directive WHERE kind=?1 ORDER BY node, word"),
      words_(db,
             "SELECT word FROM directive WHERE kind=?1 AND node BETWEEN ?2 AND ?3 ORDER BY node"),
      has_(db, "SELECT 1 FROM directive WHERE kind=?1 AND node=?2"),
      amount_(db, "SELECT amount FROM directive WHERE kind=?1"),
      amount_of_node_(db, "SELECT amount FROM directive WHERE kind=?1 AND node=?2 AND word=?3"),
      replace_(db,
               "INSERT INTO directive VALUES(?1,?2,?3,?4,?5,?6) ON CONFLICT(kind, node, word)"
               " DO UPDATE SET since=?4, until=?5, amount=?6"),
      delete_(db, "DELETE FROM directive WHERE kind=?1 AND node=?2 AND word=?3"),
      amounts_(db),
      present_(db) {}

static std::vector<DirectiveRow> read_directives(Statement::Cursor cursor) {
    std::vector<DirectiveRow> found;
    while (cursor.next()) {
        found.push_back({static_cast<wire::DirectiveKind>(cursor.u32(0)),
                         cursor.id<NodeId>(1),
                         cursor.text(2),
                         cursor.i64(3),
                         cursor.i64(4),
                         cursor.u64(5)});
    }
    return found;
}

std::vector<DirectiveRow> DirectiveTable::all() { return read_directives(all_.start()); }

std::vector<DirectiveRow> DirectiveTable::of_kind(wire::DirectiveKind kind) {
    return read_directives(of_kind_.start(static_cast<uint32_t>(kind)));
}

std::vector<std::string> DirectiveTable::words(wire::DirectiveKind kind,
                                               NodeId first,
                                               NodeId last) {
    std::vector<std::string> found;
    for (Statement::Cursor row = words_.start(static_cast<uint32_t>(kind), first, last);
         row.next();)
        found.push_back(row.text(0));
    return found;
}

bool DirectiveTable::has(wire::DirectiveKind kind, NodeId node) {
    const auto number = static_cast<uint32_t>(kind);
    return *present_.load({node.value, number}, [&] { return has_.start(number, node).next(); });
}

uint64_t DirectiveTable::amount(wire::DirectiveKind kind) {
    const auto number = static_cast<uint32_t>(kind);
    return *amounts_.load({number}, [&] {
        Statement::Cursor cursor = amount_.start(number);
        return cursor.next() ? cursor.u64(0) : 0;
    });
}

uint64_t DirectiveTable::amount(wire::DirectiveKind kind, NodeId node) {
    const std::string no_word;
    Statement::Cursor cursor = amount_of_node_.start(static_cast<uint32_t>(kind), node, no_word);
    return cursor.next() ? cursor.u64(0) : 0;
}

std::optional<Nanos> DirectiveTable::families_since() {
    for (const DirectiveRow& row : of_kind(wire::DirectiveKind::format)) {
        if (ClusterFormat{row.amount}.has(Feature::chunk_families)) return row.since;
    }
    return std::nullopt;
}

void DirectiveTable::before_change(wire::DirectiveKind kind, NodeId node) {
    settings_changed_ |= kind == wire::DirectiveKind::setting;
    amounts_.forget({static_cast<uint32_t>(kind)});
    present_.forget({node.value, static_cast<uint32_t>(kind)});
}

void DirectiveTable::save(const DirectiveRow& row) {
    before_change(row.kind, row.node);
    replace_.run(
        static_cast<uint32_t>(row.kind), row.node, row.word, row.since, row.until, row.amount);
}

void DirectiveTable::remove(wire::DirectiveKind kind, NodeId node, const std::string& word) {
    before_change(kind, node);
    delete_.run(static_cast<uint32_t>(kind), node, word);
}

}  // namespace lumeofs::metad
