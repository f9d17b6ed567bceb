// SPDX-License-Identifier: Apache-2.0
// Figures and messages that operators act on.
#include "tests/unit/health/site.h"
#include "tests/unit/sharing/fixture.h"

namespace lumeofs::client_test {

TEST_CASE("reports: nodes says why outdated metadata knows nothing of the chunkds") {
    Site site(1, 3);
    const auto client = site.mount();
    const auto roll_back = site.metads_of_now();
    client->written("later", pattern(1, 100'000));
    site.run_for(65 * kSecond);
    CHECK(site.get("/nodes/11")["note"].is_null());
    roll_back();
    REQUIRE(site.eventually([&] { return site.reports("METADATA_OLD"); }));
    CHECK(site.get("/nodes/11")["note"].text().find("METADATA_OLD") != std::string::npos);
}

TEST_CASE("reports: adding a metad that does not run is a conflict, not a usage error") {
    Site site(1, 3);
    CHECK(site.order({"POST", "/raft/members", {{"id", "master-9"}}}).status == 409);
    CHECK(site.order({"POST", "/raft/members", {{"id", "nonsense"}}}).status == 400);
    CHECK(site.order({"POST", "/raft/recover"}).status == 409);
}

TEST_CASE("reports: ending a mute says what was ended, and what is left") {
    Site site(1, 3);
    const auto mute = [&site](const char* method, const Json& arguments = {}) {
        return site.order({method, "/mutes/NODE_DOWN", arguments}).json;
    };
    const Json node = {{"node", "11"}};
    CHECK(mute("DELETE")["ended"].text() == "0");
    const std::string until = mute("POST")["muted_until_at"].text();
    mute("POST", node);
    const Json partly = mute("DELETE", node);
    CHECK(partly["ended"].number() == 1);
    CHECK(partly["muted_until_at"].text() == until);
    mute("POST", node);
    const Json wholly = mute("DELETE");
    CHECK(wholly["ended"].number() == 2);
    CHECK(wholly["muted_until_at"].is_null());
}

TEST_CASE("reports: a setting of 1 has its unit in the singular") {
    Site site(1, 3);
    const auto set_days = [&site](int days) {
        return site.order({"PUT", "/cluster/config/trash_days", {{"value", days}}})
            .json["message"]
            .text();
    };
    CHECK(set_days(1).starts_with("trash_days is 1 day"));
    CHECK(set_days(1).find("1 days") == std::string::npos);
    CHECK(set_days(2).starts_with("trash_days is 2 days"));
}

TEST_CASE("reports: a closed file is not open, although the client caches it") {
    Site site(1, 3);
    const auto client = site.mount();
    const InodeId ino = client->written("file", pattern(1, 100'000));
    const auto open_files = [&site] {
        site.run_for(5 * kSecond);
        return site.get("/sessions")["items"].items().at(0)["open_files"].number();
    };
    CHECK(open_files() == 0);
    const HandleId first = client->open(ino, 0)->handle, second = client->open(ino, 0)->handle;
    REQUIRE(client->read(first, 0, 100).is_ok());
    CHECK(open_files() == 1);
    for (const HandleId handle : {first, second}) REQUIRE(client->close(handle).is_ok());
    CHECK(open_files() == 0);
    CHECK(site.is_open(ino));
}

TEST_CASE("reports: a repaired block leaves one event") {
    Image image(3);
    const auto events = [&image] {
        image.cluster.run_for(2 * kMinute);
        std::string text;
        for (const Json& one : image.cluster.admin({"GET", "/events"}).json["items"].items()) {
            if (one["code"].text() == "BLOCKS_REPAIRED") text += one["text"].text();
        }
        return text;
    };
    const NodeId node = image.row().members[1];
    image.damage_first_block(node);
    image.cluster.run_for(5 * kSecond);
    image.cluster.admin({"POST", "/chunks/" + image.row().id.to_string() + "/repair"});
    const std::string expected =
        chunkd_name(node) + " has repaired 1 corrupt block since it started: check its disks";
    CHECK(events() == expected);
    CHECK(events() == expected);
}

TEST_CASE("reports: st_blocks includes what a lost client has written into holes") {
    Site site(1, 3);
    constexpr uint64_t kWritten = 4 << 20, kCounted = 2 * kBlockSize;
    const auto client = site.mount();
    const Opened file = *client->create("sparse");
    for (const uint64_t offset : {4 * kWritten, uint64_t{0}}) {
        // The second write announces overwrites, which a client that is cut off cannot do.
        REQUIRE(client->write(file.handle, offset, pattern(1, kBlockSize)).is_ok());
        REQUIRE(client->fsync(file.handle).is_ok());
    }
    const wire::AttrT before = site.committed(file.attr.ino);
    REQUIRE(before.allocated == kCounted);
    client->cut_off();
    REQUIRE(client->write(file.handle, kWritten, pattern(2, kWritten)).is_ok());
    site.run_for(3 * kSecond);
    bool returns = false;
    SUBCASE("it is evicted") {
        const std::string id = site.get("/sessions")["items"].items().at(0)["id"].text();
        REQUIRE(site.order({"DELETE", "/sessions/" + id}).is_ok());
    }
    SUBCASE("it returns later") { returns = true; }
    site.run_for(kMinute);
    const wire::AttrT after = site.committed(file.attr.ino);
    CHECK(after.allocated == kCounted + kWritten);
    CHECK(after.ctime_ns == before.ctime_ns);
    CHECK(site.leading().state().check_invariants() == std::vector<std::string>());
    if (!returns) return;
    client->join_again();
    CHECK(client->fsync(file.handle).is_ok());
    CHECK(*client->read(file.handle, kWritten, 100) == pattern(2, 100));
}

}  // namespace lumeofs::client_test
