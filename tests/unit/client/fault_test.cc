// SPDX-License-Identifier: Apache-2.0
// The client goes on when leaders change, answers are lost, leases are recalled, sessions end and
// chunkds fail.
#include <doctest/doctest.h>

#include "client/rpc/chunk_client.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a request whose answer is lost is carried out once") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    int lost = 0;
    cluster.traffic.swallow = [&](const wire::MutationT&) { return lost++ % 2 == 0; };
    for (int i = 0; i < 10; ++i) {
        auto made = client.create("f" + std::to_string(i), 2 | OpenMode::kExclusive);
        REQUIRE(made.is_ok());
        REQUIRE(client.write(made->handle, 0, pattern(1, 100)).is_ok());
        REQUIRE(client.close(made->handle).is_ok());
    }
    CHECK(lost > 10);
    cluster.traffic.swallow = nullptr;
    const InodeId undisturbed = client.written("g", pattern(1, 100));
    for (int i = 0; i < 10; ++i) {  // with as many changes
        const auto found = client.lookup("f" + std::to_string(i));
        CHECK(found->version == client.getattr(undisturbed)->version);
    }
}

TEST_CASE("a change of leader is a pause, not an error; leases and opens are declared again") {
    Cluster cluster(1, 3);
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 100)).is_ok());
    cluster.change_leader();
    const Nanos before = cluster.now();
    auto made = client.create("g", 2 | OpenMode::kExclusive);
    REQUIRE(made.is_ok());
    CHECK(cluster.now() - before < kSecond);
    CHECK(cluster.is_open(file->attr.ino));
    CHECK(cluster.has_lease(client.vfs->status().session, file->attr.ino));
    REQUIRE(client.write(file->handle, 100, pattern(2, 5000)).is_ok());
    cluster.change_leader();
    REQUIRE(client.close(file->handle).is_ok());
    CHECK(cluster.committed(file->attr.ino).size == 5100);
}

TEST_CASE("a leader that hangs is left for the one that calls") {
    Cluster cluster(1, 3);
    TestClient client(cluster);
    client.start();
    cluster.traffic.swallow = [](const wire::MutationT&) { return true; };
    auto made = begin<Opened>([&](Done<Opened> done) {
        client.vfs->create({}, kRootInode, "f", 0644, 2 | OpenMode::kExclusive, done);
    });
    cluster.run_for(100 * kMillisecond);
    CHECK(!made->has_value());
    cluster.traffic.swallow = nullptr;
    const size_t old = cluster.leader();
    cluster.pause_metad(old);
    CHECK(cluster.leader() != old);
    REQUIRE(cluster.run_until([&] { return made->has_value(); }, kSecond));
    CHECK((*made)->is_ok());  // and not that it exists: it was made once
}

TEST_CASE("two clients see each other's writes at once") {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    auto a = one.create("f");
    REQUIRE(one.write(a->handle, 0, pattern(1, 100)).is_ok());
    CHECK(two.lookup("f")->size == 100);  // flushed by a recall, the lease stays
    CHECK(cluster.has_lease(one.vfs->status().session, a->attr.ino));
    REQUIRE(one.write(a->handle, 100, pattern(2, 100'000)).is_ok());
    auto b = two.open(a->attr.ino);
    CHECK(two.read(b->handle, 100, 200'000).value() == pattern(2, 100'000));
    for (uint64_t i = 0; i < 6; ++i) {
        REQUIRE(one.write(a->handle, i * 1000, pattern(i, 500)).is_ok());
        CHECK(*two.read(b->handle, i * 1000, 500) == pattern(i, 500));
        REQUIRE(two.write(b->handle, i * 1000 + 100, pattern(i + 50, 300)).is_ok());
        CHECK(*one.read(a->handle, i * 1000 + 100, 300) == pattern(i + 50, 300));
        CHECK(one.getattr(a->attr.ino)->mtime == two.getattr(a->attr.ino)->mtime);
    }
    REQUIRE(two.truncate(a->attr.ino, 10).is_ok());
    CHECK(one.read(a->handle, 0, 1000)->size() == 10);
    REQUIRE(one.close(a->handle).is_ok());
    cluster.run_for(2 * kSecond);
    // Alone again: after a while the lease is kept.
    REQUIRE(two.write(b->handle, 0, pattern(5, 50)).is_ok());
    CHECK(cluster.has_lease(two.vfs->status().session, a->attr.ino));
}

TEST_CASE("a recall during a stream of writes loses nothing") {
    Cluster cluster;
    cluster.traffic.chunk.delay_max_us = 20'000;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    auto a = one.create("f");
    Bytes expected;
    std::vector<std::shared_ptr<std::optional<Result<uint64_t>>>> writes;
    std::shared_ptr<std::optional<Result<Opened>>> opened;
    for (uint64_t i = 0; i < 40; ++i) {
        const Bytes bytes = pattern(i, 100'000);
        writes.push_back(begin<uint64_t>([&](Done<uint64_t> done) {
            one.vfs->write({}, a->handle, i * 100'000, Buffer::copy_of(bytes), done);
        }));
        expected.insert(expected.end(), bytes.begin(), bytes.end());
        if (i == 20) {
            opened =
                begin<Opened>([&](Done<Opened> done) { two.vfs->open({}, a->attr.ino, 0, done); });
        }
        cluster.run_for(kMillisecond);
    }
    REQUIRE(cluster.run_until([&] {
        return opened->has_value() &&
               std::all_of(writes.begin(), writes.end(), [](auto& w) { return w->has_value(); });
    }));
    CHECK(*two.read((*opened)->value().handle, 0, 5'000'000) == expected);
    CHECK(cluster.traffic.overlaps == 0);
}

// A lease that is granted while a cut is on its way may be of the file before it.
TEST_CASE("an open waits for a cut of the file that is on its way") {
    for (const bool by_name : {false, true}) {
        CAPTURE(by_name);
        Cluster cluster;
        TestClient client(cluster);
        client.start();
        const InodeId ino = client.written("f", pattern(1, 100'000));
        cluster.run_for(kSecond);  // given back
        cluster.traffic.meta.delay_once = 300 * kMillisecond;
        SetAttrs attrs;
        attrs.size = 10;
        const auto cut = begin<Attr>(
            [&](Done<Attr> done) { client.vfs->setattr({}, ino, 0, attrs, std::move(done)); });
        const auto opened = begin<Opened>([&](Done<Opened> done) {
            if (by_name) {
                client.vfs->create({}, kRootInode, "f", 0644, 2, std::move(done));
            } else {
                client.vfs->open({}, ino, 2, std::move(done));
            }
        });
        cluster.run_for(200 * kMillisecond);
        CHECK(!cut->has_value());
        CHECK(!opened->has_value());
        REQUIRE(cluster.run_until([&] { return opened->has_value(); }));
        REQUIRE((*opened)->is_ok());
        CHECK(cut->has_value());
        const Opened file = (*opened)->value();
        CHECK(file.attr.size == 10);
        CHECK(client.read(file.handle, 0, 100)->size() == 10);
        REQUIRE(client.write(file.handle, 10, pattern(2, 5'000)).is_ok());
        CHECK(client.close(file.handle).is_ok());
        CHECK(cluster.committed(ino).size == 5'010);
    }
}

TEST_CASE("overlapping writes of one client are never under way together") {
    Cluster cluster;
    cluster.traffic.chunk.delay_max_us = 50'000;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(0, 100'000)).is_ok());
    Bytes expected = pattern(0, 100'000);
    std::vector<std::shared_ptr<std::optional<Result<bool>>>> syncs;
    for (uint64_t i = 1; i < 60; ++i) {
        const uint64_t at = (i * 7919) % 90'000;
        const Bytes bytes = pattern(i, 9'000);
        REQUIRE(client.write(file->handle, at, bytes).is_ok());
        std::copy(bytes.begin(), bytes.end(), expected.begin() + static_cast<ptrdiff_t>(at));
        syncs.push_back(begin<bool>([&](Done<bool> done) {
            client.vfs->fsync(
                {}, file->handle, false, [done](const Status& status) { done(status.is_ok()); });
        }));
        cluster.run_for(5 * kMillisecond);
        CHECK(*client.read(file->handle, 0, 200'000) == expected);
    }
    REQUIRE(client.close(file->handle).is_ok());
    for (auto& sync : syncs) CHECK(sync->has_value());
    CHECK(cluster.traffic.overlaps == 0);
    TestClient other(cluster, 9);
    other.start();
    auto again = other.open(file->attr.ino, 0);
    CHECK(*other.read(again->handle, 0, 200'000) == expected);
}

TEST_CASE("a change waits until the kernel of another mount has obeyed, also under a new leader") {
    Cluster cluster(1, 3);
    TestClient one(cluster, 1), mount(cluster, 2);
    one.start();
    mount.start();
    Task obey;
    mount.vfs->set_kernel_caches(
        {[](InodeId) {}, [&obey](InodeId, const auto&, const Task& done) { obey = done; }});
    REQUIRE(one.close(one.create("f")->handle).is_ok());
    cluster.run_for(5 * kSecond);  // for a while after a change nobody may keep anything
    const auto seen = mount.lookup("f");
    CHECK((seen->name_time == kSecond && seen->attr_time == kSecond));
    CHECK(one.lookup("f")->name_time == 0);  // no kernel, nothing to keep
    SUBCASE("the same leader") {}
    SUBCASE("a new one") {
        const size_t old = cluster.leader();
        cluster.admin({"POST", "/raft/transfer-leadership", {}});
        REQUIRE(cluster.leader() != old);
    }
    const auto made = begin<Attr>([&](auto done) { one.vfs->mkdir({}, kRootInode, "d", 0, done); });
    cluster.run_for(300 * kMillisecond);
    REQUIRE((obey && !made->has_value()));
    obey();
    cluster.run_for(10 * kMillisecond);
    CHECK(made->has_value());
}

// A file "f" that `two` has written and closed.
struct Written {
    Cluster cluster;
    TestClient one{cluster, 1}, two{cluster, 2};
    Result<Opened> made = write();

private:
    Result<Opened> write() {
        one.start();
        two.start();
        auto file = two.create("f");
        LFS_ASSERT(two.write(file->handle, 0, pattern(1, 100)).is_ok());
        LFS_ASSERT(two.close(file->handle).is_ok());
        return file;
    }
};

bool grant_overtaken_by_recall_is_stale() {
    Written written;
    auto& [cluster, one, two, made] = written;
    cluster.run_for(kSecond / 10);
    // The answer of the open, with its grant, is slow; the recall of that grant is not [27].
    cluster.traffic.meta.delay_once = 300 * kMillisecond;
    auto slow = begin<Opened>([&](Done<Opened> done) {
        written.one.vfs->open({}, written.made->attr.ino, 0, std::move(done));
    });
    cluster.run_for(kMillisecond);
    auto writer = two.open(made->attr.ino);
    LFS_ASSERT(cluster.run_until([&] { return slow->has_value(); }));
    LFS_ASSERT(two.write(writer->handle, 0, pattern(2, 100)).is_ok());
    return one.read((*slow)->value().handle, 0, 100).value() != pattern(2, 100);
}

// By name, so that it goes past what keeps requests about one inode in order.
bool grant_of_a_create_after_a_release_is_stale() {
    Written written;
    auto& [cluster, one, two, made] = written;
    cluster.run_for(kSecond);
    cluster.traffic.meta.delay_once = 500 * kMillisecond;
    auto slow = begin<Opened>([&](Done<Opened> done) {
        written.one.vfs->create({}, kRootInode, "f", 0644, 2, std::move(done));
    });
    cluster.run_for(kMillisecond);
    auto other = one.open(made->attr.ino);
    LFS_ASSERT(one.close(other->handle).is_ok());
    cluster.run_for(200 * kMillisecond);  // the leader is told of the close
    auto writer = two.open(made->attr.ino);
    LFS_ASSERT(two.write(writer->handle, 0, pattern(2, 100)).is_ok());
    LFS_ASSERT(!slow->has_value());
    LFS_ASSERT(cluster.run_until([&] { return slow->has_value(); }));
    return one.read((*slow)->value().handle, 0, 100).value() != pattern(2, 100);
}

bool grant_kept_after_the_lease_is_stale() {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    auto a = one.create("f");
    LFS_ASSERT(one.write(a->handle, 0, pattern(1, 10'000)).is_ok());
    LFS_ASSERT(one.fsync(a->handle).is_ok());
    auto b = two.open(a->attr.ino);
    LFS_ASSERT(two.write(b->handle, 10'000, pattern(2, 5'000)).is_ok());
    return one.read(a->handle, 10'000, 5'000).value() != pattern(2, 5'000);
}

uint64_t overlaps_under_way() {
    Cluster cluster;
    cluster.traffic.chunk.delay_max_us = 50'000;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    for (uint64_t i = 0; i < 20; ++i) {
        LFS_ASSERT(client.write(file->handle, 0, pattern(i, 9'000)).is_ok());
        client.vfs->fsync({}, file->handle, false, [](const Status&) {});
        cluster.run_for(kMillisecond);
    }
    cluster.run_for(5 * kSecond);
    return cluster.traffic.overlaps;
}

TEST_CASE(
    "a grant that its recall overtook is void; nothing outlives a lease; writes never overlap") {
    CHECK_FALSE(grant_overtaken_by_recall_is_stale());
    CHECK_FALSE(grant_of_a_create_after_a_release_is_stale());
    CHECK_FALSE(grant_kept_after_the_lease_is_stale());
    CHECK(overlaps_under_way() == 0);
}

TEST_CASE("an ended session fails what was dirty, once, and old handles for ever") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    auto clean = client.create("g", 0);
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    const uint64_t old = client.vfs->status().session;
    client.lose_session();
    REQUIRE(cluster.run_until(
        [&] { return client.vfs->status().session != old && client.vfs->status().lease_valid; }));
    CHECK(client.fsync(file->handle).code() == Errc::io);
    CHECK(client.read(file->handle, 0, 10).code() == Errc::io);
    CHECK(client.write(file->handle, 0, pattern(1, 10)).code() == Errc::io);
    CHECK(client.read(clean->handle, 0, 10).code() == Errc::io);
    CHECK(client.getattr(file->attr.ino, file->handle).code() == Errc::io);
    CHECK(client.close(file->handle).code() == Errc::io);
    auto again = client.open(file->attr.ino);
    REQUIRE(again.is_ok());
    REQUIRE(client.write(again->handle, 0, pattern(2, 50)).is_ok());
    CHECK(client.close(again->handle).is_ok());
    CHECK(cluster.committed(file->attr.ino).size == 50);
    CHECK(client.vfs->status().sessions_lost == 1);
    CHECK(client.vfs->status().dirty_bytes == 0);
}

TEST_CASE("a request in doubt when the session ends is EIO, one that was not sent goes on") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    cluster.traffic.swallow = [](const wire::MutationT&) { return true; };
    auto doubt = begin<Opened>(
        [&](Done<Opened> done) { client.vfs->create({}, kRootInode, "a", 0644, 2, done); });
    cluster.run_for(100 * kMillisecond);
    cluster.kill_metad(0);  // nobody leads: what is asked for now waits here
    cluster.run_for(kSecond);
    auto fresh = begin<Opened>(
        [&](Done<Opened> done) { client.vfs->create({}, kRootInode, "b", 0644, 2, done); });
    cluster.run_for(kSecond);
    cluster.traffic.swallow = nullptr;
    cluster.start_metad(0);
    client.lose_session();
    REQUIRE(cluster.run_until([&] { return doubt->has_value() && fresh->has_value(); }));
    CHECK((*doubt)->code() == Errc::io);
    CHECK((*fresh)->is_ok());
}

TEST_CASE("reads move on from dead, silent and corrupt members; no bad byte is returned") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const Bytes bytes = pattern(3, 3 << 20);
    REQUIRE(client.write(file->handle, 0, bytes).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    auto reader = client.open(file->attr.ino, 0);
    cluster.traffic.corrupt = {Cluster::chunkd_id(0)};
    for (uint64_t at = 0; at < 3 << 20; at += 1 << 20) {
        CHECK(*client.read(reader->handle, at, 5000) ==
              Bytes(bytes.begin() + static_cast<ptrdiff_t>(at),
                    bytes.begin() + static_cast<ptrdiff_t>(at) + 5000));
    }
    cluster.traffic.corrupt.clear();
    cluster.run_for(kSecond);  // by now all members know that all have it
    cluster.traffic.mute = {Cluster::chunkd_id(1)};
    cluster.kill_chunkd(2);
    const Nanos before = cluster.now();
    auto fresh = client.open(file->attr.ino, 0);
    CHECK(*client.read(fresh->handle, 0, 4 << 20) == bytes);
    CHECK(cluster.now() - before < kSecond);
}

TEST_CASE("metad hears of the primary that a read waits for, whoever was asked first") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const Bytes bytes = pattern(3, 100'000);
    REQUIRE(client.write(file->handle, 0, bytes).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    cluster.traffic.undecided = true;
    cluster.kill_chunkd(cluster.chunks(file->attr.ino).at(0).members[0] - Cluster::chunkd_id(0));
    auto reader = client.open(file->attr.ino, 0);
    const Nanos before = cluster.now();
    CHECK(*client.read(reader->handle, 0, 5000) == Bytes(bytes.begin(), bytes.begin() + 5000));
    CHECK(cluster.now() - before < kNodeLease + 2 * kSecond);  // another one may lead only then
}

TEST_CASE("a block that is damaged on every member is an error, not waited for") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const Bytes bytes = pattern(3, 100'000);
    REQUIRE(client.write(file->handle, 0, bytes).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    auto reader = client.open(file->attr.ino, 0);
    cluster.traffic.corrupt = {Cluster::chunkd_id(0), Cluster::chunkd_id(1), Cluster::chunkd_id(2)};
    const Nanos before = cluster.now();
    CHECK(client.read(reader->handle, 0, 5000).code() == Errc::io);
    CHECK(cluster.now() - before < 2 * client::kHealPatience);
    // One that has it may be away, or heal.
    cluster.traffic.mute = {Cluster::chunkd_id(2)};
    cluster.world.at(cluster.now() + 3 * client::kHealPatience,
                     [&] { cluster.traffic.corrupt.erase(Cluster::chunkd_id(1)); });
    CHECK(*client.read(reader->handle, 0, 5000) == Bytes(bytes.begin(), bytes.begin() + 5000));
}

// The leader gives files to others when it has not heard of us for too long.
TEST_CASE("a file that was changed during an outage fails its handles, and no other does") {
    Cluster cluster;
    TestClient client(cluster, 1), other(cluster, 2);
    client.start();
    other.start();
    const auto lost = client.create("lost"), kept = client.create("kept"),
               clean = client.create("clean");
    REQUIRE(client.write(lost->handle, 0, pattern(1, 100'000)).is_ok());
    REQUIRE(client.write(kept->handle, 0, pattern(2, 100'000)).is_ok());
    client.cut_off();
    for (const InodeId ino : {lost->attr.ino, clean->attr.ino}) {
        REQUIRE(other.close(other.open(ino, 2 | OpenMode::kTruncate)->handle).is_ok());
    }
    client.join_again();
    cluster.run_for(2 * kSecond);
    CHECK(client.vfs->status().sessions_lost == 2);  // one file: its lease, then its changes
    CHECK(client.fsync(lost->handle).code() == Errc::io);
    CHECK(client.fsync(kept->handle).is_ok());
    CHECK(client.write(clean->handle, 0, pattern(3, 10)).is_ok());
    CHECK(client.close(clean->handle).is_ok());
    CHECK(client.close(lost->handle).code() == Errc::io);
    const auto again = client.open(lost->attr.ino);
    REQUIRE(again.is_ok());
    CHECK(again->attr.size == 0);
    REQUIRE(client.write(again->handle, 0, pattern(4, 5'000)).is_ok());
    CHECK(client.close(again->handle).is_ok());
    cluster.run_for(kSecond);
    CHECK(!cluster.is_open(lost->attr.ino));
    CHECK(cluster.committed(lost->attr.ino).size == 5'000);
}

TEST_CASE("a client says whose recall it is obeying for as long as it takes") {
    Cluster cluster;
    TestClient client(cluster, 1), other(cluster, 2);
    client.start();
    other.start();
    const auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    REQUIRE(client.fsync(file->handle).is_ok());
    REQUIRE(client.write(file->handle, 0, pattern(2, 100'000)).is_ok());
    cluster.kill_chunkds();
    const auto opened = begin<Opened>(
        [&](Done<Opened> done) { other.vfs->open({}, file->attr.ino, 0, std::move(done)); });
    cluster.run_for(20 * kSecond);
    CHECK(!opened->has_value());
    for (int i = 0; i < 3; ++i) {
        cluster.traffic.obeying.clear();
        cluster.run_for(2 * kSecond);
        CHECK(cluster.traffic.obeying.contains(file->attr.ino.value));
    }
}

TEST_CASE("a client shows the attributes of what it has written, and keeps its data") {
    Cluster cluster;
    TestClient client(cluster, 1), other(cluster, 2);
    client.start();
    other.start();
    const auto file = client.create("f");
    cluster.kill_chunkds();
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    const auto seen = other.lookup("f");
    REQUIRE(seen.is_ok());
    CHECK(seen->size == 100'000);
    CHECK(seen->mtime == client.getattr(file->attr.ino)->mtime);
    CHECK(cluster.committed(file->attr.ino).size == 0);
}

// A file that it only reads was free for others as soon as its time was over, and the new leader
// does not know.
TEST_CASE("a client that comes back to another leader reads nothing that it kept from before") {
    Cluster cluster;
    TestClient client(cluster, 1), other(cluster, 2);
    client.start();
    other.start();
    const InodeId ino = other.written("f", pattern(1, 100));
    const auto file = client.open(ino, 0);
    REQUIRE(*client.read(file->handle, 0, 100) == pattern(1, 100));
    client.cut_off();
    const auto changed = other.open(ino);
    REQUIRE(other.write(changed->handle, 0, pattern(2, 100)).is_ok());
    REQUIRE(other.close(changed->handle).is_ok());
    cluster.kill_metad(0);
    cluster.start_metad(0);
    client.join_again();
    CHECK(*client.read(file->handle, 0, 100) == pattern(2, 100));
}

TEST_CASE("a client with more open files than fit one message attaches to the next leader") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    std::vector<InodeId> open;
    for (int i = 0; i < 20'000; ++i) open.push_back(client.create(std::to_string(i))->attr.ino);
    const uint64_t before = cluster.traffic.attaches;
    cluster.kill_metad(0);
    cluster.start_metad(0);
    REQUIRE(client.create("one more").is_ok());
    CHECK(cluster.traffic.attaches - before == 2);
    CHECK(std::all_of(open.begin(), open.end(), [&](InodeId ino) { return cluster.is_open(ino); }));
}

TEST_CASE("a write goes on without a dead primary, under the same number") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 50'000)).is_ok());
    REQUIRE(client.fsync(file->handle).is_ok());
    const auto members = [&] { return cluster.chunks(file->attr.ino).at(0).members; };
    cluster.kill_chunkd(members()[0] - Cluster::chunkd_id(0));
    REQUIRE(client.write(file->handle, 10, pattern(2, 50'000)).is_ok());
    CHECK(client.fsync(file->handle).is_ok());
    CHECK(members().size() == 2);
    cluster.traffic.chunk.lose_reply_percent = 60;
    for (uint64_t i = 0; i < 10; ++i) {
        REQUIRE(client.write(file->handle, i * 100, pattern(i, 1000)).is_ok());
        REQUIRE(client.fsync(file->handle).is_ok());
    }
    cluster.traffic.chunk.lose_reply_percent = 0;
    CHECK(cluster.traffic.repeats > 0);
    CHECK(*client.read(file->handle, 900, 1000) == pattern(9, 1000));
}

TEST_CASE("a signal ends a wait after the patience; what was not begun does not happen") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    cluster.kill_metad(0);
    Caller caller;
    caller.op = client.vfs->new_op();
    auto found =
        begin<Attr>([&](Done<Attr> done) { client.vfs->lookup(caller, kRootInode, "g", done); });
    client.vfs->interrupt(caller.op);
    cluster.run_for(kSecond);
    CHECK(!found->has_value());
    auto status = client.vfs->status();
    REQUIRE(status.waiting.size() == 1);
    CHECK(status.waiting[0].waits_for.find("metadata leader") != std::string::npos);
    cluster.run_for(2 * kSecond);
    REQUIRE(found->has_value());
    CHECK((*found)->code() == Errc::intr);
}

TEST_CASE("soft mounts give up") {
    Cluster cluster;
    ClientOptions options;
    options.soft = true;
    options.timeo = 3 * kSecond;
    TestClient client(cluster, 3, options);
    client.start();
    cluster.kill_metad(0);
    const Nanos before = cluster.now();
    CHECK(client.lookup("f").code() == Errc::timedout);
    CHECK(cluster.now() - before < 5 * kSecond);
}

TEST_CASE("more operations than slots: the rest waits, flushes have slots of their own") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 100)).is_ok());
    cluster.traffic.meta.delay_max_us = 100'000;
    std::vector<std::shared_ptr<std::optional<Result<Attr>>>> made;
    for (int i = 0; i < 500; ++i) {
        made.push_back(begin<Attr>([&](Done<Attr> done) {
            client.vfs->mkdir({}, kRootInode, "d" + std::to_string(i), 0755, done);
        }));
    }
    CHECK(client.fsync(file->handle).is_ok());
    CHECK(std::count_if(made.begin(), made.end(), [](auto& m) { return m->has_value(); }) < 400);
    REQUIRE(cluster.run_until([&] {
        return std::all_of(
            made.begin(), made.end(), [](auto& m) { return m->has_value() && (*m)->is_ok(); });
    }));
    CHECK(client.names().size() == 501);
}

}  // namespace
}  // namespace lumeofs::client_test
