// SPDX-License-Identifier: Apache-2.0
// After a restore, the leader names the files with newer or lost data, and only those.
#include "metad/namespace/records/file_page.h"
#include "metad/namespace/records/restore.h"
#include "tests/unit/restore/restored_cluster.h"

namespace lumeofs::client_test {
namespace {

using Listed = std::set<std::string>;

Listed newer_files(RestoredCluster& site) {
    const Json list = site.order({"GET", "/backup/newer", {{"limit", 1'000}}});
    CHECK(list["not_named"].number() == 0);
    Listed paths;
    for (const Json& file : list["items"].items()) paths.insert(file["path"].text());
    return paths;
}

}  // namespace

TEST_CASE("review: a chunk that was only moved is not newer, however often it moved") {
    RestoredCluster site(1, 4);
    const InodeId ino = site.put("moved", pattern(1, 9'000));
    site.put("written", pattern(2, 9'000));
    const auto backup = site.backup();
    site.put("written", pattern(3, 9'000));
    for (int move = 0; move < 7; ++move) {
        const NodeId node{Cluster::chunkd_id(static_cast<size_t>(move % 4))};
        site.drain(node);
        site.order({"DELETE", "/nodes/" + node.to_string() + "/decommission"});
    }
    REQUIRE(site.state().chunk_at(ino, 0).value().epoch.value > 3);
    site.restore(backup);
    CHECK(newer_files(site) == Listed{"/written"});
}

TEST_CASE("review: files that are written as soon as possible stay listed under a later leader") {
    RestoredCluster site;
    Listed paths;
    const auto write_all = [&](uint64_t version) {
        for (int i = 0; i < 3; ++i) {
            site.put(std::to_string(i), pattern(version, 9'000));
            paths.insert("/" + std::to_string(i));
        }
    };
    write_all(1);
    site.put("idle", pattern(1, 9'000));
    const auto backup = site.backup();
    write_all(2);
    site.cluster.run_for(3 * kSecond);
    site.begin_restore(backup);
    for (const bool waits : {true, false}) {
        REQUIRE(site.cluster.run_until(
            [&] { return metad::record::FirstSearch::exists(site.state().records()) == waits; },
            kMinute));
    }
    // Clients may write from now on, which would hide the writes of the earlier generation.
    CHECK(newer_files(site) == paths);
    write_all(3);
    site.restart_metad();
    site.await_restore();
    CHECK(newer_files(site) == paths);
    CHECK(site.reports("CHUNKS_NEWER"));

    site.order({"DELETE", "/backup/newer"});
    CHECK(site.cluster.eventually(
        [&] { return metad::record::FilePage::load_all(site.state().records()).empty(); }));
    CHECK(!site.reports("CHUNKS_NEWER"));
}

TEST_CASE("review: status reports unreferenced replicas until they are freed") {
    RestoredCluster site;
    site.put("old", pattern(1, 9'000));
    const auto backup = site.backup();
    site.put("later", pattern(2, 9'000));
    site.cluster.run_for(2 * kMinute);  // until the spare chunks are gone
    site.begin_restore(backup);
    const auto is_reported = [&] { return site.reports("3 unreferenced replicas"); };
    CHECK(site.cluster.eventually(is_reported));
    const uint64_t generation = site.state().cluster().generation;
    REQUIRE(site.cluster.eventually([&] {
        return metad::record::RestoreReviewed::exists(site.state().records(), generation);
    }));
    site.restart_metad();
    CHECK(site.cluster.eventually(is_reported));
    site.await_restore();
    site.order({"DELETE", "/gc/unknown", {{"copies", 3}}});
    CHECK(!site.reports("CHUNKS_UNKNOWN"));
    // No leader lists them again.
    CHECK(site.cluster.eventually(
        [&] { return metad::record::UnknownFreed::exists(site.state().records(), generation); }));
}

TEST_CASE("review: lost chunks are named by every file and snapshot that has them") {
    RestoredCluster site;
    site.put("both", pattern(1, 9'000));
    site.put("deleted", pattern(2, 9'000));
    site.snapshot("POST", "monday");
    REQUIRE(site.user.unlink(kRootInode, "deleted").is_ok());
    site.snapshot("POST", "tuesday");
    const auto backup = site.backup();
    REQUIRE(site.user.unlink(kRootInode, "both").is_ok());
    for (const char* name : {"monday", "tuesday"}) site.snapshot("DELETE", name);
    REQUIRE(site.cluster.eventually([&] { return site.state().totals().chunks == 0; }));
    site.empty_trash();
    site.restore(backup);
    REQUIRE(
        site.cluster.eventually([&] { return site.reports("2 chunks with no complete replica"); }));
    for (const char* path :
         {"\"/both", "/.snap/monday/both", "/.snap/tuesday/both", "/.snap/monday/deleted"})
        CHECK_MESSAGE(site.cluster.eventually([&] { return site.reports(path); }, 10 * kSecond),
                      std::string(path));
    CHECK(!site.reports("a clone or a snapshot"));
    Listed paths;
    for (const Json& chunk : site.order({"GET", "/chunks", {{"state", "lost"}}})["items"].items())
        paths.insert(chunk["file"]["path"].text());
    CHECK(paths == Listed{"/both", "/.snap/monday/deleted"});
}

}  // namespace lumeofs::client_test
