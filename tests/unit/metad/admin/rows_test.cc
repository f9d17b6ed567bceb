// SPDX-License-Identifier: Apache-2.0
// No question of the table reads more than 2,000 rows in one task of the loop.
#include "metad/admin/routes.h"
#include "tests/unit/metad/service/one_chunk.h"

namespace lumeofs::metad {

TEST_CASE("no question reads more than 2,000 rows in one task") {
    OneChunk t;
    for (int i = 0; i < 3'000; ++i) t.box.fs.big_file(kRoot, "f" + std::to_string(i), 100);
    t.box.fs.big_file(kRoot, "large", 5'000 * kChunkSize);
    wire::MakeSnapshotT snapshot;
    snapshot.dir = kRoot;
    snapshot.name = "s";
    REQUIRE(t.box.fs.mutate(snapshot).errc == 0);
    t.node(t.lost).reset();
    for (int i = 0; i < 6; ++i) {
        t.box.run(kSecond);
        t.all_beat();
    }
    std::vector<ApiRequest> questions = {{"GET", "/file", {{"path", "/large"}}}};
    for (const char* state : {"short", "missing", "lost"}) {
        questions.push_back({"GET", "/chunks", {{"state", state}, {"limit", 1'000}}});
    }
    questions.push_back({"GET", "/chunks", {{"node", "11"}, {"limit", 1'000}}});
    for (const Route& route : kRoutes) {
        if (!route.text.starts_with("GET ") || route.text.starts_with("GET /file")) continue;
        std::string path(route.text.substr(4, route.text.find(' ', 4) - 4));
        if (path.starts_with("/keys") || path.starts_with("/login/")) continue;  // it has none
        if (path.starts_with("/backup")) continue;                               // nor a folder
        if (path.starts_with("/mirrors/")) continue;                    // nor a second site
        if (path == "/changes" || path == "/changes/cursor") continue;  // nor a change log
        if (path == "/volume-hosts/*") continue;                        // nor a metad with a name
        if (path == "/nodes/*/disks") continue;                         // the chunkd answers it
        if (path == "/volumes/*") path = "/volumes/default";
        if (path.find('*') != path.npos) path.replace(path.find('*'), 1, std::to_string(t.lost));
        questions.push_back({"GET", path});
        if (route.text.find("limit") != path.npos) questions.back().arguments.set("limit", 1'000);
        if (route.text.ends_with(" path")) questions.back().arguments.set("path", "/");
        if (path == "/snapshots/versions") questions.back().arguments.set("path", "/large");
        if (path == "/snapshots/diff") questions.back().arguments.set("path", "/").set("from", "s");
    }
    uint64_t most_of_all = 0;
    for (const ApiRequest& question : questions) {
        INFO(question.path << " " << question.arguments.compact());
        t.all_beat();
        std::optional<ApiAnswer> answer;
        t.box.loop.post([&] { t.box.ask_admin(question, &answer); });
        uint64_t most = 0;
        while (!answer) {
            const uint64_t before = t.box.fs.sm->rows_read();
            REQUIRE(t.box.loop.step());
            most = std::max(most, t.box.fs.sm->rows_read() - before);
        }
        CHECK(answer->status == (question.path == "/raft/leader" ? 503 : 200));  // it has no id
        CHECK(most <= 2'000);
        most_of_all = std::max(most_of_all, most);
    }
    MESSAGE(questions.size() << " questions, at most " << most_of_all << " rows");
    CHECK(most_of_all > 500);
}

}  // namespace lumeofs::metad
