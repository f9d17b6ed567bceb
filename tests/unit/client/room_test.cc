// SPDX-License-Identifier: Apache-2.0
// Disks that are full, and small files that cannot become large ones.
#include <doctest/doctest.h>

#include "common/base/log.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// Servers say with their heartbeats how much room they have, and metads look now and then.
constexpr Nanos kRoomKnown = 3 * kSecond;

void space_again(Cluster& cluster) {
    cluster.empty_disks();
    cluster.run_for(kRoomKnown);
}

// A small file of which a part has just been rewritten: on its way when space ends.
struct Rewritten {
    Rewritten() {
        client.start();
        ino = client.written("f", content);
        file = client.open(ino)->handle;
        const Bytes part = pattern(2, 50);
        REQUIRE(client.write(file, 100, part).is_ok());
        std::copy(part.begin(), part.end(), content.begin() + 100);
    }
    void cannot_grow(Errc at_write = Errc::ok) {
        REQUIRE(client.write(file, 3'000, pattern(3, 10'000)).code() == at_write);
        CHECK(client.fsync(file).code() == Errc::nospc);
        CHECK(client.getattr(ino)->size == 3'000);
        CHECK(*client.read(file, 0, 20'000) == content);
        CHECK(client.fsync(file).is_ok());
        CHECK(cluster.inline_data(ino) == content);
    }
    void grows_when_there_is_space() {
        space_again(cluster);
        REQUIRE(client.write(file, 3'000, pattern(4, 10'000)).is_ok());
        CHECK(client.close(file).is_ok());
        file = client.open(ino)->handle;
        CHECK(*client.read(file, 0, 3'000) == content);
        CHECK(*client.read(file, 3'000, 10'000) == pattern(4, 10'000));
    }
    Cluster cluster;
    TestClient client{cluster};
    Bytes content = pattern(1, 3'000);
    InodeId ino;
    HandleId file = 0;
};

TEST_CASE("no space is told once to each handle by fsync") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 50'000)).is_ok());
    cluster.fill_chunkds();
    CHECK(client.fsync(file->handle).code() == Errc::nospc);
    CHECK(client.fsync(file->handle).is_ok());
    space_again(cluster);
    REQUIRE(client.truncate(file->attr.ino, 50'000, file->handle).is_ok());
    CHECK(*client.read(file->handle, 0, 50'000) == Bytes(50'000));  // whatever a chunkd has of it
    REQUIRE(client.write(file->handle, 0, pattern(1, 50'000)).is_ok());
    CHECK(client.close(file->handle).is_ok());
}

TEST_CASE("a chunkd that has no room for a moment loses no data") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const Bytes bytes = pattern(1, 3 << 20);
    REQUIRE(client.write(file->handle, 0, bytes).is_ok());
    cluster.fill_chunkds();
    cluster.world.at(cluster.now() + 2 * kSecond, [&] { cluster.empty_disks(); });
    CHECK(client.close(file->handle).is_ok());
    file = client.open(file->attr.ino);
    CHECK(*client.read(file->handle, 0, bytes.size()) == bytes);
}

TEST_CASE("a full cluster says so soon, however much is waiting to be written") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    cluster.fill_chunkds();
    const Nanos began = cluster.now();
    for (uint64_t i = 0; i < 40; ++i) {
        ignore(client.write(file->handle, i << 20, pattern(i, 1 << 20)), "may be told already");
    }
    CHECK(client.fsync(file->handle).code() == Errc::nospc);
    // Two until the chunkds are sure, three of patience; however many writes there are.
    CHECK(cluster.now() - began < 6 * kSecond);
}

TEST_CASE("a full cluster costs one line of the log for each file") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    cluster.fill_chunkds();
    int lines = 0;
    set_log_hook(
        [&](LogLevel, std::string_view line) { lines += line.starts_with("writing back"); });
    for (uint64_t i = 0; i < 20; ++i)
        ignore(client.write(file->handle, i << 20, pattern(i, 1 << 20)), "may be told already");
    CHECK(client.fsync(file->handle).code() == Errc::nospc);
    set_log_hook({});
    CHECK(lines == 1);
}

TEST_CASE_FIXTURE(Rewritten, "a small file that cannot grow for want of space is what it was") {
    cluster.fill_chunkds();
    cluster.run_for(kRoomKnown);
    cannot_grow(Errc::nospc);
    grows_when_there_is_space();
}

TEST_CASE("what the metads had no room for is not shown as if it were there") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const Bytes before = pattern(1, 3'000);
    const InodeId ino = client.written("f", before);
    auto file = client.open(ino);
    cluster.fill_metads();
    cluster.run_for(kRoomKnown);
    REQUIRE(client.write(file->handle, 100, pattern(2, 3'500)).code() == Errc::nospc);
    CHECK(client.fsync(file->handle).code() == Errc::nospc);
    auto later = client.open(ino);
    CHECK(*client.read(later->handle, 0, 5'000) == before);
    CHECK(client.getattr(ino)->size == 3'000);
    space_again(cluster);
    REQUIRE(client.write(file->handle, 0, pattern(3, 3'500)).is_ok());
    CHECK(client.fsync(file->handle).is_ok());
    CHECK(cluster.inline_data(ino) == pattern(3, 3'500));
}

TEST_CASE_FIXTURE(Rewritten, "a small file whose new chunks have no room is what it was") {
    cluster.fill_chunkds();  // metad has not heard of it
    cannot_grow();
    const auto left =
        client.wait<StatFs>([&](Done<StatFs> done) { client.vfs->statfs({}, ino, done); });
    CHECK(left->chunks == 0);
    grows_when_there_is_space();
}

TEST_CASE_FIXTURE(Rewritten,
                  "a small file whose new chunk is lost before its commit is what it was, with its "
                  "last changes") {
    REQUIRE(client.write(file, 3'000, pattern(3, 8'000'000)).is_ok());
    cluster.run_for(kSecond);
    CHECK(!cluster.traffic.last_write.empty());  // full pieces go out at once
    const auto lose_the_rest = cluster.disks_of_now();
    REQUIRE(client.write(file, 3'000, pattern(4, 8'000'000)).is_ok());
    cluster.run_for(2 * kBeat);  // metad has heard of them
    lose_the_rest();
    CHECK(client.fsync(file).code() == Errc::io);
    CHECK(client.fsync(file).is_ok());
    CHECK(cluster.inline_data(ino) == content);
}

TEST_CASE("a small file that was made very long stays so when there is no space to move it") {
    constexpr uint64_t kLong = uint64_t{1} << 40;
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const Bytes before = pattern(1, 100);
    const InodeId ino = client.written("f", before);
    REQUIRE(client.truncate(ino, kLong).is_ok());
    auto file = client.open(ino);
    cluster.fill_chunkds();
    cluster.run_for(kRoomKnown);
    REQUIRE(client.write(file->handle, 5'000, pattern(3, 100)).code() == Errc::nospc);
    CHECK(client.fsync(file->handle).code() == Errc::nospc);
    CHECK(client.getattr(ino)->size == kLong);
    CHECK(*client.read(file->handle, 0, 100) == before);
    CHECK(*client.read(file->handle, 5'000, 100) == Bytes(100, 0));
    CHECK(client.close(file->handle).is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
