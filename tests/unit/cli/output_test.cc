// SPDX-License-Identifier: Apache-2.0
// The text and exit status of commands, against a scripted metad on the loopback interface.
#include <doctest/doctest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <climits>
#include <cstdio>
#include <optional>

#include "cli/ops/ops.h"
#include "common/admin/router.h"
#include "common/env/real_loop.h"
#include "common/rpc/nng_transport.h"
#include "common/rpc/server.h"

namespace lumeofs::cli {
namespace {

class ScriptedMetad {
public:
    explicit ScriptedMetad(const std::string& host = "127.0.0.1") {
        reply("GET /raft/leader", R"({"leader_id": "master-1"})");
        RpcServerEvents events;
        events.on_request = [this](RpcPeer& peer, const RpcRequest& request) {
            router_.on_request(request, peer);
        };
        Hello hello;
        hello.role = Role::metad;
        loop_.run_and_wait([&] {
            server_.emplace(loop_, transport_, events);
            if (server_->listen(host + ":0", hello).is_ok()) address = server_->address();
        });
        REQUIRE(!address.empty());
    }
    ~ScriptedMetad() {
        loop_.run_and_wait([this] { server_.reset(); });
        loop_.stop();
    }

    void serve(std::string_view route, const std::function<ApiAnswer(const Json&)>& answer) {
        const bool is_query = route.starts_with("GET") && !route.starts_with("GET /debug/");
        router_.add(route,
                    is_query ? Right::view : Right::admin,
                    [answer](const ApiRequest& request, const ApiDone& done) {
                        done(answer(request.arguments));
                    });
    }
    void reply(std::string_view route, const std::string& json) {
        serve(route, [json](const Json&) { return ApiAnswer{200, Json::parse(json)}; });
    }

    int run(Run& command, const Json& given = {}) {
        std::fflush(stdout);
        const int file = memfd_create("output", 0), saved_out = dup(1), saved_error = dup(2);
        dup2(file, 1);
        dup2(file, 2);
        Call call(given, {address});
        const int status = command(call);
        dup2(saved_out, 1);
        dup2(saved_error, 2);
        output_.resize(4'096);
        output_.resize(static_cast<size_t>(pread(file, output_.data(), output_.size(), 0)));
        for (const int descriptor : {file, saved_out, saved_error}) close(descriptor);
        return status;
    }
    bool printed(std::string_view part) const { return output_.find(part) != std::string::npos; }

    std::string address;

private:
    RealLoop loop_;
    NngTransport transport_{loop_};
    Router router_{[](const ApiRequest&, const std::string&) { return [](const std::string&) {}; }};
    std::optional<RpcServer> server_;
    std::string output_;
};

}  // namespace

TEST_CASE("output: file info names the layout of each chunk") {
    ScriptedMetad metad;
    metad.reply("GET /file path", R"({"chunks": [
        {"wanted": 3, "replicas": [{"role": "primary"}, {"role": "secondary"}]},
        {"wanted": 3, "replicas": [{"role": "data"}, {"role": "data"}, {"role": "parity",
            "node_id": "datanode-3", "state": "online"}, {"role": "joining"}]}]})");
    CHECK(metad.run(show_file, {{"file", "/f"}}) == 0);
    CHECK(metad.printed(" replica:3 "));
    CHECK(metad.printed(" ec:2+1 "));
    CHECK(metad.printed("datanode-3(parity)"));
}

TEST_CASE("output: doctor suspects a firewall only if a server gives no answer") {
    ScriptedMetad metad;
    metad.reply("GET /nodes", R"({"items": [{"address": ")" + metad.address + R"("}]})");
    metad.reply("GET /status", "{}");
    metad.reply("GET /cluster/health", R"({"problems": []})");
    Json no_answer = false;
    int failures = INT_MAX;
    SUBCASE("it is silent") { no_answer = true; }
    SUBCASE("it refuses") {}
    SUBCASE("a server of 0.4.0 cannot tell") { no_answer = Json(); }
    SUBCASE("it has just joined") { failures = 1; }
    metad.serve("GET /debug/link address", [=, tries = std::make_shared<int>()](const Json&) {
        return ApiAnswer{200, {{"reached", ++*tries > failures}, {"no_answer", no_answer}}};
    });
    CHECK(metad.run(doctor) == (failures == 1 ? 0 : 1));
    CHECK(metad.printed("LINK_BROKEN") == (failures != 1));
    CHECK(metad.printed("firewall") == (no_answer.is_null() || no_answer.flag()));
}

TEST_CASE("output: status --nagios warns of a dead gateway, but not of other notices") {
    ScriptedMetad metad;
    Json problem = {{"code", "GATEWAY_DOWN"}, {"severity", "info"}};
    int level = 0;
    SUBCASE("a gateway") { level = 1; }
    SUBCASE("muted") { problem.set("muted_until_at", "tomorrow"); }
    SUBCASE("another notice") { problem.set("code", "MAINTENANCE"); }
    metad.reply("GET /cluster/status",
                R"({"health": "healthy", "problems": [)" + problem.compact() + "]}");
    CHECK(metad.run(show_status, {{"nagios", true}}) == level);
    CHECK(metad.printed(level == 0 ? "LUMEOFS OK" : "LUMEOFS WARNING"));
}

TEST_CASE("output: doctor fails for a problem, but not for advice or a muted problem") {
    ScriptedMetad metad;
    metad.reply("GET /nodes", R"({"items": [{"address": ")" + metad.address + R"("}]})");
    metad.reply("GET /debug/link address", R"({"reached": true})");
    metad.reply(
        "GET /status",
        R"({"disks": [{"path": "/a", "file_system": 1}, {"path": "/b", "file_system": 1}]})");
    std::string problems;
    int status = 0;
    SUBCASE("advice") {}
    SUBCASE("muted") { problems = R"({"severity": "warning", "muted_until_at": "tomorrow"})"; }
    SUBCASE("a problem") {
        problems = R"({"severity": "warning"})";
        status = 1;
    }
    metad.reply("GET /cluster/health", R"({"problems": [)" + problems + "]}");
    CHECK(metad.run(doctor) == status);
    CHECK(metad.printed("one file system holds /a, /b"));
}

TEST_CASE("output: doctor finds chunkds that share a host under different addresses") {
    std::string boot_id = "a", zone, host;
    bool is_found = false;
    SUBCASE("without a zone") { is_found = true; }
    SUBCASE("that placement knows as one") { host = "127.0.0.2"; }
    SUBCASE("in one zone") { zone = "rack"; }
    SUBCASE("of a release without boot IDs") { boot_id = ""; }
    ScriptedMetad metad, first("127.0.0.2"), second("127.0.0.3");
    std::vector<Json> nodes;
    for (ScriptedMetad* node : {&metad, &first, &second}) {
        const Json status = {{"role", "chunkd"},
                             {"id", std::to_string(nodes.size())},
                             {"boot_id", node == &metad ? std::string("b") : boot_id}};
        node->reply("GET /status", status.indented());
        nodes.push_back({{"address", node->address},
                         {"zone", zone},
                         {"placement_host", Json::unless_empty(host)}});
    }
    metad.reply("GET /nodes", api_list(nodes).json.indented());
    metad.reply("GET /cluster/health", R"({"problems": []})");
    CHECK(metad.run(doctor) == (is_found ? 1 : 0));
    CHECK(metad.printed("1, 2 run on one host") == is_found);
}

TEST_CASE("output: nodes shows no figures of a chunkd that the leader does not hear") {
    ScriptedMetad metad;
    metad.reply("GET /nodes",
                R"({"items": [{"state": "suspect", "free_bytes": 0, "note": "the reason"}]})");
    CHECK(metad.run(list_nodes) == 0);
    CHECK(metad.printed("the reason"));
    CHECK(!metad.printed("suspect"));
    CHECK(!metad.printed("0 B"));
}

TEST_CASE("output: mute --end says whether it ended a mute") {
    ScriptedMetad metad;
    metad.reply("DELETE /mutes/A", R"({"code": "A", "ended": 1})");
    metad.reply("DELETE /mutes/B", R"({"code": "B", "ended": 0})");
    metad.run(mute, {{"*", "A"}, {"end", true}});
    CHECK(metad.printed("A is no longer muted"));
    metad.run(mute, {{"*", "B"}, {"end", true}});
    CHECK(metad.printed("B was not muted"));
}

TEST_CASE("output: snapshot list adds the snapshots of directories above") {
    ScriptedMetad metad;
    metad.serve("GET /snapshots path inherited", [](const Json& given) {
        return api_list({given["inherited"].flag() ? Json{{"entry", "above"}, {"path", "/"}}
                                                   : Json{{"name", "own"}, {"path", "/d"}}});
    });
    CHECK(metad.run(list_snapshots, {{"remote", "/d"}}) == 0);
    CHECK(metad.printed("\nown "));
    CHECK(metad.printed("\n  above "));
}

TEST_CASE("output: a snapshot command whose reply is lost reports its real outcome") {
    ScriptedMetad metad;
    std::string name;  // of the only snapshot
    int attempts = 0;
    const auto change = [&](const std::string& from, const std::string& to, Errc refusal) {
        const bool applies = name == from;
        if (applies) name = to;
        return ++attempts % 2 == 1 ? not_leader("") : api_error(Status(refusal));
    };
    metad.serve("GET /snapshots path limit", [&](const Json&) {
        return api_list(std::vector<Json>(name.empty() ? 0 : 1, Json{{"name", name}}));
    });
    metad.serve("POST /snapshots path name",
                [&](const Json&) { return change("", "a", Errc::exist); });
    metad.serve("POST /snapshots/rename path name to",
                [&](const Json&) { return change("a", "b", Errc::noent); });
    metad.serve("DELETE /snapshots path name",
                [&](const Json&) { return change("b", "", Errc::noent); });
    const Json a = {{"remote", "/d"}, {"snapshot", "a"}}, b = Json(a).set("snapshot", "b");
    CHECK(metad.run(create_snapshot, a) == 0);
    CHECK(metad.printed("snapshot 'a' of /d is taken"));
    CHECK(metad.run(create_snapshot, a) == 1);
    CHECK(!metad.printed("may have succeeded"));
    CHECK(metad.run(rename_snapshot, Json(a).set("new_name", "b")) == 0);
    CHECK(metad.run(delete_snapshot, b) == 0);
    CHECK(metad.run(delete_snapshot, b) == 1);
}

TEST_CASE("output: volume create waits for the volume's leader, or names the obstacle") {
    ScriptedMetad metad;
    const Json creating = {{"name", "v"}, {"state", "creating"}};
    std::vector<ApiAnswer> creations = {{202, creating}};
    std::vector<ApiAnswer> looks = {
        {200, Json(creating).set("state", "down")},
        {200, Json(creating).set("state", "serving").set("leader_id", "master-1")}};
    int status = 0;
    std::string text = "serving";
    SUBCASE("an election follows its creation") {}
    SUBCASE("the cluster has no leader for a while") {
        looks[0] = api_error(503, "unavailable", "busy");
    }
    SUBCASE("the first reply is lost") {
        creations = {not_leader(""), api_error(Status(Errc::exist))};
        looks[0] = {200, creating};
    }
    SUBCASE("it is deleted meanwhile") {
        looks[0] = api_error(Status(Errc::not_found, "there is no volume 'v'"));
        status = 1;
        text = "there is no volume 'v'";
    }
    const auto next_of = [](std::vector<ApiAnswer>& script) {
        return [&script, at = std::make_shared<size_t>()](const Json&) {
            return script[std::min((*at)++, script.size() - 1)];
        };
    };
    metad.serve("POST /volumes name on", next_of(creations));
    metad.serve("GET /volumes/v", next_of(looks));
    CHECK(metad.run(create_volume, {{"volume", "v"}}) == status);
    CHECK(metad.printed(text));
}

TEST_CASE("output: upgrade refuses at once if the cluster can never spare a node") {
    ScriptedMetad metad;
    metad.reply("GET /upgrade",
                R"({"nodes": [{"id": "master-1", "role": "metad", "restart_needed": true}]})");
    metad.reply("GET /raft/members", R"({"members": [{"id": "master-1", "role": "leader"},
                                                     {"id": "master-2", "role": "learner"}]})");
    CHECK(metad.run(upgrade) == 1);
    CHECK(metad.printed("master-1 is the only voting metadata server"));
    CHECK(metad.printed("next: lumeofs upgrade --anyway"));
}

TEST_CASE("output: upgrade refuses a format in which the installed release does not run") {
    for (const int number : {3, 4}) {
        ScriptedMetad metad;
        const Json node = {{"id", "master-1"},
                           {"installed", {{"release", "0.5.0"}, {"oldest_format", 4}}}};
        metad.reply("GET /upgrade",
                    Json{{"format", number}, {"nodes", std::vector{node}}}.compact());
        const bool is_refused = number < 4;
        CHECK(metad.run(upgrade, {{"anyway", true}}) == (is_refused ? 1 : 0));
        CHECK(metad.printed("has format 3, but release 0.5.0 on master-1") == is_refused);
        CHECK(metad.printed("next: install release 0.4.0") == is_refused);
    }
}

TEST_CASE("output: upgrade counts the running chunk servers, and not those in maintenance") {
    ScriptedMetad metad;
    metad.reply("GET /upgrade", R"({"nodes": [
        {"id": "datanode-1", "role": "chunkd", "restart_needed": true},
        {"id": "datanode-2", "role": "chunkd", "trouble": "it is offline"}]})");
    metad.reply("GET /nodes/datanode-2", R"({"until_at": "2030-01-01T00:00:00Z"})");
    metad.reply("GET /raft/members", R"({"members": []})");
    CHECK(metad.run(upgrade) == 1);
    CHECK(metad.printed("nothing was restarted: datanode-1 is the only running chunk server"));
}

TEST_CASE("output: upgrade returns when the status no longer shows its restarts") {
    ScriptedMetad metad;
    const Json node = {{"id", "datanode-1"},
                       {"role", "chunkd"},
                       {"address", metad.address},
                       {"restart_needed", true},
                       {"start", 1}};
    metad.reply("GET /upgrade", Json{{"nodes", std::vector{node}}}.compact());
    metad.reply("GET /nodes/*", R"({"safe_to_stop": true})");
    metad.reply("GET /release", R"({"start": 2})");
    metad.reply("GET /health", "{}");
    const auto warning = [](const char* code) {
        return Json{{"code", code}, {"about", "datanode-1"}, {"severity", "warning"}};
    };
    constexpr int kStaleReports = 6;
    int reports = 0;
    metad.serve("GET /cluster/status", [&](const Json&) {
        std::vector<Json> problems(1, warning("DISK_SLOW"));  // not caused by the upgrade
        if (++reports <= kStaleReports) problems.push_back(warning("RESTART_NEEDED"));
        return ApiAnswer{200, {{"problems", problems}}};
    });
    CHECK(metad.run(upgrade, {{"anyway", true}}) == 0);
    CHECK(reports == kStaleReports + 1);
}

TEST_CASE("output: a restore from the trash survives a lost reply") {
    ScriptedMetad metad;
    int attempts = 0;
    metad.serve("POST /trash/restore path after prepare", [&](const Json& given) {
        if (given["prepare"].flag() && given["after"].is_null())
            return ApiAnswer{200, {{"next", "9:0:5:7"}}};
        if (++attempts == 1) return not_leader("");
        return given["after"].is_null() ? api_error(Status(Errc::conflict))
                                        : ApiAnswer{200, {{"done", 1}}};
    });
    CHECK(metad.run(restore_trash, {{"remote", "/f"}}) == 0);
    CHECK(metad.printed("restored: at least 1 item"));
}

TEST_CASE("output: a refusal after a lost reply says that the first attempt may have succeeded") {
    ScriptedMetad metad;
    int attempts = 0;
    metad.serve("POST /trash/restore path prepare", [&](const Json&) {
        return ++attempts == 1 ? not_leader("") : api_error(Status(Errc::conflict, "/f exists"));
    });
    CHECK(metad.run(restore_trash, {{"remote", "/f"}}) == 1);
    CHECK(metad.printed("first attempt may have succeeded"));
    CHECK(metad.run(restore_trash, {{"remote", "/f"}}) == 1);
    CHECK(metad.printed("/f exists\n"));
}

}  // namespace lumeofs::cli
