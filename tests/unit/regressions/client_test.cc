// SPDX-License-Identifier: Apache-2.0
// Races between clients and the metadata leader, scripted on the simulated cluster.
#include <sys/stat.h>

#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

bool is(const Frame& frame, Method method) { return frame.method == static_cast<uint16_t>(method); }

wire::MutationOpUnion mutation_in(const Frame& frame) {
    if (!is(frame, Method::mutation)) return {};
    return wire::decode<wire::Mutation>(frame.body)->op;
}

wire::SessionOpUnion session_request_in(const Frame& frame) {
    if (!is(frame, Method::session)) return {};
    return wire::decode<wire::SessionRequest>(frame.body)->op;
}

// Two clients. A test can drop or delay the requests of `a`, and alter the replies to it.
struct Race {
    Race() {
        a.start();
        b.start();
        cluster.network.inspect = [this, traffic = cluster.network.inspect](
                                      sim::ProcessId from, sim::ProcessId to, Frame& frame) {
            if (from == a.id && frame.kind == FrameKind::request && on_request) {
                const sim::Fate fate = on_request(frame);
                if (!fate.lost) traffic(from, to, frame);
                return fate;
            }
            if (to == a.id && frame.kind == FrameKind::reply && on_reply) on_reply(frame);
            return traffic(from, to, frame);
        };
    }
    template <typename T>
    Result<T> await(const std::shared_ptr<std::optional<Result<T>>>& call) {
        REQUIRE(cluster.run_until([&] { return call->has_value(); }));
        return **call;
    }
    static auto begin_write(TestClient& client, HandleId handle, uint64_t at, const Bytes& bytes) {
        return begin<uint64_t>(
            [&](auto done) { client.vfs->write({}, handle, at, Buffer::copy_of(bytes), done); });
    }
    Bytes contents(InodeId ino) { return *b.read(b.open(ino, 0)->handle, 0, 1 << 20); }

    std::function<sim::Fate(const Frame&)> on_request;
    std::function<void(Frame&)> on_reply;
    Cluster cluster;
    TestClient a{cluster, 1}, b{cluster, 2};
};

Bytes overwritten(Bytes bytes, uint64_t offset, const Bytes& part) {
    bytes.resize(std::max(bytes.size(), offset + part.size()));
    std::ranges::copy(part, bytes.begin() + static_cast<ptrdiff_t>(offset));
    return bytes;
}

TEST_CASE("a lease is void if its reply arrives while the client attaches again") {
    Race t;
    const InodeId ino = t.b.written("f", pattern(1, 100));
    t.cluster.run_for(10 * kSecond);
    bool renewal_lost = false;
    int attaches = 0;
    t.on_request = [&](const Frame& frame) {
        const wire::SessionOpUnion op = session_request_in(frame);
        attaches += op.AsAttach() ? 1 : 0;
        return sim::Fate{.lost = op.AsRenew() && !std::exchange(renewal_lost, true),
                         .late = op.AsAttach() ? 400 * kMillisecond : 0};
    };
    REQUIRE(t.cluster.run_until([&] { return renewal_lost; }));
    // The reply arrives 200 ms after the renewal has timed out, and before the reply to the attach.
    t.cluster.run_for(kRpcTimeout - 500 * kMillisecond);
    t.cluster.traffic.meta.delay_once = 700 * kMillisecond;
    Result<Opened> file = Errc::noent;
    SUBCASE("open") { file = t.a.open(ino); }
    SUBCASE("create") { file = t.a.create("f"); }
    REQUIRE(file.is_ok());
    REQUIRE(attaches == 1);
    t.cluster.run_for(kSecond);
    REQUIRE(*t.a.read(file->handle, 0, 100) == pattern(1, 100));

    const HandleId other = t.b.open(ino)->handle;
    REQUIRE(t.b.write(other, 0, pattern(2, 100)).is_ok());
    REQUIRE(t.b.fsync(other).is_ok());
    CHECK(*t.a.read(file->handle, 0, 100) == pattern(2, 100));
}

TEST_CASE("a repeated create returns the file as it is now") {
    Race t;
    t.cluster.traffic.swallow = [](const wire::MutationT& sent) { return sent.op.AsMake(); };
    const auto created =
        begin<Opened>([&](auto done) { t.a.vfs->create({}, kRootInode, "f", 0644, 2, done); });
    t.cluster.run_for(100 * kMillisecond);
    t.cluster.traffic.swallow = nullptr;
    t.on_request = [](const Frame& frame) {
        return sim::Fate{.lost = is(frame, Method::mutation)};
    };
    // The attach ends the lease of the lost reply, so `a` gets no recall.
    t.a.cut_off();
    t.a.join_again();
    t.cluster.run_for(kSecond);
    REQUIRE(t.b.lookup("f").is_ok());
    t.b.written("f", pattern(1, 100'000));
    t.cluster.run_for(5 * kSecond);
    REQUIRE_FALSE(created->has_value());

    t.on_request = nullptr;
    const Result<Opened> file = t.await(created);
    REQUIRE(file.is_ok());
    CHECK(file->attr.size == 100'000);
    CHECK((*t.a.read(file->handle, 0, 200'000) == pattern(1, 100'000)));
}

TEST_CASE("a repeated create opens an unlinked file if its own was removed meanwhile") {
    Race t;
    t.cluster.traffic.swallow = [](const wire::MutationT& sent) { return sent.op.AsMake(); };
    const auto created = begin<Opened>([&](auto done) {
        t.a.vfs->create({}, kRootInode, "f", 0640, 2 | OpenMode::kExclusive, done);
    });
    t.cluster.run_for(100 * kMillisecond);
    t.cluster.traffic.swallow = nullptr;
    t.on_request = [](const Frame& frame) {
        return sim::Fate{.lost = is(frame, Method::mutation)};
    };
    const auto attach = [&] {  // without the file, whose number `a` does not know
        t.a.cut_off();
        t.a.join_again();
        t.cluster.run_for(kSecond);
    };
    SUBCASE("with a recall of its lease") {}
    SUBCASE("without one") { attach(); }
    const InodeId ino = t.b.lookup("f")->ino;
    REQUIRE(t.b.status([&](auto done) { t.b.vfs->unlink({}, kRootInode, "f", done); }).is_ok());
    attach();
    REQUIRE(t.cluster.run_until([&] { return !t.cluster.leading().state().inode(ino); }));
    REQUIRE_FALSE(created->has_value());

    t.on_request = nullptr;
    const Result<Opened> file = t.await(created);
    REQUIRE(file.is_ok());
    CHECK(file->attr.nlink == 0);
    CHECK(file->attr.mode == (S_IFREG | 0640));
    REQUIRE(t.a.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    CHECK(t.a.fsync(file->handle).is_ok());
    CHECK((*t.a.read(file->handle, 0, 200'000) == pattern(1, 100'000)));
    CHECK(t.a.close(file->handle).is_ok());
    CHECK(t.a.lookup("f").code() == Errc::noent);
}

TEST_CASE("a lease outlives a leader's term while the commit that returns it is in doubt") {
    Race t;
    const Opened file = *t.a.create("f");
    const HandleId other = t.b.open(file.attr.ino)->handle;
    REQUIRE(t.a.write(file.handle, 0, pattern(1, 100'000)).is_ok());
    bool is_releasing = false;
    t.on_request = [&](const Frame& frame) {
        const wire::MutationOpUnion op = mutation_in(frame);
        is_releasing |= op.AsCommitWrite() && op.AsCommitWrite()->release;
        return sim::Fate{.lost = op.AsCommitWrite() != nullptr};
    };
    const auto written = Race::begin_write(t.b, other, 0, pattern(2, 10));
    REQUIRE(t.cluster.run_until([&] { return is_releasing; }, kSecond));
    t.cluster.kill_metad(0);
    t.cluster.start_metad(0);
    t.cluster.leader();
    t.cluster.run_for(2 * kSecond);
    CHECK(t.cluster.has_lease(t.a.vfs->status().session, file.attr.ino));
    CHECK_FALSE(written->has_value());

    t.on_request = nullptr;
    REQUIRE(t.await(written).is_ok());
    REQUIRE(t.b.fsync(other).is_ok());
    CHECK(t.a.fsync(file.handle).is_ok());
    CHECK((t.contents(file.attr.ino) == overwritten(pattern(1, 100'000), 0, pattern(2, 10))));
}

TEST_CASE("a truncate without the lease is ordered with a write that takes it") {
    Race t;
    const InodeId ino = t.b.written("f", pattern(1, 300'000));
    const HandleId other = t.b.open(ino)->handle, handle = t.a.open(ino)->handle;
    REQUIRE(t.b.write(other, 0, pattern(1, 300'000)).is_ok());
    REQUIRE(t.b.fsync(other).is_ok());
    REQUIRE_FALSE(t.cluster.has_lease(t.a.vfs->status().session, ino));
    t.on_request = [](const Frame& frame) {
        return sim::Fate{.late = mutation_in(frame).AsSetAttr() ? 50 * kMillisecond : 0};
    };
    SetAttrs attrs;
    attrs.size = 10'000;
    const auto cut =
        begin<Attr>([&](auto done) { t.a.vfs->setattr({}, ino, handle, attrs, done); });
    const auto written = Race::begin_write(t.a, handle, 200'000, pattern(2, 5'000));
    REQUIRE(t.await(written).is_ok());
    const bool was_cut_first = cut->has_value();
    REQUIRE(t.await(cut).is_ok());
    CHECK(t.a.fsync(handle).is_ok());
    const Bytes found = t.contents(ino), left = pattern(1, 10'000);
    CHECK((found == overwritten(left, 200'000, pattern(2, 5'000)) ||
           (!was_cut_first && found == left)));
}

TEST_CASE("an allocation is repeated if its grant is older than the known configuration") {
    Race t;
    const InodeId ino = t.b.written("f", pattern(1, 100'000));
    t.cluster.run_for(10 * kSecond);
    const HandleId handle = t.a.open(ino)->handle;
    REQUIRE(t.a.read(handle, 0, 100'000).is_ok());
    bool is_outdated = false;
    t.on_reply = [&](Frame& frame) {
        if (is_outdated || !is(frame, Method::mutation)) return;
        wire::MetaReplyT reply = *wire::decode<wire::MetaReply>(frame.body);
        for (const auto& grant : reply.grants) --grant->epoch;
        is_outdated = !reply.grants.empty();
        frame.body = wire::encode<wire::MetaReply>(reply);
    };
    REQUIRE(t.a.write(handle, 100'000, pattern(2, 100'000)).is_ok());
    CHECK(t.a.fsync(handle).is_ok());
    CHECK(is_outdated);
    CHECK((t.contents(ino) == overwritten(pattern(1, 100'000), 100'000, pattern(2, 100'000))));
}

TEST_CASE("a failed write beyond the end does not appear when the file grows") {
    Race t;
    const Opened file = *t.a.create("f");
    REQUIRE(t.a.write(file.handle, 0, pattern(1, 100'000)).is_ok());
    REQUIRE(t.a.fsync(file.handle).is_ok());
    // The chunkds keep the data, as those with room do when another one is full.
    t.on_reply = [](Frame& frame) {
        if (!is(frame, Method::write_chunk)) return;
        wire::ChunkReplyT refusal;
        refusal.errc = static_cast<uint16_t>(Errc::nospc);
        frame.body = wire::encode<wire::ChunkReply>(refusal);
    };
    REQUIRE(t.a.write(file.handle, 100'000, pattern(2, 50'000)).is_ok());
    REQUIRE(t.a.fsync(file.handle).code() == Errc::nospc);
    t.on_reply = nullptr;

    SUBCASE("by a truncate") { REQUIRE(t.a.truncate(file.attr.ino, 200'000, file.handle).is_ok()); }
    SUBCASE("by a write") { REQUIRE(t.a.write(file.handle, 199'999, {0}).is_ok()); }
    REQUIRE(t.a.fsync(file.handle).is_ok());
    CHECK((t.contents(file.attr.ino) == overwritten(Bytes(200'000), 0, pattern(1, 100'000))));
}

TEST_CASE("a read survives any number of replacements of its chunk") {
    Race t;
    const InodeId ino = t.b.written("f", pattern(0, 100'000));
    const HandleId writer = t.b.open(ino)->handle, reader = t.a.open(ino, 0)->handle;
    std::set<uint64_t> requested;
    t.on_request = [&](const Frame& frame) {
        if (!is(frame, Method::read_chunk)) return sim::Fate();
        requested.insert(wire::decode<wire::ReadChunk>(frame.body)->grant->chunk);
        return sim::Fate{.lost = true};
    };
    const auto read = begin<ReadData>([&](auto done) { t.a.vfs->read({}, reader, 0, 100, done); });
    constexpr uint64_t kVersions = 12;
    for (uint64_t version = 1; version <= kVersions; ++version) {
        CAPTURE(version);
        REQUIRE(t.cluster.run_until([&] { return requested.size() == version; }, kMinute));
        REQUIRE(t.b.truncate(ino, 0, writer).is_ok());
        REQUIRE(t.b.write(writer, 0, pattern(version, 100'000)).is_ok());
        REQUIRE(t.b.fsync(writer).is_ok());
    }
    REQUIRE(t.cluster.run_until([&] { return requested.size() > kVersions; }, kMinute));
    t.on_request = nullptr;
    Result<ReadData> data = t.await(read);
    REQUIRE(data.is_ok());
    data->join();
    CHECK(std::ranges::equal(data->parts.at(0).view(), pattern(kVersions, 100)));
}

TEST_CASE("a waiting rename is not applied after its client's session has lapsed") {
    Race t;
    const Opened victim = *t.a.create("victim");
    std::optional<TestClient> dying(std::in_place, t.cluster, 3);
    dying->start();
    dying->written("source", pattern(2, 100));
    REQUIRE(t.a.write(victim.handle, 0, pattern(1, 100'000)).is_ok());
    // The rename waits for the victim's lease, whose holder cannot write back.
    t.on_request = [](const Frame& frame) {
        return sim::Fate{.lost = is(frame, Method::write_chunk)};
    };
    dying->vfs->rename({}, kRootInode, "source", kRootInode, "victim", 0, [](const Status&) {});
    t.cluster.run_for(2 * kSecond);
    REQUIRE(t.cluster.traffic.obeying.contains(victim.attr.ino.value));
    dying.reset();
    t.cluster.run_for(kSessionTimeout + 5 * kSecond);

    t.on_request = nullptr;
    REQUIRE(t.a.fsync(victim.handle).is_ok());
    t.cluster.run_for(10 * kSecond);
    CHECK(t.b.names() == std::set<std::string>{"source", "victim"});
}

TEST_CASE("an open for writing fails if its program loses a lock meanwhile") {
    Race t;
    const InodeId guarded = t.b.written("guarded", {1});
    t.a.caller.pid = 7;
    const HandleId locked = t.a.create("lock")->handle;
    const Lock lock{7, LockType::write, 0, Lock::kEnd, false, 7};
    const auto take = [&](auto done) { t.a.vfs->lock({}, locked, lock, LockWish::once, done); };
    REQUIRE(t.a.wait<Lock>(take).is_ok());
    REQUIRE(t.b.open(t.b.lookup("lock")->ino).is_ok());  // the leader learns of the lock
    t.on_request = [](const Frame& frame) {
        return sim::Fate{.lost = session_request_in(frame).AsOpen() != nullptr};
    };
    const auto opened =
        begin<Opened>([&](auto done) { t.a.vfs->open(t.a.caller, guarded, 2, done); });
    REQUIRE(t.cluster.admin({"DELETE", "/locks", {{"path", "/lock"}}}).json["count"].number() == 1);
    REQUIRE_FALSE(opened->has_value());
    t.on_request = nullptr;
    CHECK(t.await(opened).code() == Errc::io);
}

// `b` opens a file that `a` must write back first, and no chunkd answers a write.
struct RecalledWriter : Race {
    RecalledWriter() {
        REQUIRE(a.write(file.handle, 0, pattern(1, 100'000)).is_ok());
        REQUIRE(a.fsync(file.handle).is_ok());
        REQUIRE(a.write(file.handle, 0, pattern(2, 100'000)).is_ok());
        on_request = [](const Frame& frame) {
            return sim::Fate{.lost = is(frame, Method::write_chunk)};
        };
        opened = begin<Opened>([&](auto done) { b.vfs->open({}, file.attr.ino, 0, done); });
        cluster.run_for(kSecond);
    }
    void reset_links() {
        for (size_t i = 0; i < Cluster::kChunkds; ++i)
            cluster.network.reset_links(a.id, Cluster::chunkd_id(i));
    }

    const Opened file = *a.create("file");
    std::shared_ptr<std::optional<Result<Opened>>> opened;
};

TEST_CASE("a recalled writer whose link has come back keeps its data while its primary waits") {
    RecalledWriter t;
    t.reset_links();
    t.cluster.run_for(3 * kSessionTimeout);
    CHECK_FALSE(t.opened->has_value());
    t.on_request = nullptr;
    REQUIRE(t.await(t.opened).is_ok());
    CHECK(t.a.fsync(t.file.handle).is_ok());
    CHECK(t.contents(t.file.attr.ino) == pattern(2, 100'000));
}

TEST_CASE("a recalled writer that cannot keep a link to its primary lets the other client in") {
    RecalledWriter t;
    SUBCASE("no link can be made") {
        for (size_t i = 0; i < Cluster::kChunkds; ++i)
            t.cluster.network.block(t.a.id, Cluster::chunkd_id(i));
        t.reset_links();
        t.cluster.run_for(2 * kSessionTimeout);
    }
    const auto reset_every = [&](Nanos period) {
        for (Nanos passed = 0; passed < 2 * kSessionTimeout; passed += period) {
            t.reset_links();
            t.cluster.run_for(period);
        }
    };
    SUBCASE("each link is reset at once") { reset_every(kSecond / 2); }
    SUBCASE("each link is reset after a while") { reset_every(10 * kSecond); }
    SUBCASE("each link outlasts the other client's wait") {
        for (int link = 0; link < 2; ++link) reset_every(2 * kSessionTimeout);
    }
    REQUIRE(t.opened->has_value());
    CHECK(t.await(t.opened).is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
