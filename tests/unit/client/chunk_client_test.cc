// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/chunk_client.h"

#include <doctest/doctest.h>

#include <set>

#include "common/wire/codec.h"
#include "tests/unit/client/fixture.h"

using namespace lumeofs;

namespace {

struct Learner final : Transport {
    void learn(const std::string& address, Role role) override {
        CHECK(role == Role::chunkd);
        known.insert(address);
    }
    void connect(const std::string&,
                 const Hello&,
                 Nanos,
                 std::function<void(Result<std::shared_ptr<Link>>)>) override {
        FAIL("nobody has used it");
    }
    Result<std::unique_ptr<Listener>> listen(const std::string&,
                                             std::function<Hello()>,
                                             std::function<Status(const Hello&)>,
                                             std::function<void(std::shared_ptr<Link>)>) override {
        return Status(Errc::nosys);
    }
    std::set<std::string> known;
};

}  // namespace

TEST_CASE(
    "the transport knows of chunkds that were never used: they may lead to one that is cut off") {
    sim::World world(1);
    const sim::ClockSkew skew;
    sim::SimLoop loop(world, 1, skew);
    Learner transport;
    client::ChunkClient chunks(loop, transport, Prng(1), {});
    for (uint64_t id = 11; id < 14; ++id) {
        wire::NodeAddressT node;
        node.node = id;
        node.role = static_cast<uint8_t>(Role::chunkd);
        node.address = "c" + std::to_string(id);
        chunks.learn_node(node);
    }
    world.run_until(world.now() + kSecond);
    CHECK(transport.known == std::set<std::string>{"c11", "c12", "c13"});
}

namespace {

// The numbers that a chunkd must remember of one chunk [10].
struct Remembered {
    void see(const wire::WriteChunkT& write) {
        auto& numbers = by_chunk[write.grant->chunk];
        numbers.insert(write.write_no);
        numbers.erase(numbers.begin(), numbers.lower_bound(write.lowest_outstanding));
        most = std::max(most, numbers.size());
    }
    std::map<uint64_t, std::set<uint64_t>> by_chunk;
    size_t most = 0;
};

}  // namespace

TEST_CASE("a write that hangs lets chunkds forget no number of its chunk, and holds up no other") {
    client_test::Cluster c;
    client_test::TestClient mount(c);
    mount.start();
    client::ChunkEvents events;
    events.hello = [] { return Hello{}; };
    events.writer = [&] { return mount.vfs->status().session; };
    events.report = [](const wire::ReportChunkT&, const auto& done) { done(Status(Errc::busy)); };
    client::ChunkClient chunks(mount.loop, *mount.transport, Prng(1), events);
    for (const wire::NodeAddressT& node : c.chunkds()) chunks.learn_node(node);
    std::vector<InodeId> inodes;
    std::vector<client::ChunkPtr> files;
    for (const char* name : {"a", "b"}) {
        inodes.push_back(mount.written(name, client_test::pattern(1, 10'000)));
        wire::ChunkGrantT grant = c.chunks(inodes.back()).at(0);
        grant.write_limit = kChunkSize;
        files.push_back(std::make_shared<client::ChunkRef>(client::ChunkRef{grant, {}}));
    }
    Remembered remembered;
    bool hangs = true;  // the write to the first block of the first chunk
    c.network.inspect = [&](sim::ProcessId, sim::ProcessId, const Frame& frame) -> sim::Fate {
        if (frame.kind != FrameKind::request ||
            frame.method != static_cast<uint16_t>(Method::write_chunk)) {
            return {};
        }
        const auto write = wire::decode<wire::WriteChunk>(frame.body);
        remembered.see(*write);
        const bool first = write->grant->chunk == files[0]->grant.chunk && write->offset == 0;
        return {.lost = hangs && first};
    };
    uint64_t done = 0;
    const auto write = [&](size_t file, uint64_t block) {
        chunks.write(inodes[file],
                     files[file],
                     block * kBlockSize,
                     Buffer::copy_of(client_test::pattern(block, 100)),
                     [&done](const Result<WriteName>& got) { done += got.is_ok() ? 1 : 0; });
    };
    write(0, 0);
    for (uint64_t i = 1; i <= 1000; ++i) {
        write(1, i);
        REQUIRE(c.run_until([&] { return done == i; }, kSecond));
    }
    CHECK(remembered.most == 1);
    for (uint64_t i = 1; i <= 1000; ++i) write(0, i);
    c.run_for(kSecond);
    CHECK(done == 1255);
    hangs = false;
    c.run_for(10 * kSecond);
    CHECK(done == 2001);
    CHECK(remembered.most <= 256);
}
