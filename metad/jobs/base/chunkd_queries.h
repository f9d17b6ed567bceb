// SPDX-License-Identifier: Apache-2.0
// The queries that jobs send to the admin routes of chunkds, and their replies as structs.
//
// Json reads a missing key as 0, which would make a replica look empty or a list complete. A reply
// therefore fails with Errc::protocol if it lacks a key that every release sends on that route.
// Keys that a release has added to an existing route are optional, and unknown keys are ignored.
// An error reply fails with Errc::unavailable, as does a reply from a chunkd other than `node`.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>
#include "common/admin/api.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

// --- the replicas and shards of earlier generations ----------------------------------------------

struct OldCopy {
    ChunkId id;
    ChunkId shard_of;  // 0 for a replica
    uint64_t length_bytes = 0;
    Epoch epoch, shrink_epoch;
    WriteName applied;
    WriteName empty_write, same_as;  // see EmptyWrites
};
struct OldCopiesPage {
    std::vector<OldCopy> items;
    ChunkId next;  // 0 on the last page
};
ApiRequest old_copies_query(ChunkId after, ChunkId below);
Result<OldCopiesPage> parse_old_copies(NodeId node, const ApiAnswer& answer);

// --- all replicas and shards of a group, including the trash -------------------------------------

struct InventoryItem {
    std::string at;  // its address on that node
    ChunkId id;
    bool deleted = false;
    Epoch epoch;
    WriteName applied;
};
struct InventoryPage {
    std::vector<InventoryItem> items;
    std::optional<std::string> next;
};
ApiRequest inventory_query(uint32_t group, const std::string& from);  // "": the first page
Result<InventoryPage> parse_inventory(NodeId node, const ApiAnswer& answer);

// --- some of those, by their addresses, separated by commas --------------------------------------

struct FoundCopy {
    NodeId node;
    std::string at;        // its address on that node
    ChunkId id;            // of the chunk, or of the stripe
    bool deleted = false;  // it is in the trash
    bool complete = false;
    WriteName applied;
    WriteName empty_write, same_as;  // see EmptyWrites
    Epoch shrink_epoch;
    ChunkId family;
    FilePosition position;
    std::optional<Stripe> stripe;  // of a shard; its nodes are 0
    uint32_t shard = 0;
};
ApiRequest details_query(const std::string& addresses);
Result<std::vector<FoundCopy>> parse_details(NodeId node, const ApiAnswer& answer);

ApiRequest undelete_query(const std::string& addresses);
Result<std::vector<ChunkId>> parse_undeleted(NodeId node, const ApiAnswer& answer);

// --- the allocated blocks in the first `length` bytes of a replica -------------------------------

struct BlockCountReply {
    std::optional<uint32_t> blocks;  // none: the chunkd lacks the replica, or the route
};
ApiRequest block_count_query(ChunkId chunk, uint64_t length);
Result<BlockCountReply> parse_block_count(const ApiAnswer& answer);

}  // namespace lumeofs::metad
