// SPDX-License-Identifier: Apache-2.0
// Two simulated sites recover from restores, splits and full disks, and refuse harmful commands.
#include "common/base/log.h"
#include "tests/unit/client/wall_clocks.h"
#include "tests/unit/restore/site_pair.h"

namespace lumeofs::client_test {
namespace {

struct MirrorLog {
    MirrorLog() {
        set_log_level(LogLevel::info);
        set_log_hook([this](LogLevel, std::string_view line) {
            if (line.starts_with("mirroring ") || line.starts_with("every replica") ||
                line.ends_with("asking metad"))
                lines.emplace_back(line);
        });
    }
    ~MirrorLog() {
        set_log_hook({});
        set_log_level(LogLevel::warn);
    }
    std::vector<std::string> lines;
};

void snapshot_after_daemon_died() {
    SitePair sites;
    sites.a.site.restart();
    sites.a.restart_metad();
    const Nanos began = sites.a.cluster.now();
    sites.catch_up(sites.b);
    CHECK(sites.a.cluster.now() - began < kSessionTimeout / 2);
}

}  // namespace

TEST_CASE("mirror: it goes on after a cut that was taken while the clock was ahead") {
    SitePair sites;
    step_metad_clocks(sites.a.cluster, 400 * kDay);
    sites.a.put("wrong", pattern(2, 50'000));
    sites.catch_up(sites.b);
    const Nanos wrong = sites.a.mirror().common.taken_ns();
    step_metad_clocks(sites.a.cluster, -400 * kDay);
    sites.a.put("right", pattern(3, 50'000));
    sites.mirror_until([&] { return sites.b.mirror().common.taken_ns() < wrong - kDay; });
    sites.b.check_tables();
}

TEST_CASE("mirror: a dormant session does not keep an empty volume from following") {
    SitePair sites([](MirroredSite& site) {
        Namer gone(site.cluster, 9);
        const InodeId dir = gone.mkdir(kRootInode, "d")->ino;
        REQUIRE(gone.mkdir(dir, "logged").is_ok());
        REQUIRE(gone.rmdir(dir, "logged").is_ok());
        REQUIRE(gone.rmdir(kRootInode, "d").is_ok());
        REQUIRE(gone.sync_all().is_ok());
        site.cluster.run_for(kMinute);  // it returns its directory leases
        gone.cut_off();
        site.cluster.run_for(kSessionTimeout + 5 * kSecond);
    });
    CHECK(sites.b.has("file", pattern(1, 50'000)));
}

TEST_CASE("mirror: a restored primary is read-only, and a resync resumes the mirror") {
    SitePair sites;
    MirroredSite &a = sites.a, &b = sites.b;
    const InodeId small = a.put("small", {1, 2, 3});
    const InodeId shrunk = a.put("shrunk", pattern(4, 9'000));
    const auto backup = a.backup();
    a.put("file", pattern(2, 50'000));
    a.put("file", {9}, kChunkSize);
    REQUIRE(a.user.truncate(shrunk, 0).is_ok());
    a.put("shrunk", {7});
    REQUIRE(a.user.set_xattr(small, "user.later", {1}).is_ok());
    const InodeId dir = a.user.mkdir(kRootInode, "later")->ino;
    for (int i = 0; i < 140; ++i) REQUIRE(a.user.file(dir, std::to_string(i)).is_ok());
    REQUIRE(a.user.rename(kRootInode, "small", dir, "moved").is_ok());
    sites.catch_up(b);
    a.await_deletions();
    a.restore(backup);
    CHECK(a.user.create("new").code() == Errc::rofs);
    sites.await_trouble("rejoin --resync");
    CHECK(b.user.lookup("later").is_ok());

    REQUIRE(b.command("rejoin", {{"resync", true}}).is_ok());
    uint32_t interrupted_at = 0;
    sites.between_requests = [&] {
        if (interrupted_at != 0 || b.mirror().pages != 2) return;
        interrupted_at = b.mirror().pages;
        b.site.restart();
    };
    sites.catch_up(b);
    CHECK(interrupted_at == 2);
    CHECK(b.user.list(kRootInode) == a.user.list(kRootInode));
    CHECK(b.has("file", pattern(1, 50'000)));
    CHECK(b.has("small", {1, 2, 3}));
    CHECK(b.has("shrunk", pattern(4, 9'000)));
    CHECK(b.cluster.chunks(b.user.lookup("file")->ino).size() == 1);
    CHECK(b.user.wait<Bytes>([&](auto done) { b.user.vfs->listxattr({}, small, done); })->empty());
    CHECK(b.state().snapshots(0, 1).at(0).name.starts_with("before-rejoin"));
}

TEST_CASE("mirror: a restored secondary catches up by itself") {
    SitePair sites;
    const auto backup = sites.b.backup();
    sites.a.put("file", pattern(2, 50'000));
    sites.catch_up(sites.b);
    sites.b.empty_trash();
    sites.b.restore(backup);
    sites.catch_up(sites.b);
    CHECK(sites.b.has("file", pattern(2, 50'000)));
}

TEST_CASE("mirror: a former primary without the common snapshot lists its changes and rejoins") {
    SitePair sites;
    sites.a.put("early", {1});
    const auto backup = sites.a.backup();
    sites.a.put("file", pattern(2, 50'000));
    sites.catch_up(sites.b);
    sites.a.empty_trash();
    sites.a.restore(backup);
    CHECK(sites.a.has("file", pattern(2, 50'000)));
    sites.split();
    sites.b.put("file", pattern(3, 50'000));
    CHECK(sites.reunite(mirror::Reunion::lost).find("made /early") != std::string::npos);
    REQUIRE(sites.a.command("rejoin", {{"resync", true}, {"anyway", true}}).is_ok());
    sites.catch_up(sites.a);
    CHECK(sites.a.has("file", pattern(3, 50'000)));
}

TEST_CASE("mirror: a full primary frees the snapshot of a stalled mirror") {
    SitePair sites;
    MirroredSite& a = sites.a;
    for (uint64_t i = 0; i < 16; ++i) a.put("old", pattern(i, 1 << 20), i << 20);
    sites.catch_up(sites.b);
    REQUIRE(a.user.unlink(kRootInode, "old").is_ok());
    a.cluster.run_for(10 * kMinute + 10 * kSecond);
    REQUIRE(a.state().snapshot_count() == 1);
    a.cluster.fill_chunkds();
    const auto filler = a.user.create("filler");
    for (uint64_t at = 0; a.user.write(filler->handle, at, Bytes(1 << 20, 1)).is_ok() &&
                          a.user.fsync(filler->handle).is_ok();)
        at += 1 << 20;
    REQUIRE(a.cluster.eventually([&] { return a.state().snapshot_count() == 0; }));
    ignore(a.user.close(filler->handle), "its last write has failed");
    a.cluster.empty_disks();
    REQUIRE(a.user.unlink(kRootInode, "filler").is_ok());
    sites.catch_up(sites.b);
    CHECK(sites.b.user.names() == std::set<std::string>{"file"});
    CHECK(sites.b.has("file", pattern(1, 50'000)));
}

TEST_CASE("mirror: the log reports a resumed mirror only after the rejoin") {
    SitePair sites;
    MirrorLog log;
    sites.split();
    sites.rounds.make_one();
    CHECK(log.lines == std::vector<std::string>{"mirroring is stalled: the sites are split"});
    REQUIRE(sites.a.command("rejoin", {{"anyway", true}}).is_ok());
    sites.catch_up(sites.a);
    CHECK(std::ranges::count(log.lines, "mirroring has resumed") == 1);
}

TEST_CASE("mirror: an unreadable file does not fill the log") {
    SitePair sites;
    MirroredSite& a = sites.a;
    a.put("readable", pattern(2, 50'000));
    const ChunkId lost = a.state().chunk_at(a.put("lost", pattern(3, 50'000)), 0).value().id;
    a.lose_replicas(lost);
    sites.await_trouble("is lost");
    MirrorLog log;
    const Nanos end = sites.b.cluster.now() + 20 * kSecond;
    sites.mirror_until([&] { return sites.b.cluster.now() >= end; });
    CHECK_MESSAGE(log.lines.size() <= 2, fmt::format("{}", fmt::join(log.lines, "\n")));
}

TEST_CASE("mirror: a refusal is reported without waiting for the timeout") {
    SitePair sites;
    ClientOptions options = sites.b.options();
    options.volume = "absent";
    TestClient host(sites.b.cluster, 9);
    mirror::Site refusing(host.loop, *host.transport, Prng(6), options);
    const Nanos began = sites.b.cluster.now();
    const Status up = sites.line.wait_until_up(refusing, 8 * kSecond);
    CHECK(up.text().find("refuses: there is no volume") != std::string::npos);
    CHECK(sites.b.cluster.now() - began < 2 * kSecond);
}

TEST_CASE("mirror: the daemon notices that its volume was deleted, but outlasts an outage") {
    SitePair sites;
    MirroredSite& b = sites.b;
    b.order({"POST", "/volumes", {{"name", "v"}}});
    REQUIRE(b.cluster.eventually([&] { return b.order({"GET", "/volumes/v"})["settled"].flag(); }));
    ClientOptions options = b.options();
    options.volume = "v";
    TestClient host(b.cluster, 9);
    mirror::Site home(host.loop, *host.transport, Prng(6), options);
    mirror::Line line(
        host.loop, [&](const auto& start) { sites.await(start); }, home, sites.a.site);
    mirror::Rounds rounds(line, 2, "host");
    const auto ends_within = [&](Nanos time) {
        for (const Nanos end = b.cluster.now() + time; b.cluster.now() < end; rounds.make_one()) {
            if (rounds.is_volume_gone()) return true;
        }
        return false;
    };
    CHECK(!ends_within(5 * kSecond));
    const std::string session = "/sessions/" + std::to_string(home.meta().session());
    host.cut_off();
    SUBCASE("with a new session") { CHECK(!ends_within(kMinute)); }
    SUBCASE("with the session that it had") {}
    b.order({"DELETE", session, {{"volume", "v"}}});
    b.order({"DELETE", "/volumes/v"});
    host.join_again();
    CHECK(ends_within(30 * kSecond));
}

TEST_CASE("mirror: a removed directory does not take the secondary's snapshots along") {
    SitePair sites;
    REQUIRE(sites.a.user.mkdir(kRootInode, "project").is_ok());
    sites.catch_up(sites.b);
    sites.b.snapshot("POST", "monday", "/project");
    REQUIRE(sites.a.user.rmdir(kRootInode, "project").is_ok());
    sites.await_trouble("snapshot 'monday'");
    sites.b.snapshot("DELETE", "monday", "/project");
    sites.catch_up(sites.b);
    CHECK(sites.b.user.lookup("project").code() == Errc::noent);
}

TEST_CASE("mirror: a new leader does not wait for the session of a killed daemon") {
    snapshot_after_daemon_died();
}

}  // namespace lumeofs::client_test
