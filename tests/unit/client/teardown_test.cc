// SPDX-License-Identifier: Apache-2.0
// The library and the mirror destroy clients and go on running, also while operations wait.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kPiece = 128 << 10;

// A client with an open file, on a cluster without chunkds.
struct Stalled {
    Stalled() {
        client->start();
        const InodeId ino = client->written("f", pattern(1, 32 * kPiece));
        const InodeId snapshots = at(".snap");
        const auto snapshot = client->wait<Attr>(
            [&](auto done) { client->vfs->mkdir({}, snapshots, "s", 0755, done); });
        REQUIRE(snapshot.is_ok());
        in_snapshot = *client->open(at(".snap/s/f"), 0);
        file = *client->open(ino);
        cluster.kill_chunkds();
    }
    InodeId at(const std::string& path) {
        const auto resolve = [&](auto done) {
            client->vfs->resolve_path({}, kRootInode, path, false, done);
        };
        return client->wait<Attr>(resolve)->ino;
    }
    // The callback holds a reference to `token` for as long as it exists.
    auto counted() {
        ++unanswered;
        return [this, kept = token](const auto&) { --unanswered; };
    }

    size_t unanswered = 0;
    const std::shared_ptr<int> token = std::make_shared<int>();
    Cluster cluster;
    std::optional<TestClient> client{std::in_place, cluster};
    Opened file, in_snapshot;
};

TEST_CASE_FIXTURE(Stalled, "a client that is destroyed frees the operations that wait") {
    Vfs& vfs = *client->vfs;
    const auto write = [&] {
        vfs.write({}, file.handle, 0, Buffer::copy_of(pattern(2, kPiece)), counted());
    };
    // The later reads wait for the read-ahead.
    const auto stream = [&](HandleId handle) {
        for (uint64_t i = 0; i < 8; ++i) vfs.read({}, handle, i * kPiece, kPiece, counted());
    };
    SUBCASE("reads") { stream(file.handle); }
    SUBCASE("reads of a snapshot's file, which no table lists once it is closed") {
        stream(in_snapshot.handle);
        vfs.release(in_snapshot.handle, counted());
    }
    SUBCASE("a sync") {
        write();
        vfs.fsync({}, file.handle, false, counted());
    }
    SUBCASE("a truncation, and a write behind it") {
        write();
        SetAttrs shorter;
        shorter.size = kPiece / 2;
        vfs.setattr({}, file.attr.ino, file.handle, shorter, counted());
        write();
    }
    SUBCASE("a seek") { vfs.lseek({}, file.handle, 0, Seek::hole, counted()); }
    SUBCASE("a close") {
        write();
        vfs.release(file.handle, counted());
        vfs.sync_all({}, counted());
    }
    cluster.run_for(kSecond);
    REQUIRE(unanswered > 0);
    client.reset();
    cluster.run_for(kMinute);  // the simulation keeps cancelled timers until they are due
    CHECK(token.use_count() == 1);
}

}  // namespace
}  // namespace lumeofs::client_test
