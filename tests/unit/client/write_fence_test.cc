// SPDX-License-Identifier: Apache-2.0
// The write fence as programs meet it (M0).
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

Json fence(Cluster& cluster, bool enable) {
    const ApiAnswer answer = cluster.admin({"POST", "/synceronly", {{"enable", enable}}});
    REQUIRE_MESSAGE(answer.is_ok(), answer.error_text());
    return answer.json;
}

}  // namespace

TEST_CASE("the write fence brings buffered data and names in, and then nothing lands") {
    Cluster cluster(1, 3);
    Namer writer(cluster, 7);
    TestClient reader(cluster, 8);
    reader.start();
    const Bytes first = pattern(1, 100'000), second = pattern(2, 100'000);
    const Opened file = *writer.create("file"), nameless = *writer.create("nameless");
    for (HandleId handle : {file.handle, nameless.handle}) {
        REQUIRE(writer.write(handle, 0, first).is_ok());
        REQUIRE(writer.fsync(handle).is_ok());
    }
    REQUIRE(writer.unlink(kRootInode, "nameless").is_ok());
    REQUIRE(writer.write(file.handle, first.size(), second).is_ok());
    const InodeId dir = writer.mkdir(kRootInode, "dir")->ino;
    const InodeId logged = writer.mkdir(dir, "logged")->ino;
    const uint64_t session = writer.vfs->status().session;
    REQUIRE(cluster.has_lease(session, nameless.attr.ino));

    CHECK(fence(cluster, true)["refused_writes"].number() == 0);
    CHECK(cluster.committed(file.attr.ino).size == 200'000);
    CHECK(cluster.committed(logged).nlink == 2);
    const auto nothing_lands = [&] {
        for (InodeId ino : {file.attr.ino, nameless.attr.ino, dir, logged, kRootInode})
            CHECK(!cluster.has_lease(session, ino));
        CHECK(writer.write(file.handle, 0, second).code() == Errc::rofs);
        CHECK(writer.write(nameless.handle, 0, second).code() == Errc::rofs);
        CHECK(writer.truncate(file.attr.ino, 0).code() == Errc::rofs);
        CHECK(writer.mkdir(dir, "late").code() == Errc::rofs);
        CHECK(writer.unlink(kRootInode, "file").code() == Errc::rofs);
        CHECK(reader.create("late").code() == Errc::rofs);
        CHECK(reader.open(file.attr.ino).code() == Errc::rofs);
        const HandleId handle = reader.open(file.attr.ino, 0)->handle;
        CHECK(*reader.read(handle, 0, first.size()) == first);
        CHECK(reader.close(handle).is_ok());
        CHECK(*writer.read(file.handle, first.size(), second.size()) == second);
        CHECK(cluster.admin({"GET", "/synceronly"}).json["refused_writes"].number() >= 7);
        CHECK(!cluster.admin({"GET", "/cluster/status"}).json["can_write"].flag());
    };
    nothing_lands();
    const std::string since = fence(cluster, true)["since_at"].text();
    cluster.change_leader();
    nothing_lands();
    cluster.kill_metads();
    for (size_t i = 0; i < 3; ++i) cluster.start_metad(i);
    nothing_lands();
    CHECK(fence(cluster, true)["since_at"].text() == since);

    CHECK(!fence(cluster, false)["enabled"].flag());
    CHECK(writer.write(file.handle, 0, second).is_ok());
    CHECK(writer.fsync(file.handle).is_ok());
    CHECK(writer.mkdir(dir, "late").is_ok());
}

TEST_CASE("a writer that is cut off changes no chunk after the write fence") {
    Cluster cluster;
    TestClient writer(cluster), reader(cluster, 8);
    writer.start();
    reader.start();
    const Bytes first = pattern(1, 100'000);
    const Opened file = *writer.create("file");
    REQUIRE(writer.write(file.handle, 0, first).is_ok());
    REQUIRE(writer.fsync(file.handle).is_ok());
    writer.cut_off();
    for (int tries = 0; !cluster.admin({"POST", "/synceronly", {{"enable", true}}}).is_ok();)
        REQUIRE(++tries < 100);
    const auto late = begin<uint64_t>([&](auto done) {
        writer.vfs->write(writer.caller, file.handle, 0, Buffer::copy_of(pattern(2, 9'000)), done);
    });
    cluster.run_for(kSecond);
    writer.join_again();
    REQUIRE(cluster.run_until([&] { return late->has_value(); }));
    CHECK(!(*late)->is_ok());
    CHECK(*reader.read(reader.open(file.attr.ino, 0)->handle, 0, first.size()) == first);
}

}  // namespace lumeofs::client_test
