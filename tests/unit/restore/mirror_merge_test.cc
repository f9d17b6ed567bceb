// SPDX-License-Identifier: Apache-2.0
// After a split, the former primary's changes are merged into the new primary.
#include "tests/unit/restore/site_pair.h"

namespace lumeofs::client_test {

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

}  // namespace lumeofs::client_test
