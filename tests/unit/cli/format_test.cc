// SPDX-License-Identifier: Apache-2.0
#include <doctest/doctest.h>

#include "cli/ops/ops.h"

namespace lumeofs::cli {

TEST_CASE("a table aligns accented, combining and wide characters") {
    CHECK(table_text(Rows{
              {"abcde", "1"}, {"\u00e9\u00e9", "2"}, {"e\u0301", "3"}, {"\u6570\u636e", "4"}}) ==
          "abcde  1\n\u00e9\u00e9     2\ne\u0301      3\n\u6570\u636e   4\n");
}

TEST_CASE("a table shows values by their keys, and lets no name steer the terminal") {
    const Json items =
        Json::parse(R"([{"free_bytes":2048,"file":{"path":"/a\u001b[2J\n"},"ok":true},{}])");
    CHECK(table_text(items, "FREE=free_bytes FILE=file.path OK=ok") ==
          "FREE     FILE           OK\n"
          "2.0 KiB  /a\\x1b[2J\\x0a  yes\n"
          "-        -              -\n");
}

TEST_CASE("a task says how far it is, or why it waits") {
    Progress task{"repair", "running", "", 10, 30, 0, 1, 84e6};
    CHECK(task_text(task.json()) == "repair: [#####...............] 10 of 40, 84 MB/s, 30 s left");
    task.state = "stuck";
    task.why = "no room";
    CHECK(task_text(task.json()).ends_with("10 of 40, stuck: no room"));
}

TEST_CASE("a group without a leader is told of with those who are missing") {
    const Json status = judge_group({{200, {{"node_id", "master-1"}, {"trouble", "it waits"}}},
                                     {503, {{"address", "b:9100"}}}});
    CHECK(status["health"].text() == "damaged");
    const std::string text = problems_text(status["problems"]);
    for (const char* part : {"NO_LEADER",
                             "1 of 2 servers respond",
                             "master-1: it waits",
                             "start the metadata server at b:9100"}) {
        CHECK_MESSAGE(text.find(part) != std::string::npos, text);
    }
}

}  // namespace lumeofs::cli
