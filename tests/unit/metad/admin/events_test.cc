// SPDX-License-Identifier: Apache-2.0
#include <doctest/doctest.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/history/order_text.h"
#include "metad/admin/routes.h"

namespace lumeofs::metad {

TEST_CASE("events: every admin command has a phrase") {
    for (const Route& route : kRoutes) {
        std::string_view words = route.text;
        ApiRequest request{std::string(take_until(words, ' ')),
                           std::string(take_until(words, ' '))};
        request.subject = "*";
        INFO("add to order_text.cc: " << request.method << " " << request.path);
        if (request.is_order() && !request.is_about_login()) CHECK(!order_text(request).empty());
    }
    ApiRequest quota{"PUT", "/quotas", {{"path", "/a {b}"}, {"limit_bytes", "1G"}}};
    quota.volume = "v";
    CHECK(order_text(quota) == "set the quota of '/a {b}' in the volume v (limit bytes 1G)");
    CHECK(order_text({"DELETE", "/nodes/7", {{"lost", true}}, "", "7"}) == "remove 7 (lost)");
    CHECK(order_text({"POST", "/cluster/stop", {{"enable", false}}}) == "start the cluster");
}

TEST_CASE("events: a flood of commands displaces no problem") {
    EventLog log;
    log.record({"master-1", "NODE_DOWN", "", "a\tb\nc"}, kDay);
    for (size_t i = 0; i < EventLog::kKept + 5; ++i)
        log.record({"master-1", "ORDER", "", ""}, 2 * kDay);
    CHECK(log.journals()[1].lines().size() == EventLog::kKept);
    CHECK(log.list({.kind = "problems"}).json["items"].items().at(0)["text"].text() ==
          "a\\x09b\\x0ac");
}

TEST_CASE("events: those from when the clock was ahead are listed last") {
    EventLog log;
    log.record({"master-1", "ORDER", "", "a"}, kDay);
    log.record({"master-1", "ORDER", "", "b"}, 400 * kDay);
    log.record({"master-1", "NODE_DOWN", "", "c"}, 401 * kDay);
    log.record({"master-1", "ORDER", "", "d"}, 2 * kDay);
    for (const uint64_t limit : {1u, 3u, 10u}) {
        std::string texts;
        for (EventLog::Query query{.limit = limit, .horizon = 3 * kDay}; query.before != 0;) {
            const Json page = log.list(query).json;
            for (const Json& item : page["items"].items()) texts += item["text"].text();
            query.before = static_cast<Nanos>(parse_number(page["next"].text()).value_or(0));
        }
        CHECK(texts == "dacb");
    }
}

TEST_CASE("events: pages list each event once, newest first") {
    EventLog log;
    for (const char* text : {"a", "b", "b"}) log.record({"master-1", "ORDER", "", text}, kDay);
    log.record({"master-1", "LEADER", "", "c"}, kDay);
    for (const std::string node : {"master-2", "master-3", "master-2"})  // as pulled from others
        log.journals()[2].add({5 * kMillisecond, node + "\tLEADER\t\to\t"}, kDay);
    for (uint64_t limit = 2; limit < 8; ++limit) {
        std::string texts;
        for (EventLog::Query query{limit}; query.before != 0;) {
            const Json page = log.list(query).json;
            for (const Json& event : page["items"].items()) texts += event["text"].text();
            query.before = static_cast<Nanos>(page["next"].number());
        }
        CHECK(texts == "cbbaoo");
    }
    CHECK(log.list({.node = "master-2"}).json["items"].items().size() == 1);
}

}  // namespace lumeofs::metad
