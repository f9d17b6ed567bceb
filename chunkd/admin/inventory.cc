// SPDX-License-Identifier: Apache-2.0
#include "chunkd/admin/inventory.h"

#include <fmt/format.h>

#include <sstream>

#include "chunkd/replication/base/restore_hints.h"
#include "chunkd/replication/shards/shard_store.h"
#include "chunkd/store/remains.h"

namespace lumeofs::chunkd {
namespace {

constexpr size_t kInventoryPage = 1'000;

std::string address_text(const store::StoredAt& at) {
    return fmt::format("{}:{}:{}", at.disk, at.trash, at.chunk.value);
}

Result<std::vector<store::StoredAt>> parse_addresses(const Json& list) {
    std::vector<store::StoredAt> addresses;
    std::istringstream items(list.text());
    for (std::string item; std::getline(items, item, ',');) {
        store::StoredAt& at = addresses.emplace_back();
        std::istringstream fields(item);
        char colon = 0;
        fields >> at.disk >> colon >> at.trash >> colon >> at.chunk.value;
        if (address_text(at) != item || addresses.size() > kInventoryPage)
            return Status(Errc::inval, "expected up to 1000 of DISK:TRASH:CHUNK, with commas");
    }
    return addresses;
}

Json summary_json(const store::StoredCopy& copy) {
    return {{"at", address_text(copy.at)},
            {"id", copy.at.chunk.to_string()},
            {"deleted", copy.at.trash != 0},
            {"epoch", copy.meta.epoch.to_string()},
            {"write", write_name_json(copy.meta.applied)}};
}

Json details_json(const store::StoredCopy& copy) {
    const auto hints = replication::RestoreHints::decode(copy.meta.version_vector);
    Json item = summary_json(copy).merge({{"inode", hints.position.ino.to_string()},
                                          {"index", hints.position.index},
                                          {"empty_write", write_name_json(hints.empty_write)},
                                          {"same_as", write_name_json(hints.same_as)},
                                          {"shrink_epoch", copy.meta.shrink_epoch.to_string()}});
    wire::HeldChunkT held;
    replication::describe_shard(copy.meta, &held);
    // Shards store the complement, and name even the family of a chunk that is no copy.
    uint64_t family = copy.meta.lineage.family.value;
    if (held.stripe && family != 0) family = ~family == held.stripe->chunk ? 0 : ~family;
    item.set("family", std::to_string(family));
    if (held.stripe) {
        return item.merge({{"complete", copy.meta.epoch == kShardWhole},
                           {"shard",
                            {{"number", held.shard},
                             {"chunk", std::to_string(held.stripe->chunk)},
                             {"k", held.stripe->k},
                             {"width", held.stripe->nodes.size()},
                             {"blocks", held.stripe->blocks},
                             {"sealed", std::to_string(held.stripe->sealed)}}}});
    }
    // Restored metadata may name the origin of a copy-on-write that has finished since.
    const auto record = replication::decode_record(copy.meta.blob);
    return item.set("complete",
                    record && record->complete && !copy.in_doubt &&
                        (!record->config.origin || copy.has_client_writes));
}

}  // namespace

Json write_name_json(const WriteName& name) {
    return {{"epoch", name.epoch.to_string()},
            {"incarnation", name.incarnation.to_string()},
            {"sequence", name.sequence}};
}

void list_inventory(Here& here, const ApiRequest& request, const ApiDone& done) {
    store::ChunkStore& store = here.driver->store();
    LFS_OR_ANSWER(const auto wanted, parse_addresses(request.arguments["at"]));
    LFS_OR_ANSWER(const auto from, parse_addresses(request.arguments["from"]));
    LFS_OR_ANSWER(const uint64_t group, request.number("group", 0, 0, kLastGroup));
    when_prepared(here, wanted, {}, done, [=, &here, &store] {
        std::vector<Json> items;
        Json next;
        for (const store::StoredAt& at : wanted) {
            if (const auto copy = store::Remains::load(store, at))
                items.push_back(details_json(*copy));
        }
        if (wanted.empty()) {
            const auto page = store::Remains::list(
                store, from.empty() ? store::StoredAt() : from[0], kInventoryPage);
            for (const store::StoredCopy& copy : page) {
                if (group_of(copy.at.chunk) == group) items.push_back(summary_json(copy));
            }
            if (page.size() == kInventoryPage) next = address_text(page.back().at);
        }
        done({200, {{"id", here.name}, {"items", items}, {"next", next}}});
    });
}

void undelete_copies(Here& here, const ApiRequest& request, const ApiDone& done) {
    store::ChunkStore& store = here.driver->store();
    LFS_OR_ANSWER(const auto wanted, parse_addresses(request.arguments["at"]));
    when_prepared(here, wanted, {}, done, [=, &here, &store] {
        for (const ChunkId chunk : store::Remains::undelete(store, wanted)) {
            if (replication::Driver* driver = here.driver_of(group_of(chunk)))
                driver->reload(chunk);
        }
        std::vector<Json> living;  // also by an earlier request whose reply was lost
        for (const store::StoredAt& at : wanted) {
            if (store.has(at.chunk)) living.push_back({{"id", at.chunk.to_string()}});
        }
        done({200, {{"id", here.name}, {"items", living}, {"next", Json()}}});
    });
}

}  // namespace lumeofs::chunkd
