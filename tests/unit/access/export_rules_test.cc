// SPDX-License-Identifier: Apache-2.0
// Export rules hold under every leader (X1), whether they come from files or from commands.
#include "metad/leader/export_rules.h"

#include <sys/stat.h>

#include "common/base/words.h"
#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

using metad::ExportRules;

const ExportRules kElsewhere = {{"192.168.0.0/16"}}, kNearby = {{"10.0.0.0/8"}};

struct ThreeFiles : Locked {
    ThreeFiles() : Locked(1, 3) {}

    void reload(size_t i, const ExportRules& rules) {
        servers().metad(i).metad->set_exports(rules);
        run_for(20 * kSecond);
    }
    bool admits_under(size_t i) {
        REQUIRE(order({"POST", "/raft/transfer-leadership", {{"to", i + 1}}}).is_ok());
        run_for(kSecond);
        REQUIRE(leader() == i);
        Intruder client(*this, key);
        const Errc entered = client.enter();
        REQUIRE((entered == Errc::ok || entered == Errc::acces));
        client.tell(wire::CloseSessionT());
        return entered == Errc::ok;
    }

    const auth::Token key = token({{"name", "web"}, {"root", true}});
};

TEST_CASE_FIXTURE(ThreeFiles, "export rules: those of one file hold under every leader") {
    REQUIRE(admits_under(2));
    reload(0, kElsewhere);
    for (const size_t i : {2U, 1U, 0U}) CHECK(!admits_under(i));
    reload(1, kElsewhere);
    CHECK(!reports("CONFIG_"));
    reload(1, kNearby);
    CHECK(reports("differ from the file of master-1"));
    CHECK(admits_under(0));
    reload(1, kElsewhere);
    reload(0, {});
    CHECK(!admits_under(0));
    reload(1, {});
    CHECK(admits_under(2));
}

TEST_CASE_FIXTURE(ThreeFiles,
                  "export rules: they survive the replacement of the host with the file") {
    reload(0, kElsewhere);
    REQUIRE(!admits_under(1));
    empty_metad(0);
    run_for(20 * kSecond);
    REQUIRE(order({"POST", "/raft/members/1/readmit"}).is_ok());
    run_for(20 * kSecond);
    CHECK(!admits_under(0));
}

TEST_CASE_FIXTURE(ThreeFiles,
                  "export rules: commands reach running mounts and override the files") {
    reload(0, kNearby);
    const auto client = mount(key);
    REQUIRE(order({"PUT", "/exports", {{"network", "10.0.0.0/16"}, {"ro", true}, {"anyway", true}}})
                .is_ok());
    run_for(20 * kSecond);
    CHECK(client->create("a").code() == Errc::rofs);
    CHECK(reports("CONFIG_OVERRIDDEN"));
    change_leader();
    run_for(20 * kSecond);
    CHECK(client->create("a").code() == Errc::rofs);
    reload(0, kNearby);
    REQUIRE(order({"POST", "/exports/reset"}).json["items"].items().size() == 1);
    run_for(3 * kBeat);
    CHECK(client->create("a").is_ok());
}

TEST_CASE_FIXTURE(ThreeFiles, "export rules: taking rights from a mount needs confirmation") {
    const auto put = [this](Json rule) {
        return order({"PUT", "/exports", rule.set("network", "10.0.0.0/8")}).status;
    };
    const auto reader = mount(token({{"name", "reader"}, {"ro", true}}));
    CHECK(put({{"ro", true}}) == 200);
    CHECK(put({{"squash", "none"}}) == 200);
    const auto squashed = mount(token({{"name", "squashed"}}));
    CHECK(put({{"ro", true}}) == 409);
    CHECK(put({{"squash", "all"}}) == 409);
    CHECK(put({{"squash", "root"}}) == 200);
    CHECK(put({{"squash", "none"}}) == 200);
    const auto root = mount(key);
    CHECK(put({{"squash", "root"}}) == 409);
}

TEST_CASE_FIXTURE(ThreeFiles, "export rules: invalid and risky changes are refused") {
    const auto client = mount(key);
    const auto put = [this](const Json& rule) { return order({"PUT", "/exports", rule}).status; };
    CHECK(put({{"network", "10.0.0.0/33"}}) == 400);
    CHECK(put({{"network", "10.0.0.0/8"}, {"path", "/a/../b"}}) == 400);
    CHECK(put({{"network", "10.0.0.0/8"}, {"ro", "ture"}}) == 400);
    CHECK(put({{"network", "10.0.0.0/8"}, {"path", "/absent"}}) == 404);
    CHECK(put({{"network", "192.168.0.0/16"}}) == 409);
    CHECK(put({{"network", "192.168.0.0/16"}, {"anyway", true}}) == 200);
    CHECK(order({"DELETE", "/exports", {{"network", "10.0.0.0/8"}}}).status == 404);
    CHECK(order({"DELETE", "/exports", {{"network", "192.168.0.0/16"}}}).status == 409);
    CHECK(order({"POST", "/exports/reset"}).status == 409);
    CHECK(!admits_under(1));
}

TEST_CASE_FIXTURE(ThreeFiles,
                  "export rules: a poll of the files does not bring deleted ones back") {
    const auto set_all = [this](const ExportRules& rules) {
        for (size_t i = 0; i < 3; ++i) servers().metad(i).metad->set_exports(rules);
    };
    const auto has_rule = [this] {
        return !order({"GET", "/exports"}).json["items"].items().empty();
    };
    bool resets = false;
    SUBCASE("after a reload") {}
    SUBCASE("after a reset") { resets = true; }
    // The rounds drift against the poll, so that it falls into each part of one.
    for (int round = 0; round < 25; ++round) {
        CAPTURE(round);
        set_all(kNearby);
        run_for(resets ? 6 * kSecond : 900 * kMillisecond);
        set_all({});
        if (resets) REQUIRE(order({"POST", "/exports/reset", {{"anyway", true}}}).is_ok());
        bool was_gone = resets;
        for (int i = 0; i < 37; ++i, run_for(kSecond / 5)) {
            REQUIRE(!(was_gone && has_rule()));
            was_gone = !has_rule();
        }
        REQUIRE(was_gone);
    }
}

TEST_CASE("export rules: without authentication, no command overrides the files") {
    Cluster open(1, 3);
    open.run_for(10 * kSecond);
    open.servers().metad(open.leader()).metad->set_exports(kElsewhere);
    CHECK(open.admin({"PUT", "/exports", {{"network", "10.0.0.0/8"}}}, open.leader()).status ==
          403);
    open.run_for(5 * kSecond);
    const ApiAnswer reset =
        open.admin({"POST", "/exports/reset", {{"anyway", true}}}, open.leader());
    CHECK(reset.json["source"].text() == "files");
    REQUIRE(reset.json["items"].items().size() == 1);
    CHECK(reset.json["items"].items()[0]["network"].text() == kElsewhere[0].network);
}

TEST_CASE("export rules: the file of a replaced host is no edit, except after a restore") {
    const NodeId one{1}, two{2};
    const auto table = metad::follow_files({}, {{one, "a", kElsewhere}, {two, "b", kElsewhere}});
    const auto replaced = metad::follow_files(table, {{one, "a", kElsewhere}, {two, "c", kNearby}});
    CHECK((metad::rules_in_force(replaced, two, kNearby) == kElsewhere));
    CHECK((metad::follow_files(table, {{one, "d", kNearby}}).rules == kNearby));
}

TEST_CASE("export rules: a narrower network goes before a wider one with a subtree") {
    ExportRules rules = {{"10.1.7.9", "/home"}, {"10.1.0.0/16", "/home"}};
    metad::put_rule(rules, {"10.1.7.0/24", "/", true});
    CHECK(metad::matching_rule(rules, "10.1.7.1:1", "default")->read_only);
    CHECK(!metad::matching_rule(rules, "10.1.7.9:1", "default")->read_only);
}

TEST_CASE("export rules: a shadowed rule never matches, and a rule that is put always can") {
    const char* networks[] = {"::/0", "10.0.0.0/8", "10.1.0.0/17", "10.1.0.1", "10.1.128.0/17"};
    const char* volumes[] = {"", "default", "v"};
    size_t shadowed = 0;
    for (uint64_t seed = 1; seed <= 300; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        const auto any_rule = [&] {
            return metad::ExportRule{networks[random.next() % 5],
                                     random.chance(1, 2) ? "/" : "/a",
                                     false,
                                     {},
                                     volumes[random.next() % 3]};
        };
        ExportRules rules = {any_rule(), any_rule(), any_rule()};
        const metad::ExportRule added = any_rule();
        metad::put_rule(rules, added);
        const auto shadowing = metad::shadowing_rules(rules);
        std::set<const metad::ExportRule*> matched;
        for (const char* address :
             {"[fd00::1]:1", "10.2.0.1:1", "10.1.0.2:1", "10.1.0.1:1", "10.1.128.1:1"}) {
            for (const char* volume : {"default", "v", "w"})
                matched.insert(metad::matching_rule(rules, address, volume));
        }
        for (size_t i = 0; i < rules.size(); ++i) {
            CHECK(matched.contains(&rules[i]) == !shadowing[i]);
            CHECK(!(rules[i] == added && shadowing[i]));
            shadowed += shadowing[i] ? 1U : 0U;
        }
    }
    CHECK(shadowed > 0);
    CHECK(metad::normal_export_path("//a/./..b/") == "/a/..b");
    CHECK(!metad::normal_export_path("a"));
}

}  // namespace
}  // namespace lumeofs::client_test
