// SPDX-License-Identifier: Apache-2.0
// Timestamps, backups, keys and deleted chunks under a clock that is wrong and then corrected.
#include "chunkd/server.h"
#include "common/base/quantities.h"
#include "tests/unit/client/namer.h"
#include "tests/unit/client/wall_clocks.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("timestamps advance after a clock correction, and return to the clock") {
    Site site(3, 3);
    const auto mount = site.mount();
    const auto step_clocks = [&](Nanos by) {
        for (size_t i = 0; i < 3; ++i) site.servers().metad(i).skew.wall_offset += by;
        site.run_for(3 * kSecond);
    };
    step_clocks(25 * kSecond);
    const InodeId ino = mount->written("file", pattern(1, 10));
    step_clocks(-25 * kSecond);
    const auto edit = [&] {
        const HandleId handle = mount->open(ino)->handle;
        REQUIRE(mount->write(handle, 0, pattern(2, 10)).is_ok());
        REQUIRE(mount->fsync(handle).is_ok());
        REQUIRE(mount->close(handle).is_ok());
        return FileTime(site.committed(ino).mtime).ns();
    };
    for (int leader = 0; leader < 2; ++leader) {
        const Nanos first = edit();
        site.run_for(3 * kSecond);
        CHECK(edit() - first > 5 * kSecond / 2);
        CHECK(site.reports("TIMESTAMPS_AHEAD"));
        if (leader == 0) site.change_leader();
    }
    site.run_for(9 * kMinute);
    CHECK_FALSE(site.reports("TIMESTAMPS_AHEAD"));
    // Before the commit, this is the mount's own time.
    const HandleId handle = mount->open(ino)->handle;
    REQUIRE(mount->write(handle, 0, pattern(3, 10)).is_ok());
    const Nanos shown = mount->getattr(ino)->mtime.ns();
    CHECK(std::abs(shown - site.servers().metad(site.leader()).loop->wall_now()) < 2 * kSecond);
}

constexpr Nanos kYearAndMore = 400 * kDay;

TEST_CASE("backups outlast a wrong clock, and go on after its correction") {
    for (const Nanos error : {kYearAndMore, -kYearAndMore}) {
        CAPTURE(error);
        Site site(1, 3);
        const auto step = [&](Nanos by) {
            step_metad_clocks(site, by);
            site.run_for(5 * kBeat);
            CHECK_FALSE(site.reports("BACKUP_OLD"));
        };
        const auto files = [&] { return site.get("/backups")["items"].items(); };
        const auto has = [&](const Json& file) {
            return site.get("/backups").compact().find(file["file"].text()) != std::string::npos;
        };
        step(2 * kYearAndMore);
        REQUIRE(
            site.order({"PUT", "/backup/schedule", {{"to", "/data/b"}, {"keep", "3d"}}}).is_ok());
        for (const Nanos time : {Nanos{0}, kDay, kDay}) step(time);
        const std::vector<Json> first = files();
        REQUIRE(first.size() == 3);
        for (int i = 0; i < 3; ++i) {
            step(error);
            CHECK(std::ranges::all_of(first, has));
            step(-error);
        }
        CHECK(std::ranges::all_of(first, has));
        for (int day = 0; day < 5; ++day) {
            step(kDay);
            const Nanos taken = *parse_date(site.get("/backup")["backup"]["taken_at"].text());
            CHECK(std::abs(site.servers().metad(0).loop->wall_now() - taken) < kMinute);
        }
        CHECK(files().size() <= 4);
    }
}

TEST_CASE("a key from when the clock was ahead expires in its time") {
    Site site(1, 3, 0, true);
    const auto state_of = [&](const std::string& name) {
        const Json keys = site.get("/tokens");
        for (const Json& key : keys["items"].items()) {
            if (key["name"].text() == name) return key["state"].text();
        }
        return std::string();
    };
    const auto create = [&](const char* name, const char* expires) {
        REQUIRE(site.order({"POST", "/tokens", {{"name", name}, {"expires", expires}}}).is_ok());
    };
    create("right", "1h");
    step_metad_clocks(site, kYearAndMore);
    create("wrong", "2m");
    step_metad_clocks(site, -kYearAndMore);
    site.run_for(kMinute);
    CHECK(state_of("wrong") == "valid");
    site.run_for(kMinute + 5 * kBeat);
    CHECK(state_of("wrong") == "expired");
    CHECK(state_of("right") == "valid");
}

TEST_CASE("a step of the clock ends keys only once it has lasted") {
    Site site(3, 3, 0, true);
    const Json key = site.order({"POST", "/tokens", {{"name", "k"}, {"expires", "1d"}}}).json;
    const auto has_ended = [&] {
        return site.leading().service().leader()->passes.has_ended(*parse_number(key["id"].text()));
    };
    step_metad_clocks(site, kYearAndMore);
    const std::string next = metad_name(NodeId{(site.leader() + 1) % 3 + 1});
    REQUIRE(site.order({"POST", "/raft/transfer-leadership", {{"to", next}}}).is_ok());
    site.run_for(10 * kSecond);
    CHECK_FALSE(has_ended());

    metad::KeyClock clock;
    CHECK(clock.at(0, kDay) == kDay);
    CHECK(clock.at(kMinute, kYearAndMore) == kDay + kMinute);
    CHECK(clock.at(kHour, kYearAndMore) == kYearAndMore);
    CHECK(clock.at(kHour, kDay) == kDay);
}

TEST_CASE("a chunkd keeps deleted chunks for their time, whatever its clock says") {
    Site site(1, 3);
    site.restart_chunkd(0, [](chunkd::ChunkdConfig& config) { config.gc_delay = 2 * kMinute; });
    REQUIRE(site.eventually([&] { return site.status()["stable"].flag(); }));
    Namer mount(site, 1);
    REQUIRE(site.order({"PUT", "/trash/time", {{"path", "/"}, {"keep", "0"}}}).is_ok());
    sim::Process& chunkd = site.servers().chunkd(0);
    const auto deleted = [&] { return chunkd.chunkd->store()->trash(10).size(); };
    const auto delete_one = [&] {
        const size_t before = deleted();
        mount.written("file", pattern(1, 100'000));
        REQUIRE(mount.unlink(kRootInode, "file").is_ok());
        REQUIRE(site.eventually([&] { return deleted() > before; }));
    };
    site.run_for(2 * kMinute);
    delete_one();
    chunkd.skew.wall_offset += kYearAndMore;
    delete_one();
    site.kill_chunkd(0);
    site.start_chunkd(0);
    site.run_for(10 * kSecond);
    CHECK(deleted() == 2);
    chunkd.skew.wall_offset -= kYearAndMore;
    site.run_for(kMinute);
    CHECK(deleted() == 2);
    site.run_for(kMinute + 5 * kSecond);
    CHECK(deleted() == 0);
}

}  // namespace
}  // namespace lumeofs::client_test
