// SPDX-License-Identifier: Apache-2.0
#include "cli/health_changes.h"

#include <doctest/doctest.h>

namespace lumeofs::cli {
namespace {

Json changed_problem(const char* code, const char* severity, const char* about = "") {
    return {{"code", code}, {"severity", severity}, {"about", about}};
}

// Polls every 5 s, with a delay of 15 s.
struct ChangeWatcher {
    ChangeWatcher() { REQUIRE(see({}, 4) == "healthy;"); }

    // The delivered reports, each as its health, +began and -ended.
    std::string see(const std::vector<Json>& problems, int polls) {
        return get({200, {{"problems", problems}}}, polls);
    }
    std::string get(const ApiAnswer& status, int polls) {
        std::string said;
        for (int i = 0; i < polls; ++i) {
            changes.observe(status, now += 5 * kSecond);
            const std::optional<Json> report = changes.report();
            if (!report || !delivers) continue;
            said += (*report)["health"].text();
            for (const Json& one : (*report)["began"].items()) said += " +" + one["code"].text();
            for (const Json& one : (*report)["ended"].items()) said += " -" + one["code"].text();
            said += ";";
            changes.mark_delivered();
        }
        return said;
    }

    const Json down = changed_problem("NODE_DOWN", "warning", "datanode-1");
    const Json unled = changed_problem("NO_LEADER", "critical");
    HealthChanges changes{15 * kSecond};
    Nanos now = 0;
    bool delivers = true;
};

}  // namespace

TEST_CASE_FIXTURE(ChangeWatcher, "notify: each problem is reported when it begins and ends") {
    const Json second = changed_problem("NODE_DOWN", "warning", "datanode-2");
    CHECK(see({down}, 3) == "");
    CHECK(see({down}, 20) == "degraded +NODE_DOWN;");
    CHECK(see({second}, 20) == "degraded +NODE_DOWN -NODE_DOWN;");
    CHECK(see({Json(second).set("muted_until_at", "later")}, 20) == "healthy;");
    CHECK(see({changed_problem("CONVERTING", "info")}, 20) == "");
    CHECK(see({changed_problem("GATEWAY_DOWN", "info")}, 20) == "healthy +GATEWAY_DOWN;");
}

TEST_CASE_FIXTURE(ChangeWatcher,
                  "notify: an election is no change, and an outage ends no problem") {
    CHECK(see({down}, 4) == "degraded +NODE_DOWN;");
    CHECK(see({unled}, 2) == "");
    CHECK(see({}, 1) == "");
    CHECK(see({down}, 20) == "");
    CHECK(see({unled}, 20) == "damaged +NO_LEADER;");
    CHECK(see({down}, 20) == "degraded -NO_LEADER;");
    CHECK(get(api_error(503, "no_leader", "refused"), 20) == "unknown +STATUS_UNKNOWN;");
    CHECK(see({}, 20) == "healthy -STATUS_UNKNOWN -NODE_DOWN;");
    CHECK(get({200, {{"health", "healthy"}}}, 20) == "unknown +STATUS_UNKNOWN;");
}

TEST_CASE_FIXTURE(ChangeWatcher, "notify: a problem that comes and goes is reported once") {
    std::string said;
    for (int i = 0; i < 10; ++i) {
        said += see({down}, 1);
        said += see({}, 2);
    }
    CHECK(said == "degraded +NODE_DOWN;");
}

TEST_CASE_FIXTURE(ChangeWatcher, "notify: no all-clear precedes the next problem") {
    CHECK(see({unled}, 4) == "damaged +NO_LEADER;");
    CHECK(see({}, 2) == "");
    CHECK(see({down}, 20) == "degraded +NODE_DOWN -NO_LEADER;");
}

TEST_CASE_FIXTURE(ChangeWatcher, "notify: an outage that worsens is reported once it has lasted") {
    const ApiAnswer silence = api_error(503, "no_leader", "refused");
    CHECK(see({unled}, 4) == "damaged +NO_LEADER;");
    CHECK(get(silence, 2) == "");
    CHECK(see({unled}, 2) == "");
    CHECK(get(silence, 20) == "unknown;");
}

TEST_CASE_FIXTURE(ChangeWatcher, "notify: changes wait for a command that fails") {
    delivers = false;
    see({down}, 20);
    see({unled}, 20);
    see({down}, 20);
    delivers = true;
    CHECK(see({down}, 20) == "degraded +NODE_DOWN -NO_LEADER;");
}

}  // namespace lumeofs::cli
