// SPDX-License-Identifier: Apache-2.0
// Volumes when a metad or a link fails, and their shared repair budget.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

void create_on(Site& site, const std::string& metads) {
    REQUIRE(site.order({"POST", "/volumes", {{"name", "v"}, {"on", metads}}}).error_text() == "");
    REQUIRE(site.eventually([&] { return site.get("/volumes/v")["settled"].flag(); }));
}

TEST_CASE("a volume is created although a metad dies meanwhile") {
    Site site(3, 3);
    size_t victim = site.leader();
    SUBCASE("the one that bootstraps it") {}
    SUBCASE("another one") { victim = (victim + 1) % 3; }
    REQUIRE(site.order({"POST", "/volumes", {{"name", "v"}}}).is_ok());
    site.kill_metad(victim);
    site.mount("v")->written("file", pattern(1, 8192));
    site.start_metad(victim);
    CHECK(site.eventually([&] { return site.get("/volumes/v")["settled"].flag(); }));
    CHECK(site.get("/volumes")["items"].items().size() == 2);
    CHECK(site.get("/volumes/v")["files"].number() == 1);
}

TEST_CASE("a volume's leader hands over while it is partitioned from the cluster's leader") {
    Site site(3, 3);
    const uint64_t first = site.leader() + 1, second = first % 3 + 1, third = second % 3 + 1;
    create_on(site, fmt::format("master-{},master-{},master-{}", second, first, third));
    const auto leads = [&](uint64_t node) {
        return site.get("/volumes/v")["leader_id"].text() == metad_name(NodeId{node});
    };
    REQUIRE(leads(second));
    site.network.block(first, second);
    site.network.block(second, first);
    REQUIRE(site.eventually([&] { return leads(third); }));
    CHECK(!site.eventually([&] { return !leads(third); }));
    site.network.heal();
    CHECK(site.eventually([&] { return leads(second); }));
}

TEST_CASE("status reports a volume whose metads are partitioned from each other") {
    Site site(5, 3);
    const uint64_t first = (site.leader() + 1) % 5 + 1, second = first % 5 + 1;
    const std::array metads{first, second, second % 5 + 1};
    create_on(site, fmt::format("master-{}", fmt::join(metads, ",master-")));
    // The leader's own survey has a period of 5 s.
    for (Nanos phase = 0; phase < 5 * kSecond; phase += kSecond) {
        REQUIRE(site.eventually([&] { return !site.reports("volume v"); }));
        site.run_for(phase);
        for (const uint64_t from : metads) {
            for (const uint64_t to : metads) {
                if (from != to) site.network.block(from, to);
            }
        }
        site.run_for(2 * kElectionTimeoutMax + kSecond / 2);
        CHECK(site.reports("volume v has no leader"));
        site.network.heal();
        site.run_for(10 * kSecond);
    }
}

TEST_CASE("volumes leave a metad four at a time, and never all look settled meanwhile") {
    constexpr size_t kVolumes = 7;
    Site site(4, 3);
    for (size_t number = 0; number < kVolumes; ++number) {
        const std::string name = fmt::format("v{}", number);
        const Json volume = {{"name", name}, {"on", "master-1,master-2,master-3"}};
        REQUIRE(site.order({"POST", "/volumes", volume}).error_text() == "");
        REQUIRE(site.eventually([&] { return site.get("/volumes/" + name)["settled"].flag(); }));
    }
    const uint64_t left_at = site.get("/volumes")["version"].number() + 1;
    REQUIRE(site.order({"DELETE", "/volume-hosts/master-3"}).is_ok());
    const uint64_t done_at = left_at + 2 * kVolumes;
    REQUIRE(site.eventually([&] { return site.get("/volumes")["version"].number() == done_at; }));
    for (uint64_t version = left_at + 1; version <= done_at; ++version) {
        const Json map = site.order({"GET", "/volumes", {{"version", version}}}).json;
        const auto moving = std::ranges::count_if(
            map["items"].items(), [](const Json& one) { return !one["settled"].flag(); });
        CHECK(moving <= 4);
        CHECK((moving == 0) == (version == done_at));
    }
}

TEST_CASE("moves are paced although the volumes' leader is cut off from the cluster's leader") {
    constexpr size_t kVolumes = 6;
    Site site(5, 3);
    const uint64_t top = site.leader() + 1, first = top % 5 + 1, second = first % 5 + 1;
    const uint64_t third = second % 5 + 1;
    const std::string on = fmt::format("master-{},master-{},master-{}", first, second, third);
    for (size_t number = 0; number < kVolumes; ++number) {
        const std::string name = fmt::format("v{}", number);
        REQUIRE(site.order({"POST", "/volumes", {{"name", name}, {"on", on}}}).is_ok());
        REQUIRE(site.eventually([&] { return site.get("/volumes/" + name)["settled"].flag(); }));
    }
    site.network.block(top, first);
    site.network.block(first, top);
    REQUIRE(site.order({"DELETE", fmt::format("/volume-hosts/master-{}", third)}).is_ok());
    const uint64_t left_at = site.get("/volumes")["version"].number();
    site.run_for(15 * kSecond);
    const uint64_t last = site.get("/volumes")["version"].number();
    ptrdiff_t most = 0;
    for (uint64_t version = left_at; version <= last; ++version) {
        const Json map = site.order({"GET", "/volumes", {{"version", version}}}).json;
        const auto is_moving = [](const Json& one) { return !one["settled"].flag(); };
        most = std::max(most, std::ranges::count_if(map["items"].items(), is_moving));
    }
    CHECK(most == 4);
}

TEST_CASE("a metad that leaves lists a volume until its move has finished") {
    Site site(4, 3);
    create_on(site, "master-1,master-2,master-3");
    const auto listed = [&] {
        return site.order({"DELETE", "/volume-hosts/master-3"}).json["volumes"].items().size();
    };
    REQUIRE(listed() == 1);
    site.kill_metad(3);  // the destination
    site.run_for(10 * kSecond);
    REQUIRE(!site.get("/volumes/v")["settled"].flag());
    CHECK(listed() == 1);
    site.start_metad(3);
    CHECK(site.eventually([&] { return listed() == 0; }));
}

TEST_CASE("a metad that joins takes its share as planned, and later moves stay") {
    Site site(5, 3);
    for (size_t number = 0; number < 5; ++number) {
        const std::string name = fmt::format("v{}", number);
        const Json volume = {{"name", name}, {"on", "master-1,master-2,master-3"}};
        REQUIRE(site.order({"POST", "/volumes", volume}).error_text() == "");
        REQUIRE(site.eventually([&] { return site.get("/volumes/" + name)["settled"].flag(); }));
    }
    site.mount("v0")->written("file", pattern(1, 8192));
    const auto version = [&] { return site.get("/volumes")["version"].number(); };
    const auto plan = [&] { return site.get("/volume-hosts/master-4"); };
    const uint64_t before = version();
    const size_t moves = plan()["moves"].items().size();
    REQUIRE(moves == 6);
    const ApiRequest join{"PUT", "/volume-hosts/master-4", {{"even", true}}};
    REQUIRE(site.order({"PUT", join.path}).is_ok());
    site.run_for(15 * kSecond);
    REQUIRE(version() == before);

    SUBCASE("at once") { REQUIRE(site.order(join).is_ok()); }
    SUBCASE("under another leader, when all hosts are back") {
        const size_t leader = site.leader(), silent = (leader + 1) % 5;
        site.kill_metad(silent);
        site.run_for(10 * kSecond);
        const ApiAnswer joined = site.order(join);
        CHECK(joined.json["message"].text().contains(fmt::format("for master-{}", silent + 1)));
        site.kill_metad(leader);
        site.run_for(15 * kSecond);
        CHECK(version() == before + 1);
        site.start_metad(leader);
        site.start_metad(silent);
    }
    REQUIRE(site.eventually([&] { return plan()["volumes"].items().empty(); }));
    site.run_for(15 * kSecond);
    CHECK(version() == before + 2 + 2 * moves);
    CHECK(site.get("/volumes/v0")["files"].number() == 1);

    for (const char* volume : {"v0", "v1", "v2", "v3"}) {
        const Json to = {{"to", "master-1,master-2,master-3"}};
        REQUIRE(site.order({"POST", fmt::format("/volumes/{}/move", volume), to}).is_ok());
    }
    site.run_for(30 * kSecond);
    CHECK(plan()["moves"].items().size() >= 4);
}

TEST_CASE("a volume can be mounted while group 0 has no majority") {
    Site site(5, 3);
    create_on(site, "master-5,master-4,master-3");
    for (size_t i = 0; i < 3; ++i) site.kill_metad(i);
    site.run_for(2 * kElectionTimeoutMax);
    const auto writer = site.mount("v"), reader = site.mount("v");
    const InodeId ino = writer->written("file", pattern(1, 8192));
    CHECK(*reader->read(reader->open(ino, 0)->handle, 0, 8192) == pattern(1, 8192));
}

TEST_CASE("a rolled-back disk loses its vote in a volume whose other metads are unreachable") {
    Site site(5, 3);
    const uint64_t node = (site.leader() + 1) % 5 + 1, second = node % 5 + 1;
    const uint64_t third = second % 5 + 1;
    create_on(site, fmt::format("master-{},master-{},master-{}", second, third, node));
    sim::Process& process = site.servers().metad(node - 1);
    const auto is_open = [&] { return process.metad->replica(1) != nullptr; };
    const auto votes = [&] { return process.metad->replica(1)->raft().group().is_member(); };
    // After a checkpoint, the metad finds its volumes without the help of a leader.
    process.loop->post([&] { process.metad->raft().compact(); });
    site.run_for(kSecond);
    site.kill_metad(node - 1);
    const auto older = process.disk->image();
    site.start_metad(node - 1);
    site.run_for(5 * kSecond);
    REQUIRE((is_open() && votes()));

    site.kill_metad(node - 1);
    process.disk->restore(*older);
    for (const uint64_t other : {second, third}) {
        site.network.block(node, other);
        site.network.block(other, node);
    }
    site.start_metad(node - 1);
    site.run_for(5 * kSecond);
    REQUIRE_FALSE(process.metad->raft().group().is_member());
    CHECK_FALSE((is_open() && votes()));
    // Group 0 takes it back, but only the volume's own leader can restore its vote there.
    site.order({"POST", "/raft/members/" + metad_name(NodeId{node}) + "/readmit"});
    REQUIRE(
        site.eventually([&] { return process.metad->raft().group().is_member() && is_open(); }));
    CHECK_FALSE(votes());
}

TEST_CASE("a replica with the database of another volume is reported") {
    Site site(3, 3, 2);
    const size_t victim = (site.leader() + 1) % 3;
    site.servers().metad(victim).metad->replica(2)->raft().compact();
    site.run_for(kSecond);
    site.kill_metad(victim);
    sim::SimDisk& disk = *site.servers().metad(victim).disk;
    if (!disk.powered()) disk.power_on();
    const std::vector<std::string> names = *disk.list("/data/volumes/2/state");
    for (const std::string& name : names)
        REQUIRE(
            disk.rename("/data/volumes/2/state/" + name, "/data/volumes/1/state/" + name).is_ok());
    site.start_metad(victim);
    CHECK(site.eventually([&] { return site.reports("holds the files of group 2"); }));
}

TEST_CASE("deleting a volume waits for a session that is closing") {
    Site site(1, 3, 1);
    const auto mount = site.mount("v1");
    CHECK(site.order({"DELETE", "/volumes/v1"}).error_code() == "busy");
    mount->loop.after(kSecond, [&] { mount->vfs->stop(kSecond, [](const Status&) {}); });
    CHECK(site.order({"DELETE", "/volumes/v1"}).error_text() == "");
}

TEST_CASE("an idle volume can be deleted once the lock of its snapshot has ended") {
    Site site(1, 3, 1);
    const Json snapshot = {{"volume", "v1"}, {"path", "/"}, {"name", "safe"}, {"lock", "2m"}};
    REQUIRE(site.order({"POST", "/snapshots/locked", snapshot}).error_text() == "");
    CHECK(site.order({"DELETE", "/volumes/v1", {{"files", 1}}}).status == 403);
    SUBCASE("by its time") { site.run_for(2 * kMinute + kSecond); }
    SUBCASE("and not by a clock that jumps ahead") {
        const Json longer = {{"volume", "v1"}, {"path", "/"}, {"name", "safe"}, {"lock", "1h"}};
        REQUIRE(site.order({"POST", "/snapshots/lock", longer}).is_ok());
        site.servers().metad(0).skew.wall_offset += 400 * kDay;
        CHECK(site.order({"DELETE", "/volumes/v1", {{"files", 1}}}).status == 403);
        return;
    }
    CHECK(site.order({"DELETE", "/volumes/v1", {{"files", 1}}}).error_text() == "");
}

TEST_CASE("no volume is created from the reserve of full metadata disks") {
    Site site(3, 3);
    site.fill_metads();
    REQUIRE(site.eventually([&] { return site.reports("METADATA_FULL"); }));
    CHECK(site.order({"POST", "/volumes", {{"name", "v"}}}).error_text().find("is full") !=
          std::string::npos);
    CHECK(site.get("/volumes")["items"].items().size() == 1);
    site.empty_disks();
    REQUIRE(site.eventually([&] { return !site.reports("METADATA_"); }));
    create_on(site, "master-1,master-2,master-3");
}

TEST_CASE("a new volume avoids a full metad if enough others have room") {
    Site site(4, 3);
    sim::SimDisk& disk = *site.servers().metad(0).disk;
    disk.set_capacity(disk.used_bytes());
    site.run_for(30 * kSecond);
    const Json named = {{"name", "v"}, {"on", "master-1,master-2,master-3"}};
    REQUIRE(site.order({"POST", "/volumes", named}).error_code() == "no_space");
    REQUIRE(site.order({"POST", "/volumes", {{"name", "v"}}}).error_text() == "");
    CHECK(site.eventually([&] { return site.get("/volumes/v")["settled"].flag(); }));
}

TEST_CASE("volumes on different metads share a chunkd's repair budget") {
    constexpr uint32_t kVolumes = 5;
    Site site(3, 3, kVolumes);
    // Each leader starts all the copies to one chunkd that it may. Returns their number.
    const auto start_copies = [&](uint32_t groups) {
        std::vector<metad::Leader*> leaders;
        for (uint32_t i = 0; i < 3 * groups; ++i) {
            if (auto* leader =
                    site.servers().metad(i % 3).metad->replica(i / 3)->service().leader())
                leaders.push_back(leader);
        }
        const metad::Pace::Copy copy{NodeId{11}, NodeId{12}};
        uint64_t most = 0;
        for (metad::Leader* leader : leaders) {
            while (leader->chunkds.pace.allows(copy, leader->loop.now()))
                leader->chunkds.pace.begin(ChunkId{++most}, copy, leader->loop.now());
        }
        for (metad::Leader* leader : leaders) {
            while (!leader->chunkds.pace.under_way().empty())
                leader->chunkds.pace.give_up(leader->chunkds.pace.under_way().begin()->first);
        }
        return most;
    };
    CHECK(start_copies(1) == 8);
    CHECK(site.eventually([&] { return start_copies(kVolumes + 1) <= 8; }));
    CHECK(site.eventually([&] { return start_copies(1) == 8; }));
}

}  // namespace
}  // namespace lumeofs::client_test
