// SPDX-License-Identifier: Apache-2.0
// The replies of released chunkds are understood, and incomplete ones are refused.
#include "metad/jobs/base/chunkd_queries.h"

#include <doctest/doctest.h>

#include "common/base/words.h"
#include "metad/admin/health/daemon_replies.h"

namespace lumeofs::metad {
namespace {

constexpr NodeId kQueriedNode{4};
constexpr WriteName kListedWrite{Epoch{5}, Incarnation{6}, 7};

Json listed_write(uint64_t sequence) {
    return {{"epoch", "5"}, {"incarnation", "6"}, {"sequence", sequence}};
}

ApiAnswer reply_with(const Json& item, const Json& next = {}) {
    return {
        200,
        {{"id", chunkd_name(kQueriedNode)}, {"items", std::vector<Json>(1, item)}, {"next", next}}};
}

// Each variant of `object` that lacks one key, at any depth.
std::vector<Json> without_one_key(const Json& object) {
    std::vector<Json> variants;
    for (const std::string& dropped : object.keys()) {
        Json rest = Json::object();
        for (const std::string& key : object.keys()) {
            if (key != dropped) rest.set(key, object[key]);
        }
        variants.push_back(rest);
        for (const Json& inner : without_one_key(object[dropped]))
            variants.push_back(Json(rest).set(dropped, inner));
    }
    return variants;
}

template <typename Parse>
void check_item_needs_every_key(Parse parse, const Json& item) {
    REQUIRE(parse(kQueriedNode, reply_with(item)).code() == Errc::ok);
    for (const Json& variant : without_one_key(item)) {
        CAPTURE(variant.compact());
        CHECK(parse(kQueriedNode, reply_with(variant)).code() == Errc::protocol);
    }
}

template <typename Parse>
void check_page_needs_every_key(Parse parse, const Json& item) {
    check_item_needs_every_key(parse, item);
    for (const Json& variant : without_one_key(reply_with(item).json))
        CHECK(!parse(kQueriedNode, {200, variant}));
}

template <typename Parse>
auto parse_needing_every_key(Parse parse, std::string_view text) {
    const Json json = Json::parse(text);
    for (const Json& variant : without_one_key(json)) {
        CAPTURE(variant.compact());
        CHECK(!parse({200, variant}));
    }
    CHECK(parse(api_error(503, "unavailable", "not registered")).code() == Errc::unavailable);
    const auto reply = parse({200, json});
    REQUIRE(reply.code() == Errc::ok);
    return *reply;
}

}  // namespace

TEST_CASE("chunkd queries: old copies") {
    Json item = Json::parse(R"({"id":"11","length_bytes":900,"shard_of":null,"epoch":"8",
        "shrink_epoch":"3","write_epoch":"5","write_incarnation":"6","write_sequence":7})");
    item.merge({{"empty_write", listed_write(7)}, {"same_as", listed_write(2)}});
    check_page_needs_every_key(parse_old_copies, item);
    const OldCopiesPage first = *parse_old_copies(kQueriedNode, reply_with(item, "11"));
    CHECK(first.next.value == 11);
    const OldCopy& copy = first.items.at(0);
    CHECK((copy.id.value == 11 && !copy.shard_of && copy.length_bytes == 900));
    CHECK((copy.epoch.value == 8 && copy.shrink_epoch.value == 3 && copy.applied == kListedWrite));

    item.set("shard_of", "9");
    check_item_needs_every_key(parse_old_copies, item);
    const auto last = parse_old_copies(kQueriedNode, reply_with(item.set("of_a_later_release", 1)));
    REQUIRE(last.code() == Errc::ok);
    CHECK(!last->next);
    const OldCopy& shard = last->items.at(0);
    CHECK((shard.shard_of.value == 9 && shard.empty_write == kListedWrite &&
           shard.same_as.sequence == 2));
}

TEST_CASE("chunkd queries: the inventory") {
    const Json item = {{"at", "0:2:11"},
                       {"id", "11"},
                       {"deleted", true},
                       {"epoch", "8"},
                       {"write", listed_write(7)}};
    check_page_needs_every_key(parse_inventory, item);
    const InventoryPage page = *parse_inventory(kQueriedNode, reply_with(item, "0:2:12"));
    const InventoryItem& one = page.items.at(0);
    CHECK((one.at == "0:2:11" && one.id.value == 11 && one.deleted));
    CHECK((one.epoch.value == 8 && one.applied == kListedWrite && page.next == "0:2:12"));
    CHECK(!parse_inventory(kQueriedNode, reply_with(item))->next);
    CHECK(parse_inventory(NodeId{5}, reply_with(item)).code() == Errc::unavailable);
}

TEST_CASE("chunkd queries: the details of replicas and shards") {
    Json item = Json::parse(R"({"at":"0:0:11","id":"11","deleted":false,"inode":"20","index":1,
        "shrink_epoch":"3","family":"0","complete":true})");
    for (const char* key : {"write", "empty_write", "same_as"}) item.set(key, listed_write(7));
    check_item_needs_every_key(parse_details, item);
    const FoundCopy replica = parse_details(kQueriedNode, reply_with(item))->at(0);
    CHECK((replica.complete && !replica.stripe && replica.position.ino.value == 20));

    const Json shard =
        Json::parse(R"({"number":1,"chunk":"9","k":2,"width":3,"blocks":4,"sealed":"8"})");
    const FoundCopy coded =
        parse_details(kQueriedNode, reply_with(item.set("shard", shard)))->at(0);
    const Stripe stripe = coded.stripe.value_or(Stripe());
    CHECK((coded.shard == 1 && stripe.chunk.value == 9 && stripe.k == 2 && stripe.width() == 3));
    for (const Json& variant : without_one_key(shard))
        CHECK(!parse_details(kQueriedNode, reply_with(item.set("shard", variant))));
}

TEST_CASE("chunkd queries: undeleted replicas and block counts") {
    const Json item = {{"id", "11"}};
    check_item_needs_every_key(parse_undeleted, item);
    CHECK(parse_undeleted(kQueriedNode, reply_with(item))->at(0).value == 11);

    CHECK((parse_block_count({200, {{"blocks", 0}}})->blocks == 0U));
    CHECK((parse_block_count({200, {{"blocks", UINT64_MAX}}})->blocks == kBlocksPerChunk));
    CHECK(!parse_block_count(api_error(404, "not_found", "no such route"))->blocks);
    CHECK(parse_block_count(api_error(503, "unreachable", "timeout")).code() == Errc::unavailable);
    CHECK(parse_block_count({200, Json::object()}).code() == Errc::protocol);
}

TEST_CASE("chunkd queries: verification, garbage, disk figures and release need every key") {
    const auto copy = parse_needing_every_key(
        parse_verified_copy, R"({"bad_blocks":2,"repaired":1,"version":null,"digest":"0a"})");
    CHECK((copy.bad_blocks == 2 && copy.repaired == 1 && !copy.version));
    CHECK(parse_verified_copy(api_error(404, "not_found", "no chunk")).code() == Errc::noent);

    const auto garbage = parse_needing_every_key(parse_garbage, R"({"done":1,"left":2,
        "copies_waiting":3,"bytes_waiting":4,"oldest_at":null,"delay_hours":5,
        "quarantined_bytes":6})");
    CHECK((garbage.left == 2 && garbage.bytes_waiting == 4 && garbage.oldest_at.empty()));

    auto disks = parse_needing_every_key(
        parse_disk_figures,
        R"({"disks":[{"path":"/a","reads":1,"writes":2,"p50_ms":0,"p99_ms":0}]})");
    CHECK(disks["/a"].writes.number() == 2);

    const auto parse = [](const ApiAnswer& answer) {
        return parse_release_reply("datanode-4", answer);
    };
    const auto release = parse_needing_every_key(parse, R"({"id":"datanode-4","release":"1",
        "newest_format":1,"restart_needed":true,"trouble":null,
        "installed":{"release":"2","oldest_format":1,"newest_format":2}})");
    CHECK(release.running.restart_needed);
    CHECK((release.installed && release.installed->newest_format == 2));
    CHECK(parse({200, Json(release.json).set("installed", Json())}).code() == Errc::ok);
}

TEST_CASE("chunkd queries: an incomplete status still reports its other problems") {
    const Json oldest = Json::parse(R"({"release":"1","newest_format":1,"restart_needed":false,
        "start":"9","clock_ms":1,"debug_log":false,"http_address":null,"http_trouble":null,
        "role":"chunkd","is_open":true,"bad_blocks":3,"first_bad_blocks":[],"io_latency_ms":0})");
    CHECK(parse_daemon_status(oldest).completeness.is_ok());
    for (const Json& variant : without_one_key(oldest)) {
        CAPTURE(variant.compact());
        const DaemonStatus status = parse_daemon_status(variant);
        CHECK(status.completeness.is_ok() == variant["role"].is_null());
        CHECK(status.bad_blocks == variant["bad_blocks"].number());
        CHECK(status.is_open == variant["is_open"].flag());
    }
}

}  // namespace lumeofs::metad
