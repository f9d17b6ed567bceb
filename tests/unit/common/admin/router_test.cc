// SPDX-License-Identifier: Apache-2.0
#include "common/admin/router.h"

#include <doctest/doctest.h>

namespace lumeofs {

TEST_CASE("what is missing or of another type reads as nothing") {
    const Json value = Json::parse(R"({"a":[1],"n":"18014398509481985","minus":-1})");
    CHECK(value["b"]["c"].is_null());
    CHECK(value["a"]["c"].number() == 0);
    CHECK(value["n"].number() == 18014398509481985);
    CHECK(value["n"].items().empty());
    CHECK(Json::parse("{").is_null());
    CHECK(!Json::parse(Json("\xff").compact()).is_null());
}

TEST_CASE("a copy of a value keeps its content when the value is changed") {
    Json first = {{"inner", {{"a", 1}}}};
    const Json second = first;
    first["inner"].set("a", 2);
    first.set("b", 3);
    CHECK(second.compact() == R"({"inner":{"a":1}})");
}

TEST_CASE("a request finds its route, or is told why not; orders are noted") {
    std::vector<std::string> noted;
    Router router([&](const ApiRequest& request, const std::string& what) {
        return
            [&noted, line = what + request.caller](const std::string&) { noted.push_back(line); };
    });
    router.add("POST /nodes/*/rest hours",
               Right::operate,
               [](const ApiRequest& request, const ApiDone& done) {
                   LFS_OR_ANSWER(const uint64_t hours, request.number("hours", 4, 1, 9));
                   done({200, request.subject + std::to_string(hours)});
               });
    const auto ask = [&](const ApiRequest& request) {
        ApiAnswer answer{0};
        router.answer(request, [&](const ApiAnswer& given) { answer = given; });
        return answer;
    };
    CHECK(ask({"POST", "/nodes/a/rest", {}, "somebody"}).json.text() == "a4");
    CHECK(noted.at(0).find("somebody") != std::string::npos);
    CHECK(ask({"POST", "/nodes/a/rest", {{"hours", "9"}}}).json.text() == "a9");
    CHECK(ask({"POST", "/nodes/a/rest", {{"hours", 10}}}).status == 400);
    CHECK(ask({"POST", "/nodes/a/rest", {{"huors", 1}}}).status == 400);
    CHECK(ask({"GET", "/nodes/a/rest"}).status == 405);
    for (Role role : kRoles) {
        ApiRequest request{"POST", "/nodes/a/rest"};
        request.from.role = role;
        CHECK(ask(request).status == (role == Role::admin ? 200 : 403));
    }
    CHECK(ask({"POST", "/nodes/a/b/rest"}).status == 404);
}

}  // namespace lumeofs
