// SPDX-License-Identifier: Apache-2.0
// Two simulated sites recover from restores, splits and full disks, and refuse harmful commands.
#include "common/admin/router.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/service/leader/leader.h"
#include "metad/service/metad_service.h"
#include "metad/service/repair/shard_keeper.h"
#include "mirror/reunion.h"
#include "mirror/rounds.h"
#include "tests/unit/restore/restored_cluster.h"

namespace lumeofs::client_test {
namespace {

using wire::MirrorRole;

struct MirroredSite : RestoredCluster {
    using RestoredCluster::RestoredCluster;

    wire::MirrorStateT mirror() { return state().mirror(); }
    ApiAnswer command(const std::string& verb, const Json& arguments = {}) {
        return cluster.admin({"POST", "/mirrors/default/" + verb, arguments});
    }
    std::string trouble() { return order({"GET", "/mirrors/default"})["why"].text(); }
    ClientOptions options() const {
        ClientOptions of_daemon;
        of_daemon.metads = cluster.metads();
        of_daemon.mount_path = wire::kMirrorSessionName;
        return of_daemon;
    }

    TestClient host{cluster, 8};
    mirror::Site site{host.loop, *host.transport, Prng(5), options()};
};

struct SitePair {
    explicit SitePair(void (*prepare_follower)(MirroredSite&) = nullptr) {
        if (prepare_follower) prepare_follower(b);
        a.put("file", pattern(1, 50'000));
        REQUIRE(line.wait_until_up(a.site, kMinute).is_ok());
        REQUIRE(line.wait_until_up(b.site, kMinute).is_ok());
        REQUIRE(mirror::pair_sites(line, 77, kSecond).is_ok());
        catch_up(b);
    }

    void await(const std::function<void(Task)>& start) {
        bool is_done = false;
        b.host.loop.post([&] { start([&is_done] { is_done = true; }); });
        while (!is_done) {
            (a.cluster.now() < b.cluster.now() ? a : b).cluster.run_for(2 * kMillisecond);
        }
        if (between_requests) between_requests();
    }
    void mirror_until(const std::function<bool()>& is_true) {
        const Nanos end = std::max(a.cluster.now(), b.cluster.now()) + 3 * kMinute;
        for (; !is_true(); rounds.make_one()) REQUIRE_MESSAGE(b.cluster.now() < end, b.trouble());
    }
    void catch_up(MirroredSite& follower) {
        MirroredSite& primary = &follower == &a ? b : a;
        const Nanos last_change = primary.state().last_now_ns();
        mirror_until([&] { return primary.mirror().common.taken_ns() > last_change; });
        follower.check_tables();
    }
    void await_trouble(const char* text) {
        mirror_until([&] { return b.trouble().find(text) != std::string::npos; });
    }
    metad::ChunkRow coded_file() {  // "large", at the secondary
        b.order({"PUT", "/policy", {{"path", "/"}, {"policy", "ec:2+1,cold=0"}}});
        const InodeId file = a.put("large", pattern(2, 2 << 20));
        catch_up(b);
        mirror_until([&] { return b.state().chunk_at(file, 0).value().is_coded(); });
        return b.state().chunk_at(file, 0).value();
    }
    void split() {
        REQUIRE(b.command("promote", {{"force", true}, {"anyway", true}}).is_ok());
        mirror_until([&] { return a.mirror().role == MirrorRole::deposed; });
    }
    std::string reunite(mirror::Reunion what) {
        std::string said;
        const Status status = mirror::reunite(line, what, [&](const std::string& text) {
            said += text + "\n";
            return true;
        });
        REQUIRE_MESSAGE(status.is_ok(), status.to_string());
        return said;
    }

    MirroredSite a{2}, b{3};
    Task between_requests;
    mirror::Line line{b.host.loop, [this](const auto& start) { await(start); }, b.site, a.site};
    mirror::Rounds rounds{line, 1, "host"};
};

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

TEST_CASE("mirror: a site with more lost chunks than it can examine does not take over") {
    SitePair sites;
    SUBCASE("a chunkd needs several heartbeats") { sites.b.report_lost(0, 1'000'000, 5'000); }
    SUBCASE("the leader looks only at some") {
        for (size_t i = 0; i < Cluster::kChunkds; ++i)
            sites.b.report_lost(i, (i + 1) * 1'000'000, 3'000);
    }
    sites.b.cluster.run_for(2 * kBeat);
    CHECK(sites.b.command("switch").error_text().find("too many lost chunks") != std::string::npos);
}

TEST_CASE("mirror: a lost file is copied again, behind any number of lost chunks without a file") {
    constexpr uint64_t kOthers = 10'000;
    SitePair sites([](MirroredSite& site) { site.raise_chunk_ids(); });
    MirroredSite& b = sites.b;
    const InodeId file = b.user.lookup("file")->ino;
    const ChunkId lost = b.state().chunk_at(file, 0).value().id;
    REQUIRE(lost.value > kOthers);
    b.lose_replicas(lost);
    b.cluster.run_for(10 * kSecond);
    for (size_t i = 0; i < Cluster::kChunkds; ++i) b.report_lost(i, 1, kOthers);
    REQUIRE(b.get("file").code() == Errc::io);
    b.cluster.run_for(5 * kBeat);
    sites.mirror_until([&] { return b.state().chunk_at(file, 0).value().id != lost; });
    CHECK(b.has("file", pattern(1, 50'000)));
}

TEST_CASE(
    "mirror: a file whose shards are lost is copied again, and prevents a switch until then") {
    SitePair sites;
    MirroredSite& b = sites.b;
    const metad::ChunkRow lost = sites.coded_file();
    b.lose_replicas(lost.stripe->id, {0, 1});
    REQUIRE(b.soon([&] { return b.reports("CHUNKS_LOST"); }));
    CHECK(b.command("switch").error_text().starts_with("this site has lost data"));
    sites.mirror_until([&] { return b.state().chunk_at(lost.owner, 0).value().id != lost.id; });
    CHECK(b.has("large", *sites.a.get("large")));
}

TEST_CASE("mirror: a switch is refused from the moment that a site lacks data") {
    SitePair sites;
    MirroredSite& b = sites.b;
    const ChunkId chunk = b.state().chunk_at(b.user.lookup("file")->ino, 0).value().id;
    bool is_offline = false;
    SUBCASE("lost") { b.lose_replicas(chunk); }
    SUBCASE("offline") { b.cluster.kill_chunkds(), is_offline = true; }
    size_t asked = 0, refused = 0;
    for (; asked < 150; ++asked) {
        b.cluster.leading().service().leader()->loop.post([&] {
            b.cluster.leading().admin().answer(
                {"POST", "/mirrors/default/switch"}, [&](const ApiAnswer& answer) {
                    refused += answer.error_text().find(" data") != std::string::npos ? 1 : 0;
                });
        });
        b.cluster.run_for(kSecond / 10);
    }
    b.cluster.run_for(10 * kSecond);
    CHECK(refused == asked);
    for (size_t i = 0; is_offline && i < Cluster::kChunkds; ++i) b.cluster.start_chunkd(i);
    sites.mirror_until([&] { return b.command("switch").is_ok(); });
    CHECK(b.has("file", pattern(1, 50'000)));
}

TEST_CASE("mirror: a site with one failure takes over") {
    SitePair sites;
    MirroredSite& b = sites.b;
    Timer doubts(b.cluster.leading().service().leader()->loop);
    SUBCASE("a chunkd is down") { b.cluster.kill_chunkd(0); }
    SUBCASE("a shard stays in doubt") {
        const auto stripe = *sites.coded_file().stripe;
        doubts.repeat(kMillisecond, [&b, stripe] {
            b.cluster.leading().service().leadership()->shards.doubt(stripe.id,
                                                                     NodeId{Cluster::chunkd_id(0)});
        });
    }
    b.cluster.run_for(20 * kSecond);
    CHECK(b.command("switch").error_text() == "");
}

TEST_CASE("mirror: a refused switch withdraws the one that was under way") {
    SitePair sites;
    MirroredSite& b = sites.b;
    REQUIRE(b.command("switch").is_ok());
    b.report_lost(0, 1'000'000, 5'000);
    b.cluster.run_for(2 * kBeat);
    REQUIRE(!b.command("switch").is_ok());
    CHECK(sites.line.view(b.site)->wish == wire::MirrorWish::none);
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
    REQUIRE(a.soon([&] { return a.state().snapshot_count() == 0; }));
    ignore(a.user.close(filler->handle), "its last write has failed");
    a.cluster.empty_disks();
    REQUIRE(a.user.unlink(kRootInode, "filler").is_ok());
    sites.catch_up(sites.b);
    CHECK(sites.b.user.names() == std::set<std::string>{"file"});
    CHECK(sites.b.has("file", pattern(1, 50'000)));
}

TEST_CASE("mirror: a merge never shows a torn file, and a rejoin requires it") {
    SitePair sites;
    MirroredSite &a = sites.a, &b = sites.b;
    a.put("file", pattern(2, 9'000));
    a.put("file", pattern(3, 9'000), 100'000);
    const Bytes old = *b.get("file"), merged = *a.get("file");
    sites.split();
    CHECK(a.command("rejoin").error_text().find("--anyway") != std::string::npos);
    sites.between_requests = [&] { REQUIRE((b.has("file", old) || b.has("file", merged))); };
    CHECK(sites.reunite(mirror::Reunion::apply).starts_with("taken    changed /file"));
    CHECK(b.has("file", merged));
    CHECK(a.command("rejoin").is_ok());
    b.check_tables();
}

TEST_CASE("mirror: a merge replaces a huge file in steps of 4 GiB or more, and resumes") {
    constexpr uint64_t kPieces = 170;
    SitePair sites;
    const auto write_pieces = [&](uint8_t value) {
        const HandleId file = sites.a.user.create("file")->handle;
        for (uint64_t i = 0; i < kPieces; ++i)
            REQUIRE(sites.a.user.write(file, i * kChunkSize, {value}).is_ok());
        REQUIRE(sites.a.user.close(file).is_ok());
    };
    write_pieces(1);
    sites.catch_up(sites.b);
    write_pieces(2);
    sites.split();
    const InodeId ino = sites.b.user.lookup("file")->ino;
    bool took_steps = false;
    sites.between_requests = [&] {
        REQUIRE(sites.b.state().chunk_at(ino, 63));
        if (!sites.b.state().chunk_at(ino, kPieces - 1) && !std::exchange(took_steps, true))
            sites.b.order({"POST", "/synceronly", {{"enable", true}}});
    };
    const auto stop = [](const std::string&) { return false; };
    REQUIRE(!mirror::reunite(sites.line, mirror::Reunion::apply, stop).is_ok());
    REQUIRE(!sites.b.state().chunk_at(ino, kPieces - 1));
    sites.b.order({"POST", "/synceronly", {{"enable", false}}});
    sites.between_requests = {};
    sites.b.site.restart();  // each run is a new process
    REQUIRE(sites.line.wait_until_up(sites.b.site, kMinute).is_ok());
    CHECK(sites.reunite(mirror::Reunion::apply).starts_with("taken    changed /file"));
    for (uint64_t i = 0; i < kPieces; ++i)
        CHECK(*sites.b.get("file", i * kChunkSize, 1) == Bytes{2});
    sites.b.check_tables();
}

TEST_CASE("mirror: a merge keeps a write that arrives while the file is copied") {
    SitePair sites;
    MirroredSite& b = sites.b;
    sites.a.put("file", pattern(2, 50'000));
    sites.split();
    const ChunkId last = b.state().last_chunk();
    const HandleId file = b.user.open(b.user.lookup("file")->ino)->handle;
    bool has_written = false;
    sites.between_requests = [&] {
        if (b.state().last_chunk() != last && !std::exchange(has_written, true))
            REQUIRE(b.user.write(file, 0, pattern(3, 50'000)).is_ok());
    };
    CHECK(sites.reunite(mirror::Reunion::apply).starts_with("CONFLICT changed /file"));
    CHECK(b.has("file", pattern(3, 50'000)));
}

TEST_CASE("mirror: a merge takes over swapped and rotated names, also if it is interrupted") {
    SitePair sites;
    MirroredSite &a = sites.a, &b = sites.b;
    for (const char* name : {"a", "b", "p", "q", "r", "s"}) a.put(name, pattern(name[0], 10));
    sites.catch_up(b);
    for (const std::string_view chain : {"tabt", "tpqrst"}) {
        for (size_t i = 1; i < chain.size(); ++i)
            REQUIRE(a.user.rename(kRootInode, {chain[i]}, kRootInode, {chain[i - 1]}).is_ok());
    }
    sites.split();
    CHECK(sites.reunite(mirror::Reunion::conflicts).find(" 0 in conflict") != std::string::npos);
    const auto stop_after_one = [](const std::string& text) {
        CHECK_MESSAGE(!text.starts_with("CONFLICT"), text);
        return false;
    };
    int runs = 1;
    while (!mirror::reunite(sites.line, mirror::Reunion::apply, stop_after_one).is_ok())
        REQUIRE(++runs <= 7);
    for (const char* name : {"a", "b", "p", "q", "r", "s"}) CHECK(b.has(name, *a.get(name)));
}

TEST_CASE("mirror: a repeated merge renames a rewritten file only if it still has its contents") {
    SitePair sites;
    MirroredSite &a = sites.a, &b = sites.b;
    a.put("tmp", {1});
    sites.catch_up(b);
    a.put("tmp", {2, 2});
    REQUIRE(a.user.rename(kRootInode, "tmp", kRootInode, "file").is_ok());
    sites.split();
    const auto stop = [](const std::string&) { return false; };
    REQUIRE(mirror::reunite(sites.line, mirror::Reunion::apply, stop).code() == Errc::intr);
    CHECK(b.has("file", pattern(1, 50'000)));
    SUBCASE("untouched") {
        CHECK(sites.reunite(mirror::Reunion::apply).find(" 0 in conflict") != std::string::npos);
        CHECK(b.has("file", {2, 2}));
    }
    SUBCASE("overwritten by a user") {
        b.put("tmp", {3, 3, 3});
        CHECK(sites.reunite(mirror::Reunion::apply).find(" 2 in conflict") != std::string::npos);
        CHECK(b.has("file", pattern(1, 50'000)));
        CHECK(b.has("tmp", {3, 3, 3}));
    }
}

TEST_CASE("mirror: a repeated merge names the snapshot that an interrupted one has taken") {
    SitePair sites;
    bool destroys = true;
    SUBCASE("after a deletion") { REQUIRE(sites.a.user.unlink(kRootInode, "file").is_ok()); }
    SUBCASE("unless it has none") { sites.a.put("new", {1}), destroys = false; }
    sites.split();
    const auto stop = [](const std::string&) { return false; };
    REQUIRE(mirror::reunite(sites.line, mirror::Reunion::apply, stop).code() == Errc::intr);
    const std::string said = sites.reunite(mirror::Reunion::apply);
    CHECK_MESSAGE((said.find("/.snap/before-merge-") != std::string::npos) == destroys, said);
}

TEST_CASE("mirror: a merge outlasts the late snapshot request of a killed one") {
    SitePair sites;
    MirroredSite& b = sites.b;
    sites.a.put("new", {1});
    sites.split();
    const uint64_t snapshots = b.state().snapshot_count();
    int late_requests = 2;
    sites.between_requests = [&] {
        if (b.state().snapshot_count() > snapshots || late_requests == 0) return;
        b.snapshot("POST", "mirror-conflicts");
        --late_requests;
    };
    CHECK(sites.reunite(mirror::Reunion::apply).starts_with("taken    made /new"));
    CHECK(late_requests == 0);
    CHECK(b.state().snapshot_count() == snapshots);
}

TEST_CASE("mirror: a temporary name that cannot be freed is one conflict") {
    SitePair sites;
    MirroredSite &a = sites.a, &b = sites.b;
    const InodeId draft = a.put("draft", {2});
    REQUIRE(a.user.rename(kRootInode, "draft", kRootInode, "file").is_ok());
    a.put("other", {3});
    sites.split();
    const std::string staged =
        fmt::format(".lumeofs-merge-{}-{}", a.mirror().pending.taken_ns(), draft.to_string());
    REQUIRE(b.user.mkdir(kRootInode, staged).is_ok());
    CHECK(sites.reunite(mirror::Reunion::apply).find("cannot remove " + staged) !=
          std::string::npos);
    CHECK(b.has("file", pattern(1, 50'000)));
    CHECK(b.has("other", {3}));
}

TEST_CASE("mirror: directories that the sites moved into each other are a conflict") {
    SitePair sites;
    MirroredSite &a = sites.a, &b = sites.b;
    const InodeId p = a.user.mkdir(kRootInode, "p")->ino, q = a.user.mkdir(kRootInode, "q")->ino;
    sites.catch_up(b);
    REQUIRE(a.user.rename(kRootInode, "p", q, "p").is_ok());
    sites.split();
    REQUIRE(b.user.rename(kRootInode, "q", p, "q").is_ok());
    const std::string said = sites.reunite(mirror::Reunion::apply);
    CHECK_MESSAGE(said.starts_with("CONFLICT moved /q/p from /p: it would be inside itself"), said);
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
    REQUIRE(b.soon([&] { return b.order({"GET", "/volumes/v"})["settled"].flag(); }));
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

#if LUMEO_PLANTED_BUGS
TEST_CASE("mirror: waiting for a killed daemon is caught" * doctest::should_fail()) {
    const std::shared_ptr<void> until_the_end(nullptr, [](void*) { set_planted_bug(nullptr); });
    set_planted_bug("mirror.awaits_dead_daemon");
    snapshot_after_daemon_died();
}
#endif

}  // namespace lumeofs::client_test
