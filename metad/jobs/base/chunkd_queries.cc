// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/base/chunkd_queries.h"
#include <algorithm>
#include "common/base/words.h"
#include "metad/jobs/base/reply_object.h"

namespace lumeofs::metad {
namespace {

WriteName write_name_in(const ReplyObject& name) {
    return {Epoch{name.number("epoch")},
            Incarnation{name.number("incarnation")},
            name.number("sequence")};
}

// Another chunkd may have taken over the address.
template <typename Reply, typename Read>
Result<Reply> parse_reply_from(NodeId node, const ApiAnswer& answer, const Read& read) {
    if (answer.is_ok() && answer.json["id"].text() != chunkd_name(node))
        return Status(Errc::unavailable, "another server has answered at its address");
    return parse_reply<Reply>(answer, read);
}

OldCopy old_copy_in(const ReplyObject& item) {
    OldCopy copy;
    copy.id = ChunkId{item.number("id")};
    copy.shard_of = ChunkId{item.value_or_null("shard_of").number()};
    copy.length_bytes = item.number("length_bytes");
    copy.epoch = Epoch{item.number("epoch")};
    copy.shrink_epoch = Epoch{item.number("shrink_epoch")};
    copy.applied = {Epoch{item.number("write_epoch")},
                    Incarnation{item.number("write_incarnation")},
                    item.number("write_sequence")};
    copy.empty_write = write_name_in(item.object("empty_write"));
    copy.same_as = write_name_in(item.object("same_as"));
    return copy;
}

FoundCopy found_copy_in(NodeId node, const ReplyObject& item) {
    FoundCopy copy;
    copy.node = node;
    copy.at = item.value("at").text();
    copy.id = ChunkId{item.number("id")};
    copy.deleted = item.value("deleted").flag();
    copy.complete = item.value("complete").flag();
    copy.applied = write_name_in(item.object("write"));
    copy.empty_write = write_name_in(item.object("empty_write"));
    copy.same_as = write_name_in(item.object("same_as"));
    copy.family = ChunkId{item.number("family")};
    copy.shrink_epoch = Epoch{item.number("shrink_epoch")};
    copy.position = {InodeId{item.number("inode")}, static_cast<uint32_t>(item.number("index"))};
    if (item.has("shard")) {
        const ReplyObject shard = item.object("shard");
        copy.shard = static_cast<uint32_t>(shard.number("number"));
        Stripe& stripe = copy.stripe.emplace();
        stripe.id = copy.id;
        stripe.k = static_cast<uint32_t>(shard.number("k"));
        stripe.blocks = static_cast<uint32_t>(shard.number("blocks"));
        stripe.nodes.resize(std::min<uint64_t>(shard.number("width"), kMaxShards));
        stripe.chunk = ChunkId{shard.number("chunk")};
        stripe.sealed = Epoch{shard.number("sealed")};
    }
    return copy;
}

}  // namespace

ApiRequest old_copies_query(ChunkId after, ChunkId below) {
    return {"GET", "/backup/copies", {{"after", after.value}, {"below", below.value}}};
}

Result<OldCopiesPage> parse_old_copies(NodeId node, const ApiAnswer& answer) {
    const auto read = [](const ReplyObject& reply, OldCopiesPage& page) {
        for (const ReplyObject& item : reply.items()) page.items.push_back(old_copy_in(item));
        page.next = ChunkId{reply.value_or_null("next").number()};
    };
    return parse_reply_from<OldCopiesPage>(node, answer, read);
}

ApiRequest inventory_query(uint32_t group, const std::string& from) {
    return {"GET", "/backup/inventory", {{"group", group}, {"from", from}}};
}

Result<InventoryPage> parse_inventory(NodeId node, const ApiAnswer& answer) {
    const auto read = [](const ReplyObject& reply, InventoryPage& page) {
        for (const ReplyObject& item : reply.items()) {
            page.items.push_back({item.value("at").text(),
                                  ChunkId{item.number("id")},
                                  item.value("deleted").flag(),
                                  Epoch{item.number("epoch")},
                                  write_name_in(item.object("write"))});
        }
        if (const Json next = reply.value_or_null("next"); !next.is_null()) page.next = next.text();
    };
    return parse_reply_from<InventoryPage>(node, answer, read);
}

ApiRequest details_query(const std::string& addresses) {
    return {"GET", "/backup/inventory", {{"at", addresses}}};
}

Result<std::vector<FoundCopy>> parse_details(NodeId node, const ApiAnswer& answer) {
    const auto read = [node](const ReplyObject& reply, std::vector<FoundCopy>& copies) {
        for (const ReplyObject& item : reply.items()) copies.push_back(found_copy_in(node, item));
    };
    return parse_reply_from<std::vector<FoundCopy>>(node, answer, read);
}

ApiRequest undelete_query(const std::string& addresses) {
    return {"POST", "/backup/undelete", {{"at", addresses}}};
}

Result<std::vector<ChunkId>> parse_undeleted(NodeId node, const ApiAnswer& answer) {
    const auto read = [](const ReplyObject& reply, std::vector<ChunkId>& ids) {
        for (const ReplyObject& item : reply.items()) ids.push_back(ChunkId{item.number("id")});
    };
    return parse_reply_from<std::vector<ChunkId>>(node, answer, read);
}

ApiRequest block_count_query(ChunkId chunk, uint64_t length) {
    return {"GET", "/login/blocks/" + chunk.to_string(), {{"length", length}}};
}

Result<BlockCountReply> parse_block_count(const ApiAnswer& answer) {
    if (answer.status == 404) return BlockCountReply();
    const auto read = [](const ReplyObject& reply, BlockCountReply& count) {
        count.blocks =
            static_cast<uint32_t>(std::min<uint64_t>(reply.number("blocks"), kBlocksPerChunk));
    };
    return parse_reply<BlockCountReply>(answer, read);
}

}  // namespace lumeofs::metad
