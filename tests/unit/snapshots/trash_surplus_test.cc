// SPDX-License-Identifier: Apache-2.0
// The trash stays bounded under programs that keep replacing their files.
#include "metad/chunks/repair/trash_surplus.h"

#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

struct TrashCluster : SnapshotCluster {
    TrashCluster() : SnapshotCluster(1, 1) {
        REQUIRE(cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    }
    // By a rename, after the present version has lasted for `pause`.
    InodeId save(const std::string& path, Nanos pause) {
        REQUIRE(a.sync_all().is_ok());
        cluster.run_for(pause);
        REQUIRE(a.put("/top/new", {1}).is_ok());
        REQUIRE(a.move("/top/new", path).is_ok());
        return a.ino(path);
    }
    void remove_all(std::initializer_list<std::string> paths) {
        for (const std::string& path : paths) REQUIRE(a.remove(path).is_ok());
        REQUIRE(a.sync_all().is_ok());
    }
    std::vector<InodeId> trash() {  // the oldest first
        REQUIRE(a.sync_all().is_ok());
        cluster.run_for(5 * kBeat);
        CHECK(state().check_invariants() == std::vector<std::string>());
        std::vector<InodeId> inodes;
        for (const auto& entry : state().trash_after(0, 10'000)) inodes.push_back(entry.ino);
        return inodes;
    }
};

TEST_CASE_FIXTURE(TrashCluster, "trash: few versions of a path stay, and those before a burst") {
    Nanos interval = kMillisecond;
    SUBCASE("a journal") {}
    SUBCASE("a checkpoint") { interval = 2 * kSecond; }
    const InodeId first = save("/top/f", 0);
    InodeId before;
    for (int i = 0; i < 5; ++i) before = save("/top/f", 30 * interval);
    const InodeId precious = save("/top/f", 30 * interval);
    std::vector<InodeId> burst = {save("/top/f", 30 * interval)};
    for (int i = 0; i < 200; ++i) burst.push_back(save("/top/f", interval));
    const std::vector<InodeId> kept = {first, before, precious, burst[197], burst[198], burst[199]};
    CHECK(trash() == kept);
    cluster.run_for(200 * interval);
    remove_all({"/top/f"});
    CHECK(trash() == std::vector{first, precious, burst[198], burst[199], burst[200]});
}

TEST_CASE_FIXTURE(TrashCluster, "trash: old files and other owners' files are no surplus") {
    std::vector<InodeId> old(5);
    for (InodeId& version : old) version = save("/top/f", kHour);
    save("/top/f", kHour);
    CHECK(trash() == old);
    for (int i = 0; i < 4; ++i) save("/top/f", kSecond);
    SetAttrs owner;
    owner.uid = 1000;
    const InodeId foreign = a.set(a.ino("/top/f"), owner)->ino;
    for (int i = 0; i < 8; ++i) save("/top/f", kSecond);
    CHECK(std::ranges::count(trash(), foreign) == 1);
}

TEST_CASE_FIXTURE(TrashCluster, "trash: files that existed side by side are not versions") {
    std::vector<InodeId> files(8);
    for (size_t i = 0; i < files.size(); ++i) files[i] = save(fmt::format("/top/{}", i), kSecond);
    for (size_t i = 0; i < files.size(); ++i) {
        REQUIRE(a.move(fmt::format("/top/{}", i), "/top/f").is_ok());
        remove_all({"/top/f"});
    }
    CHECK(trash() == files);
}

TEST_CASE_FIXTURE(TrashCluster, "trash: a surplus tree goes whole, except for its old files") {
    const InodeId old = save("/top/old", 0);
    REQUIRE(a.sync_all().is_ok());
    cluster.run_for(kHour);
    for (int i = 0; i < 12; ++i) {
        for (const char* dir : {"/top/d", "/top/d/sub"}) REQUIRE(a.make_directory(dir).is_ok());
        for (const char* file : {"/top/d/a", "/top/d/sub/b"}) save(file, 10 * kSecond);
        if (i == 4) REQUIRE(a.move("/top/old", "/top/d/sub/b").is_ok());
        remove_all({"/top/d/a", "/top/d/sub/b", "/top/d/sub", "/top/d"});
    }
    const std::vector<InodeId> kept = trash();
    CHECK(kept.size() == 4 * 4 + 3);  // the old file keeps its two directories
    CHECK(std::ranges::count(kept, old) == 1);
    REQUIRE(cluster.admin({"POST", "/trash/restore", {{"path", "/top/d"}}}).is_ok());
    CHECK(b.get("/top/d/sub/b") == Bytes{1});
}

TEST_CASE_FIXTURE(TrashCluster, "trash: a lock that is taken by a hard link leaves few entries") {
    save("/top/old", 0);
    for (int i = 0; i < 50; ++i) {
        REQUIRE(a.hard_link("/top/old", "/top/lock").is_ok());
        remove_all({"/top/lock"});
    }
    CHECK(trash().size() == 1);
}

TEST_CASE_FIXTURE(TrashCluster, "trash: the oldest temporary files go, but not at once") {
    const InodeId lasting = save("/top/lasting", 0);
    for (int i = 0; i < 20; ++i) {
        const std::string dir = fmt::format("/top/tmp{}", i);
        REQUIRE(a.make_directory(dir).is_ok());
        save(dir + "/f", 10 * kSecond);
        remove_all({dir + "/f", dir});
        if (i == 10) remove_all({"/top/lasting"});
    }
    const std::vector<InodeId> all = trash();
    REQUIRE(all.size() == 41);
    const auto surplus_after = [&](Nanos time) {
        metad::TrashSurplus search(state(), 5);
        while (search.search(state().last_now_ns() + time)) {
        }
        std::vector<InodeId> inodes;
        for (const uint64_t entry : search.next_batch())
            inodes.push_back(state().trash_after(entry - 1, 1).at(0).ino);
        return inodes;
    };
    CHECK(surplus_after(0).empty());
    std::vector<InodeId> expected(all.begin(), all.begin() + 30);
    REQUIRE(std::erase(expected, lasting) == 1);
    CHECK(surplus_after(10 * kMinute) == expected);
}

}  // namespace
}  // namespace lumeofs::client_test
