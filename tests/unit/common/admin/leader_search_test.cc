// SPDX-License-Identifier: Apache-2.0
#include "common/admin/leader_search.h"

#include <doctest/doctest.h>

#include <map>

#include "tests/unit/fake_loop.h"

namespace lumeofs {
namespace {

// An address without an entry in `answers` is silent, and its question times out.
struct ScriptedMetads {
    FakeLoop loop;
    Nanos began = loop.now();
    std::map<std::string, ApiAnswer> answers;
    std::map<std::string, int> questions;
    std::vector<std::string> former_members;

    LeaderSearchResult search(const std::vector<std::string>& metads, Nanos patience) {
        const auto ask = [this](const std::string& address, const ApiDone& done) {
            ++questions[address];
            const bool is_silent = !answers.contains(address);
            const ApiAnswer answer = is_silent
                                         ? api_error(503, "unreachable", address + " is silent")
                                         : answers[address];
            loop.after(is_silent ? 2 * kSecond : kMillisecond, [done, answer] { done(answer); });
        };
        std::vector<LeaderSearchResult> results;
        find_leader(loop, {ask, metads, former_members, began + patience}, [&](const auto& result) {
            results.push_back(result);
            took = loop.now() - began;
        });
        REQUIRE(loop.run_until([&] { return !results.empty(); }));
        const auto asked = questions;
        loop.run_for(kMinute);
        CHECK(questions == asked);
        REQUIRE(results.size() == 1);
        return results[0];
    }

    Nanos took = 0;
};

TEST_CASE("a silent metad does not delay the news of an election") {
    ScriptedMetads metads;
    metads.answers = {{"a", not_leader("")}, {"b", not_leader("")}};
    metads.loop.after(2500 * kMillisecond, [&] { metads.answers["b"] = {}; });
    CHECK(metads.search({"a", "b", "silent"}, 4 * kSecond).address == "b");
    CHECK(metads.took < 2700 * kMillisecond);
    CHECK(metads.questions["a"] <= 27);
}

TEST_CASE("the search for a leader outlasts a stall of all metads once one has answered") {
    ScriptedMetads metads;
    metads.answers = {{"a", not_leader("")}};
    metads.loop.after(kSecond, [&] { metads.answers.clear(); });
    metads.loop.after(10 * kSecond, [&] { metads.answers["b"] = {}; });
    CHECK(metads.search({"a", "b"}, 30 * kSecond).address == "b");
}

TEST_CASE("a leader is found through the metad that names it, or as a former member") {
    ScriptedMetads metads;
    metads.answers = {{"leader", {}}};
    SUBCASE("named") { metads.answers["given"] = not_leader("leader"); }
    SUBCASE("former member") { metads.former_members = {"leader"}; }
    CHECK(metads.search({"given"}, 0).address == "leader");
}

TEST_CASE("a search without a leader ends at its deadline and names each reason") {
    ScriptedMetads metads;
    metads.answers = {{"a", not_leader("")}, {"b", api_error(404, "not_found", "no such path")}};
    const LeaderSearchResult result = metads.search({"a", "b", "c"}, 5 * kSecond);
    CHECK(result.address.empty());
    CHECK(result.reasons == "a is not the leader; b is not a metadata server; c is silent");
    CHECK(metads.took >= 5 * kSecond);
    CHECK(metads.took < 5200 * kMillisecond);
}

TEST_CASE("a search that no metad answers asks each address once") {
    ScriptedMetads metads;
    metads.answers = {{"a", api_error(403, "forbidden", "wrong key")}};
    const LeaderSearchResult result = metads.search({"a", "b"}, 30 * kSecond);
    CHECK(!result.metad_answered);
    CHECK(result.refusal.value_or(ApiAnswer{}).error_text() == "wrong key");
    CHECK(metads.questions == std::map<std::string, int>{{"a", 1}, {"b", 1}});
}

}  // namespace
}  // namespace lumeofs
