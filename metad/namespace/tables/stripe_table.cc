// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/stripe_table.h"

#include <algorithm>

namespace lumeofs::metad {

namespace {

std::optional<StripeRow> next_stripe(Statement::Cursor& cursor) {
    if (!cursor.next()) return std::nullopt;
    StripeRow row;
    row.id = cursor.id<ChunkId>(0);
    row.chunk = cursor.id<ChunkId>(1);
    row.k = cursor.u32(2);
    row.blocks = cursor.u32(3);
    row.nodes = unpack_nodes(cursor.blob(4));
    row.sealed = cursor.id<Epoch>(5);
    row.joiner = cursor.id<NodeId>(6);
    row.moving = cursor.u32(7);
    return row;
}

}  // namespace

Bytes pack_nodes(const std::vector<NodeId>& nodes) {
    Bytes bytes(nodes.size() * 8);
    for (size_t i = 0; i < nodes.size(); ++i) put_le(bytes.data() + i * 8, nodes[i].value);
    return bytes;
}

std::vector<NodeId> unpack_nodes(View bytes) {
    std::vector<NodeId> nodes(bytes.size() / 8);
    for (size_t i = 0; i < nodes.size(); ++i) {
        nodes[i] = NodeId{get_le<uint64_t>(bytes.data() + i * 8)};
    }
    return nodes;
}

StripeTable::StripeTable(Db& db, CopyTally& tally, HoldingTable& holdings)
    : tally_(tally),
      holdings_(holdings),
      select_(db, "SELECT * FROM stripe WHERE id=?1"),
      of_chunk_(db, "SELECT * FROM stripe WHERE chunk=?1"),
      insert_(db, "INSERT INTO stripe VALUES(?1,?2,?3,?4,?5,?6,?7,?8)"),
      delete_(db, "DELETE FROM stripe WHERE id=?1"),
      unfinished_(db,
                  "SELECT * FROM stripe INDEXED BY stripe_unfinished WHERE blocks=0 OR joiner<>0"
                  " ORDER BY id LIMIT ?1"),
      of_node_(db,
               "SELECT stripe FROM shard WHERE node=?1 AND stripe>?2 AND stripe<=?3"
               " ORDER BY stripe LIMIT ?4"),
      put_shard_(db, "INSERT INTO shard VALUES(?1,?2)"),
      delete_shard_(db, "DELETE FROM shard WHERE node=?1 AND stripe=?2") {}

std::vector<NodeId> StripeTable::holders(const StripeRow& row) {
    std::vector<NodeId> nodes = row.nodes;
    if (row.joiner) nodes.push_back(row.joiner);
    return nodes;
}

std::optional<StripeRow> StripeTable::load(ChunkId id) {
    Statement::Cursor cursor = select_.start(id);
    return next_stripe(cursor);
}

std::optional<StripeRow> StripeTable::of_chunk(ChunkId chunk) {
    Statement::Cursor cursor = of_chunk_.start(chunk);
    return next_stripe(cursor);
}

void StripeTable::save(const StripeRow& row) {
    if (const auto before = load(row.id)) remove(*before);
    if (!row.is_job()) tally_.add(row.chunk, row.m() + 1, 1);
    insert_.run(row.id,
                row.chunk,
                row.k,
                row.blocks,
                pack_nodes(row.nodes),
                row.sealed,
                row.joiner,
                row.moving);
    for (NodeId node : holders(row)) {
        put_shard_.run(node, row.id);
        holdings_.add(node, row.id);
    }
}

void StripeTable::remove(const StripeRow& row) {
    delete_.run(row.id);
    if (!row.is_job()) tally_.add(row.chunk, row.m() + 1, -1);
    for (NodeId node : holders(row)) {
        delete_shard_.run(node, row.id);
        holdings_.remove(node, row.id);
    }
}

std::vector<ChunkId> StripeTable::of_node(NodeId node, ChunkId after, ChunkId end, uint32_t limit) {
    std::vector<ChunkId> found;
    Statement::Cursor cursor =
        of_node_.start(node, after, std::min<uint64_t>(end.value, INT64_MAX), limit);
    while (cursor.next()) found.push_back(cursor.id<ChunkId>(0));
    return found;
}

std::vector<StripeRow> StripeTable::unfinished(uint32_t limit) {
    std::vector<StripeRow> found;
    Statement::Cursor cursor = unfinished_.start(limit);
    while (auto row = next_stripe(cursor)) found.push_back(std::move(*row));
    return found;
}

}  // namespace lumeofs::metad
