// SPDX-License-Identifier: Apache-2.0
// Every deadline that the metads store, under a clock that is wrong and then corrected.
#include "common/base/quantities.h"
#include "common/base/words.h"
#include "metad/namespace/records/nodes.h"
#include "tests/support/world/simulated_release.h"
#include "tests/unit/client/wall_clocks.h"
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr Nanos kWrongBy = 400 * kDay;

// Each call of begin() starts one deadline of every kind, an hour long.
struct Deadlines : SnapshotCluster {
    Deadlines() {
        // Time does not go back below kEarliestClock, where the simulation starts.
        step_metad_clocks(cluster, 2 * kWrongBy);
        cluster.run_for(3 * kBeat);
        must({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1h"}}});
        must({"PUT", "/changes/keep", {{"keep", "1h"}}});
    }

    Json must(const ApiRequest& request) {
        const ApiAnswer answer = cluster.admin(request);
        REQUIRE_MESSAGE(answer.is_ok(), request.path, ": ", answer.error_text());
        return answer.json;
    }
    metad::Leader& leader() { return *cluster.leading().service().leader(); }
    static std::string directory(size_t set) { return fmt::format("/top/set{}", set); }
    static NodeId chunkd(size_t set) { return NodeId{Cluster::chunkd_id(set)}; }

    void begin(size_t set) {
        const std::string dir = directory(set), node = chunkd_name(chunkd(set));
        REQUIRE(a.make_directory(dir).is_ok());
        for (const char* name : {"/removed", "/one", "/two"})
            REQUIRE(a.put(dir + name, pattern(1, 10)).is_ok());
        REQUIRE(a.sync_all().is_ok());
        REQUIRE(a.remove(dir + "/removed").is_ok());
        REQUIRE(a.sync_all().is_ok());
        must({"POST",
              "/snapshots/locked",
              {{"path", dir}, {"name", "s"}, {"lock", "1h"}, {"anyway", true}}});
        must({"PUT", "/quotas", {{"path", dir}, {"limit_inodes", "1:100"}, {"grace", "1h"}}});
        must({"POST", "/mutes/NODE_DOWN", {{"node", node}, {"for", "1h"}}});
        const metad::record::Maintenance order{chunkd(set), leader().loop.wall_now() + kHour};
        leader().propose(order.save());
        cluster.run_for(kBeat);
    }

    bool lists(const char* route, const Json& arguments, const std::string& text) {
        return must({"GET", route, arguments})["items"].compact().find(text) != std::string::npos;
    }
    // Those that have not ended.
    std::string running(size_t set) {
        const std::string dir = directory(set);
        const Nanos wall = leader().loop.wall_now();
        // A rename to itself fails in any case, but only a lock forbids it.
        const Json rename = {{"path", dir}, {"name", "s"}, {"to", "s"}};
        const std::pair<const char*, bool> kinds[] = {
            {"lock ", ask("POST", "/rename", rename).status == 403},
            {"trash ", lists("/trash", {{"path", dir}}, "removed")},
            {"changes ", lists("/changes", {{"path", dir}}, dir + "/one")},
            {"grace ", lists("/quotas", {{"path", dir}}, " left")},
            {"mute ",
             metad::record::Mute::load(leader().records(), chunkd(set), "NODE_DOWN", wall)
                 .has_value()},
            {"maintenance ", leader().is_in_maintenance(chunkd(set))}};
        std::string text;
        for (const auto& [name, runs] : kinds) text += runs ? name : "";
        return text;
    }
    static constexpr std::string_view kAll = "lock trash changes grace mute maintenance ";

    void restart_metads() {
        cluster.kill_metads();
        for (size_t i = 0; i < cluster.metads().size(); ++i) cluster.start_metad(i);
    }
};

TEST_CASE("clock steps: every deadline keeps its length, whenever it began") {
    enum Between { nothing, election, restart };
    const struct {
        const char* name;
        Nanos error;
        bool only_leader;
        Between between;
    } rows[] = {{"ahead", kWrongBy, false, nothing},
                {"ahead by hours", 3 * kHour, false, election},
                {"ahead, with a restart", kWrongBy, false, restart},
                {"the leader is ahead", kWrongBy, true, election},
                {"behind", -kWrongBy, false, nothing},
                {"behind, with a restart", -kWrongBy, false, restart},
                {"the leader is behind", -kWrongBy, true, election}};
    for (const auto& row : rows) {
        const std::string name = row.name;
        CAPTURE(name);
        Deadlines c;
        const size_t leader = c.cluster.leader();
        const auto step = [&](Nanos by) {
            if (!row.only_leader) step_metad_clocks(c.cluster, by);
            if (row.only_leader) c.cluster.servers().metad(leader).skew.wall_offset += by;
            c.cluster.run_for(5 * kBeat);
        };
        c.begin(0);
        const std::string before_step = date_text(c.leader().cluster_time() - 30 * kSecond);
        skip_time(c.cluster, 20 * kMinute);
        step(row.error);
        c.begin(1);
        if (row.between == election) c.cluster.change_leader();
        if (row.between == restart) c.restart_metads();
        c.cluster.run_for(10 * kSecond);
        CHECK(c.running(0) == c.kAll);
        CHECK(c.running(1) == c.kAll);
        step(-row.error);
        CHECK(c.lists("/changes", {{"since", before_step}}, "/top/set0/one"));
        const Json lock = c.must({"GET", "/snapshots", {{"path", c.directory(1)}}})["items"];
        const Nanos end = *parse_date(lock.items().at(0)["locked_until_at"].text());
        CHECK(std::abs(end - c.leader().loop.wall_now() - kHour) < 2 * kMinute);

        skip_time(c.cluster, 37 * kMinute);
        CHECK(c.running(0) == c.kAll);
        skip_time(c.cluster, 5 * kMinute);
        CHECK(c.running(0) == "");
        skip_time(c.cluster, 15 * kMinute);
        CHECK(c.running(1) == c.kAll);
        skip_time(c.cluster, 5 * kMinute);
        CHECK(c.running(1) == "");
        CHECK(c.state().check_invariants().empty());
    }
}

TEST_CASE_FIXTURE(Deadlines, "clock steps: no series of them ends a deadline") {
    begin(0);
    for (const Nanos by : {14 * kMinute, kWrongBy, -2 * kWrongBy, 50 * kMinute, -30 * kMinute}) {
        for (int i = 0; i < 6; ++i) {
            // Each is undone before its record is applied, and then repeated.
            for (const Nanos sign : {1, -1, 1}) {
                step_metad_clocks(cluster, sign * by / 6);
                leader().propose(metad::record::RepairSpeed::load(leader().records()).save());
            }
            cluster.run_for(kBeat);
        }
        CHECK(running(0) == kAll);
    }
}

TEST_CASE("clock steps: format 5 repairs the deadlines that an earlier one left in the future") {
    sim::simulated_release().newest_format = first_format_with(Feature::clock_corrections) - 1;
    Deadlines c;
    c.begin(0);
    step_metad_clocks(c.cluster, kWrongBy);
    c.cluster.run_for(5 * kBeat);
    c.begin(1);
    step_metad_clocks(c.cluster, -kWrongBy);
    c.cluster.run_for(5 * kBeat);
    for (int i = 0; i < 12; ++i) skip_time(c.cluster, 10 * kMinute);  // below kTimeStepFollowed
    CHECK(c.running(1) == c.kAll);
    sim::simulated_release().newest_format = kNewestFormat;
    c.must({"POST", "/upgrade/finish"});
    skip_time(c.cluster, 57 * kMinute);
    CHECK(c.running(0) == "");
    CHECK(c.running(1) == c.kAll);
    skip_time(c.cluster, 5 * kMinute);
    CHECK(c.running(1) == "");
}

TEST_CASE_FIXTURE(Deadlines, "logged changes from before a step back do not shorten a deadline") {
    begin(0);
    Namer writer(cluster, 9, default_mount());
    const InodeId dir = writer.mkdir(kRootInode, "private")->ino;
    REQUIRE(writer.mkdir(dir, "first").is_ok());
    const Nanos before = leader().retention_time(), began = cluster.now();
    REQUIRE(writer.mkdir(dir, "second").is_ok());
    REQUIRE(writer.vfs->status().changes_logged > 0);
    step_metad_clocks(cluster, -2 * kHour);
    REQUIRE(writer.sync_all().is_ok());
    cluster.run_for(kBeat);
    CHECK(leader().retention_time() - before < cluster.now() - began + kSecond);
}

// A file was made while timestamps were ahead, and the mounts were idle while they went back.
struct FutureFile : Deadlines {
    FutureFile() {
        step_and_correct(70 * kSecond);
        Namer maker{cluster, 8, false};
        future = *maker.file(kRootInode, "future", 10);
        REQUIRE(maker.sync_all().is_ok());
        change("first");
        step_and_correct(-2 * kHour);
        before = leader().retention_time();
        began = cluster.now();
    }
    void step_and_correct(Nanos by) {
        for (const Nanos step : {by, -by}) {
            step_metad_clocks(cluster, step);
            cluster.run_for(3 * kBeat);
        }
    }
    void change(const char* name) {
        REQUIRE(writer.mkdir(writer.mkdir(kRootInode, name)->ino, "logged").is_ok());
        REQUIRE(writer.vfs->status().changes_logged > 0);
        REQUIRE(writer.sync_all().is_ok());
    }
    // By how much deadlines have come nearer than the time that has passed, also for apply.
    Nanos gain() {
        cluster.run_for(3 * kBeat);
        const Nanos stored = metad::record::ClockOffset::load(leader().records()).offset;
        return std::max(leader().retention_time(), leader().cluster_time() - stored) - before -
               (cluster.now() - began);
    }

    Namer writer{cluster, 9, default_mount()};
    InodeId future;
    Nanos before = 0, began = 0;
};

TEST_CASE_FIXTURE(FutureFile, "clock steps: an idle mount does not keep its old time") {
    change("second");
    CHECK(leader().clock_lead() < kSecond);
    CHECK(gain() < kSecond);
}

TEST_CASE_FIXTURE(FutureFile, "clock steps: timestamps that run ahead shorten no deadline") {
    REQUIRE(writer.open(future, 0).is_ok());
    change("second");
    REQUIRE(leader().clock_lead() > kMinute / 2);
    CHECK(gain() < kSecond);
    const auto is_refused = std::make_shared<bool>(false);
    const auto propose = [&] {
        leader().propose(metad::record::Maintenance{chunkd(0), 0}.save(),
                         [=](const Status& status) { *is_refused = status.code() == Errc::busy; });
    };
    SUBCASE("the step is recorded at once") {}
    SUBCASE("too many proposals wait") {
        while (!*is_refused) propose();
    }
    step_metad_clocks(cluster, 75 * kSecond);  // less than half a minute past them
    propose();
    CHECK(gain() < kSecond);
}

}  // namespace
}  // namespace lumeofs::client_test
