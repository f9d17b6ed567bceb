// SPDX-License-Identifier: Apache-2.0
// Idle disks, the disks file, and the guards of `lumeofs disk`.
#include "chunkd/service/disks_file.h"
#include "common/env/ballast.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

// The first chunkd has /data by its configuration, and /two/lumeofs by `disk add`.
struct AddedDisk : Site {
    static constexpr const char* kFile = "/etc/chunkd.disks";

    explicit AddedDisk(size_t chunkd_count = 3) : Site(1, chunkd_count) {
        for (const char* dir : {"/etc", "/two"}) REQUIRE(disk.make_dirs(dir).is_ok());
        restart();
        REQUIRE(change("POST").is_ok());
    }
    void restart(const std::vector<std::string>& data_dir = {"/data"}) {
        restart_chunkd(0, [this, data_dir](chunkd::ChunkdConfig& config) {
            config.disks_file = kFile;
            config.data_dirs = data_dir;
            chunkd::DisksFile::read(disk, kFile, config.node_id)
                ->apply(&config.data_dirs, &config.remark);
        });
        run_for(8 * kSecond);
    }
    ApiAnswer change(const std::string& method, const Json& arguments = {}) {
        ApiAnswer answer = order({method, route, Json{{"path", "/two"}}.merge(arguments)});
        run_for(3 * kSecond);
        return answer;
    }
    std::string states() {
        std::string text;
        for (const Json& one : get(route)["disks"].items())
            text += one["path"].text() + " " + one["state"].text() + ";";
        return text;
    }
    void move_files(const std::string& from, const std::string& to) {
        for (const std::string& path : disk.files(from + "/")) {
            const std::string target = to + path.substr(from.size());
            REQUIRE(disk.make_dirs(parent_dir(target)).is_ok());
            REQUIRE(disk.rename(path, target).is_ok());
            REQUIRE(disk.sync_dir(parent_dir(target)).is_ok());
        }
        disk.lose_tree(from);
        REQUIRE(disk.make_dirs(from).is_ok());
    }

    sim::SimDisk& disk = *servers().chunkd(0).disk;
    const std::string name = chunkd_name(NodeId{chunkd_id(0)});
    const std::string route = "/nodes/" + name + "/disks";
};

TEST_CASE_FIXTURE(AddedDisk,
                  "disks: an idle one is reported when it dies, but not when it is full") {
    run_for(kMinute);
    disk.inject({sim::DiskOp::write, "/two/", Errc::nospc});
    run_for(35 * kSecond);
    CHECK_FALSE(reports("DISK_"));
    disk.clear_faults();
    disk.inject({sim::DiskOp::sync, "/two/"});
    run_for(35 * kSecond);
    CHECK(reports("lumeofs disk replace " + name + " /two/lumeofs\""));
}

TEST_CASE_FIXTURE(AddedDisk, "disks: a lost or outdated disks file is restored") {
    const Bytes older = disk.content(kFile);
    disk.lose_file(kFile);
    restart();
    CHECK(states() == "/data ok;/two/lumeofs ok;");
    REQUIRE(change("DELETE", {{"path", "/data"}}).is_ok());
    disk.put(kFile, older);
    restart();
    CHECK(states() == "/two/lumeofs ok;");
    disk.lose_file(kFile);
    restart();
    CHECK(states() == "/two/lumeofs ok;");
}

TEST_CASE_FIXTURE(AddedDisk, "disks: data_dir alone counts again once it lists the disks in use") {
    disk.lose_file(kFile);
    move_files("/two", "/moved");
    restart({"/data", "/moved/lumeofs"});
    CHECK(states() == "/data ok;/moved/lumeofs ok;");
    restart();
    CHECK(states() == "/data ok;");
    CHECK_FALSE(*disk.exists(kFile));
}

TEST_CASE_FIXTURE(AddedDisk, "disks: a removed one does not stand in for its successor") {
    REQUIRE(change("DELETE").is_ok());
    move_files("/two", "/below");
    REQUIRE(change("POST").is_ok());
    move_files("/two", "/successor");
    move_files("/below", "/two");
    restart();
    CHECK(states() == "/data ok;/two/lumeofs missing;");
    SUBCASE("the successor is mounted late") {
        move_files("/two", "/below");
        move_files("/successor", "/two");
        run_for(3 * kSecond);
    }
    SUBCASE("the removed one is taken back") { REQUIRE(change("POST").is_ok()); }
    CHECK(states() == "/data ok;/two/lumeofs ok;");
    restart();
    CHECK(states() == "/data ok;/two/lumeofs ok;");
}

TEST_CASE_FIXTURE(AddedDisk, "disks: --lost does not drop the last online replicas unasked") {
    const auto writer = mount();
    for (int i = 0; i < 8; ++i) writer->written(std::to_string(i), pattern(1, 9'000));
    REQUIRE(get(route)["disks"].items()[1]["chunks"].number() > 0);
    kill_chunkd(1);
    run_for(8 * kSecond);
    SUBCASE("another replica is online") { CHECK(change("DELETE", {{"lost", true}}).is_ok()); }
    SUBCASE("none is") {
        kill_chunkd(2);
        run_for(8 * kSecond);
        for (const char* path : {"/two", "//two/./lumeofs/", "/two/lumeofs/store"})
            CHECK(change("DELETE", {{"path", path}, {"lost", true}}).error_code() ==
                  "would_lose_data");
        CHECK(states() == "/data ok;/two/lumeofs ok;");
        CHECK(change("DELETE", {{"lost", true}, {"anyway", true}}).is_ok());
    }
    CHECK(states() == "/data ok;/two/lumeofs removed;");
}

TEST_CASE("disks: --lost is not refused for chunks that only other servers hold") {
    AddedDisk site(5);
    const auto write_without = [&](std::initializer_list<size_t> stopped) {
        for (const size_t i : stopped) site.kill_chunkd(i);
        site.run_for(8 * kSecond);
        const auto writer = site.mount();
        for (int i = 0; i < 4; ++i) writer->written(std::to_string(site.now()), pattern(1, 9'000));
    };
    write_without({0, 1});
    for (const size_t i : {0u, 1u}) site.start_chunkd(i);
    site.run_for(8 * kSecond);
    write_without({3, 4});
    REQUIRE(site.status()["tolerates"]["chunkds"].number() == 0);
    REQUIRE(site.get(site.route)["disks"].items()[1]["chunks"].number() > 0);
    CHECK(site.change("DELETE", {{"lost", true}}).error_text() == "");
}

TEST_CASE("disks: an idle metad exits when its disk dies, but not when it is full") {
    Site site(3, 3);
    site.run_for(kMinute);
    auto& follower = site.servers().metad((site.leader() + 1) % 3);
    follower.disk->inject({sim::DiskOp::write, "/probe", Errc::nospc});
    site.run_for(40 * kSecond);
    CHECK(follower.up);
    follower.disk->clear_faults();
    follower.excuses |= sim::kRefuses;
    follower.disk->inject({sim::DiskOp::sync, "/"});
    site.run_for(40 * kSecond);
    CHECK_FALSE(follower.up);
}

TEST_CASE("disks: a file system that does not reserve space is warned of") {
    for (const bool reserves : {true, false}) {
        sim::SimDisk disk;
        Ballast ballast(disk, "/ballast");
        REQUIRE(ballast.open().is_ok());
        const auto file = disk.open("/ballast", {});
        disk.set_delay_hook([&](sim::DiskOp op) {
            if (op == sim::DiskOp::sync && !reserves)
                CHECK((*file)->punch(0, 63 * kBlockSize).is_ok());
        });
        std::string logged;
        set_log_hook([&](LogLevel, std::string_view line) { logged += line; });
        CHECK(ballast.fill(64 * kBlockSize).is_ok());
        set_log_hook({});
        CHECK((logged.find("does not reserve space") == logged.npos) == reserves);
    }
}

}  // namespace
}  // namespace lumeofs::client_test
