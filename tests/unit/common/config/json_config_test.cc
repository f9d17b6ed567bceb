// SPDX-License-Identifier: Apache-2.0
#include "common/config/json_config.h"

#include <doctest/doctest.h>

using namespace lumeofs;

namespace {

std::string error_of(std::string_view text) {
    auto json = JsonConfig::parse(text, "f.json");
    if (!json.is_ok()) return std::string(json.status().text());
    json->required_number("node_id", 1, 100);
    json->number("port", 9100, 0, 65535);
    json->number("wait", 1, 1, 5, "seconds");
    json->text("zone", "");
    json->texts("data_dir");
    auto log = json->section("log");
    log.choice("level", "info", {"info", "warn"});
    for (JsonConfig& peer : json->sections("peers")) peer.required_text("address");
    return std::string(json->finish().text());
}

}  // namespace

TEST_CASE("values, defaults, lists and sections") {
    auto json = JsonConfig::parse(
        R"({"port": 7, "data_dir": "/a", "more": ["/b", "/c"], "on": true, "log": {"level": "warn"}})",
        "f.json");
    REQUIRE(json.is_ok());
    CHECK(json->number("port", 1, 0, 10) == 7);
    CHECK(json->number("other", 5, 0, 10) == 5);
    CHECK(json->texts("data_dir") == std::vector<std::string>{"/a"});
    CHECK(json->texts("more") == std::vector<std::string>{"/b", "/c"});
    CHECK(json->flag("on", false));
    CHECK(json->section("log").choice("level", "info", {"info", "warn"}) == "warn");
    CHECK(json->finish().is_ok());
}

TEST_CASE("each mistake is one line that names file, key, value and what is allowed") {
    CHECK(error_of(R"({"node_id": 1})") == "");
    CHECK(error_of("{\n  \"node_id\": \n}")
              .starts_with("f.json: is not valid JSON at line 3, column 1: "));
    CHECK(error_of("") == "f.json: is empty; it must be one JSON object");
    CHECK(error_of("[]") == "f.json: must be one JSON object");
    CHECK(error_of(R"({"node_id": 1, "node_id": 2})") == "f.json: \"node_id\" appears twice");
    CHECK(error_of("{}") ==
          "f.json: \"node_id\" is missing; it must be a whole number from 1 to 100");
    CHECK(error_of(R"({"node_id": "x"})") ==
          "f.json: \"node_id\" is \"x\", but must be a whole number from 1 to 100");
    CHECK(error_of(R"({"node_id": 1, "port": -1})") ==
          "f.json: \"port\" is -1, but must be a whole number from 0 to 65535");
    CHECK(error_of(R"({"node_id": 1, "wait": 9})") ==
          "f.json: \"wait\" is 9, but must be a whole number of seconds from 1 to 5");
    CHECK(error_of(R"({"node_id": 1, "log": {"level": "loud"}})") ==
          "f.json: \"log.level\" is \"loud\", but must be one of \"info\", \"warn\"");
    CHECK(error_of(R"({"node_id": 1, "peers": [{}]})") ==
          "f.json: \"peers[0].address\" is missing; it must be a string");
    CHECK(error_of(R"({"node_id": 1, "data_dir": [1]})") ==
          "f.json: \"data_dir\" is [1], but must be a string or a list of strings");
}

TEST_CASE("an unknown key is named before what is missing for it, with the one that was meant") {
    CHECK(error_of(R"({"nodeid": 1})") ==
          "f.json: unknown key \"nodeid\"; did you mean \"node_id\"?");
    CHECK(error_of(R"({"node_id": 1, "log": {"levle": "info"}})") ==
          "f.json: unknown key \"log.levle\"; did you mean \"level\"?");
    CHECK(error_of(R"({"node_id": 1, "log": {"colour": 1}})") ==
          "f.json: unknown key \"log.colour\"; valid keys are: level");
}

TEST_CASE("comments, trailing commas and units") {
    auto json = JsonConfig::parse(
        "\ufeff// ours\r\n{ # \"\r\n"
        R"("text": "/* \" # ,}//", /* [ */ "wait": "30s", "size": "256MiB", "keep": "2w",)"
        R"("address": "::1", "list": ["a",], /**/ })",
        "f.json");
    REQUIRE(json.is_ok());
    CHECK(json->text("text", "") == "/* \" # ,}//");
    CHECK(json->number("wait", 0, 0, UINT64_MAX, "milliseconds") == 30'000);
    CHECK(json->number("size", 0, 0, UINT64_MAX, "bytes") == 256 << 20);
    CHECK(json->number("keep", 0, 0, UINT64_MAX, "days") == 14);
    CHECK(json->host("address") == "[::1]");
    CHECK(json->texts("list") == std::vector<std::string>{"a"});
    CHECK(json->finish().is_ok());
    CHECK(error_of("/*\n*/{,}").starts_with("f.json: is not valid JSON at line 2, column 4"));
    CHECK(error_of("{} /*") == "f.json: has a /* comment that is never closed");
    CHECK(error_of("\xff\xfe{") == "f.json: is UTF-16 or binary; save it as UTF-8");
}

TEST_CASE("an oversized configuration gets a short refusal") {
    CHECK(error_of("{\"node_id\":" + std::string(100'000, '[') + std::string(100'000, ']') + "}") ==
          "f.json: is nested more than 16 levels deep");
    std::string many = "{\"peers\":[";
    for (int i = 0; i < 60'000; ++i) many += "{},";
    CHECK(error_of(many + "{}]}") == "f.json: has more than 60000 objects and lists");
    for (const char* end : {"\":1}", ""}) {
        const std::string error = error_of("{\"" + std::string(90'000, 'k') + end);
        CHECK(error.find("kkk...") != error.npos);
        CHECK(error.size() < 400);
    }
}
