// SPDX-License-Identifier: Apache-2.0
// Coded chunks in a whole cluster: made, read, damaged, repaired, moved, written and deleted.
#include <algorithm>
#include <cstdlib>

#include "chunkd/replication/driver.h"
#include "metad/namespace/state_machine.h"
#include "tests/support/world/stripes.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;

Bytes noise(uint64_t seed, uint64_t size) {
    Prng random(seed);
    Bytes bytes(size + 8);
    for (uint64_t i = 0; i < size; i += 8) put_le(&bytes[i], random.next());
    bytes.resize(size);
    return bytes;
}

struct Coded {
    Coded(size_t chunkds, const std::string& policy, size_t metads = 1)
        : cluster(1, metads, chunkds), writer(cluster) {
        cluster.polling = {2 * kMinute, kSecond / 10};
        writer.start();
        set_policy(policy);
    }
    ~Coded() { CHECK(state().check_invariants() == std::vector<std::string>()); }

    metad::StateMachine& state() { return cluster.leading().state(); }
    sim::Process& process(NodeId node) { return *cluster.servers().of(node.value); }
    store::ChunkStore& store(NodeId node) { return *process(node).chunkd->store(); }
    void kill(NodeId node) { cluster.servers().crash(process(node), true); }
    void start(NodeId node) { cluster.servers().start(process(node)); }
    metad::ChunkRow row(InodeId ino) { return state().chunk_at(ino, 0).value(); }
    std::optional<metad::StripeRow> stripe(InodeId ino) {
        return state().stripe_of_chunk(row(ino).id);
    }

    void set_policy(const std::string& text) {
        REQUIRE(writer
                    .status([&](StatusDone done) {
                        writer.vfs->setxattr(
                            {}, kRootInode, "lumeofs.policy", as_view(text), 0, done);
                    })
                    .is_ok());
    }
    InodeId written(const Bytes& bytes) {
        const auto file = writer.create("f" + std::to_string(++files));
        REQUIRE(writer.write(file->handle, 0, bytes).is_ok());
        REQUIRE(writer.fsync(file->handle).is_ok());
        REQUIRE(writer.close(file->handle).is_ok());
        return file->attr.ino;
    }
    void overwrite(InodeId ino, Bytes* model, uint64_t offset, const Bytes& bytes) {
        const auto file = writer.open(ino);
        REQUIRE(writer.write(file->handle, offset, bytes).is_ok());
        REQUIRE(writer.fsync(file->handle).is_ok());
        REQUIRE(writer.close(file->handle).is_ok());
        model->resize(std::max(model->size(), offset + bytes.size()));
        std::ranges::copy(bytes, &(*model)[offset]);
    }
    void await_rest() {
        cluster.eventually([this] { return lacking_shards(cluster.servers(), state()).empty(); });
        REQUIRE(lacking_shards(cluster.servers(), state()) == "");
        REQUIRE(wrong_shards(cluster.servers(), state()) == "");
    }
    metad::StripeRow coded(InodeId ino) {
        REQUIRE(cluster.eventually([&] { return row(ino).is_coded(); }));
        await_rest();
        return *stripe(ino);
    }
    void await_job(InodeId ino) {
        const ChunkId chunk = row(ino).id;
        REQUIRE(cluster.run_until([&] { return state().stripe_of_chunk(chunk).has_value(); }));
    }
    // By a mount that knows nothing yet.
    Result<Bytes> read(InodeId ino, uint64_t offset = 0, uint64_t size = 4 * kMiB) {
        TestClient reader(cluster, uint64_t(cluster.now()));
        reader.start();
        const HandleId handle = reader.open(ino, 0)->handle;
        Result<Bytes> bytes = reader.read(handle, offset, size);
        REQUIRE(reader.close(handle).is_ok());
        REQUIRE(reader.status([&](StatusDone done) { reader.vfs->stop(kSecond, done); }).is_ok());
        return bytes;
    }
    bool has(InodeId ino, const Bytes& bytes) {
        const Result<Bytes> found = read(ino);
        return found && *found == bytes;
    }
    uint64_t objects() {
        uint64_t count = 0;
        for (size_t i = 0; i < cluster.servers().chunkds(); ++i) {
            count += store(NodeId{Cluster::chunkd_id(i)}).chunk_count();
        }
        return count;
    }
    void flip(const Stripe& stripe, uint32_t shard, uint32_t block) {
        const NodeId node = stripe.nodes[shard];
        const Buffer bytes = store(node).read(stripe.id, block * kBlockSize, kBlockSize)->data;
        REQUIRE(store(node).checkpoint_now().is_ok());
        sim::SimDisk& disk = *process(node).disk;
        for (const std::string& path : disk.files("/home/")) {
            const Bytes all = disk.content(path);
            for (size_t at = 0; at + kBlockSize <= all.size(); at += kBlockSize) {
                if (std::memcmp(&all[at], bytes.data(), kBlockSize) == 0)
                    disk.flip_bit(path, at + 7, 1);
            }
        }
        kill(node);  // and with it the cache
        start(node);
        cluster.run_for(3 * kSecond);
    }
    std::string problems() {
        cluster.run_for(3 * kSecond);
        return cluster.admin({"GET", "/cluster/health"}).json["problems"].compact();
    }
    bool tells(const std::string& text) {
        return cluster.eventually([&] { return problems().find(text) != std::string::npos; });
    }

    Cluster cluster;
    TestClient writer;
    int files = 0;
};

TEST_CASE("a cold file is coded, and is read with any M nodes dead") {
    for (const auto& [k, m] : {std::pair(2u, 1u), {4u, 2u}}) {
        Coded c(k + m, fmt::format("ec:{}+{},cold=0", k, m));
        const Bytes bytes = noise(k, 3 * kMiB + 4321);
        const InodeId ino = c.written(bytes);
        const Stripe stripe = c.coded(ino);
        CHECK(c.cluster.eventually([&, width = k + m] { return c.objects() == width; }));
        CHECK(c.has(ino, bytes));
        for (uint32_t one = 0; one < k + m; ++one) {
            for (uint32_t other = one + m - 1; other < (m == 1 ? one + 1 : k + m); ++other) {
                for (uint32_t shard : std::set{one, other}) c.kill(stripe.nodes[shard]);
                CHECK(c.has(ino, bytes));
                for (uint32_t shard : std::set{one, other}) c.start(stripe.nodes[shard]);
                c.cluster.run_for(2 * kSecond);
            }
        }
        REQUIRE(
            c.writer
                .status([&](StatusDone done) { c.writer.vfs->unlink({}, kRootInode, "f1", done); })
                .is_ok());
        CHECK(c.cluster.eventually([&] { return c.objects() == 0; }));
    }
}

TEST_CASE("a chunk waits until it is cold, and until there are nodes enough") {
    Coded c(4, "ec:3+1,cold=2s");
    const InodeId ino = c.written(noise(1, kMiB));
    c.cluster.run_for(40 * kSecond);  // the end of a file waits 24 times as long
    CHECK(!c.stripe(ino));
    const NodeId spare = [&] {
        NodeId node{Cluster::chunkd_id(0)};
        while (std::ranges::count(c.row(ino).members, node) != 0) ++node.value;
        return node;
    }();
    c.kill(spare);
    CHECK(c.tells("CONVERSION_BLOCKED"));
    c.cluster.run_for(20 * kSecond);
    CHECK(!c.stripe(ino));
    c.start(spare);
    c.coded(ino);
}

TEST_CASE("a reader that has the copies' grant goes on when they are gone") {
    Coded c(3, "replica:3");
    const Bytes bytes = noise(1, 12 * kMiB);
    const InodeId ino = c.written(bytes);
    TestClient reader(c.cluster);
    reader.start();
    const HandleId handle = reader.open(ino, 0)->handle;
    REQUIRE(reader.read(handle, 0, 100).is_ok());
    c.set_policy("ec:2+1,cold=0");
    c.coded(ino);
    REQUIRE(c.cluster.eventually([&] { return c.objects() == 3; }));
    CHECK(*reader.read(handle, 11 * kMiB, kMiB) == Bytes(bytes.end() - kMiB, bytes.end()));
}

TEST_CASE("holes stay holes, and reserved space keeps its copies") {
    Coded c(4, "ec:3+1,cold=0");
    const Bytes bytes = noise(1, 8192);
    const auto file = c.writer.create("sparse"), reserved = c.writer.create("reserved");
    const uint64_t places[] = {kMiB, 30 * kMiB, kChunkSize - 8192};
    for (uint64_t at : places) REQUIRE(c.writer.write(file->handle, at, bytes).is_ok());
    REQUIRE(c.writer.write(reserved->handle, 0, bytes).is_ok());
    REQUIRE(c.writer.punch(reserved->handle, 0, 0, kMiB).is_ok());
    for (const auto* one : {&file, &reserved}) {
        REQUIRE(c.writer.fsync((*one)->handle).is_ok());
        REQUIRE(c.writer.close((*one)->handle).is_ok());
    }
    const Stripe stripe = c.coded(file->attr.ino);
    CHECK(*c.store(stripe.nodes[3]).used_blocks(stripe.id) < 64);
    c.cluster.run_for(10 * kSecond);
    CHECK(!c.row(reserved->attr.ino).is_coded());

    c.kill(stripe.nodes[0]);
    const HandleId handle = c.writer.open(file->attr.ino, 0)->handle;
    uint64_t from = 0;
    for (uint64_t at : places) {
        CHECK(*c.writer.seek(handle, from, Seek::data) == at);
        CHECK(*c.writer.seek(handle, at, Seek::hole) == (from = at + 8192));
        CHECK(*c.read(file->attr.ino, at, 8192) == bytes);
        CHECK(*c.read(file->attr.ino, at - 5000, 5000) == Bytes(5000));
    }
}

TEST_CASE("flipped bits in M shards are healed, and in M+1 they give EIO") {
    Coded c(6, "ec:4+2,cold=0");
    const Bytes bytes = noise(1, 2 * kMiB);
    const InodeId ino = c.written(bytes);
    const Stripe stripe = c.coded(ino);
    // Each block lacks two shards at most, but no shard is whole. The last two are tables.
    const std::pair<uint32_t, uint32_t> flips[] = {
        {0, 5}, {4, 5}, {1, 6}, {2, 6}, {3, 7}, {5, 7}, {0, 128}, {1, 128}};
    for (const auto& [shard, block] : flips) c.flip(stripe, shard, block);
    CHECK(wrong_shards(c.cluster.servers(), c.state()) != "");
    CHECK(c.has(ino, bytes));
    for (NodeId node : stripe.nodes) c.store(node).scrub(10'000);
    c.cluster.run_for(2 * kSecond);
    CHECK(wrong_shards(c.cluster.servers(), c.state()) == "");

    for (uint32_t shard : {0, 2, 5}) c.flip(stripe, shard, 9);
    CHECK(c.read(ino, 9 * kBlockSize, 1).code() == Errc::io);
    CHECK(c.read(ino, 2 * kMiB - 100, 100).is_ok());
    CHECK(c.tells("CHUNKS_CORRUPT"));
}

TEST_CASE("a shard of other bytes is not decoded, whatever its checksums say [87]") {
    Coded c(3, "ec:2+1,cold=0");
    const InodeId ino = c.written(noise(1, kMiB));
    const Stripe stripe = c.coded(ino);
    c.process(stripe.nodes[2]).loop->post([&] {
        replication::ShardStore(c.store(stripe.nodes[2]))
            .write(stripe.id,
                   replication::blocks_of(Buffer::copy_of(noise(2, 4096)), 0),
                   [](const Status&) {});
    });
    c.kill(stripe.nodes[0]);
    CHECK(c.read(ino, 0, 100).code() == Errc::io);
}

TEST_CASE("lost shards are made again: elsewhere, or on the emptied node") {
    Coded c(5, "ec:2+2,cold=0");
    const Bytes bytes = noise(1, 3 * kMiB);
    const InodeId ino = c.written(bytes);
    const Stripe first = c.coded(ino);
    c.kill(first.nodes[0]);
    CHECK(c.tells("CHUNKS_SHORT"));
    c.await_rest();
    const Stripe second = *c.stripe(ino);
    CHECK(!second.lies_on(first.nodes[0]));

    c.kill(second.nodes[3]);
    c.process(second.nodes[3]).disk->lose_tree("/data");
    c.start(second.nodes[3]);
    c.cluster.run_for(6 * kSecond);
    REQUIRE(
        c.cluster.admin({"POST", "/nodes/" + second.nodes[3].to_string() + "/readmit"}).is_ok());
    c.cluster.run_for(6 * kSecond);
    c.await_rest();
    for (uint32_t shard : {1, 2}) c.kill(second.nodes[shard]);
    CHECK(c.has(ino, bytes));

    c.start(first.nodes[0]);  // its shard is garbage, or that of a move
    c.kill(second.nodes[0]);
    CHECK(c.tells("CHUNKS_MISSING"));
}

TEST_CASE("an older disk has another shard of the stripe: it goes, once K others are there") {
    Coded c(4, "ec:2+1,cold=0");
    const Bytes bytes = noise(1, 100'000);
    const InodeId ino = c.written(bytes);
    const Stripe first = c.coded(ino);
    const NodeId node = first.nodes[0];
    const auto image = c.process(node).disk->image();
    for (NodeId emptied : {node, first.nodes[1]}) {
        const std::string path = "/nodes/" + emptied.to_string() + "/decommission";
        REQUIRE(c.cluster.admin({"POST", path}).is_ok());
        REQUIRE(c.cluster.eventually([&] { return c.store(emptied).chunk_count() == 0; }));
        REQUIRE(c.cluster.admin({"DELETE", path}).is_ok());
    }
    const Stripe second = *c.stripe(ino);
    REQUIRE(second.nodes[1] == node);
    c.kill(second.nodes[0]);
    c.kill(node);
    c.process(node).disk->restore(*image);
    c.start(node);
    c.cluster.run_for(15 * kSecond);
    CHECK(replication::ShardStore(c.store(node)).shard(first.id) == 0);
    c.start(second.nodes[0]);
    c.await_rest();
    c.kill(second.nodes[0]);
    CHECK(c.has(ino, bytes));
}

TEST_CASE("a node with shards is emptied before it is removed, and a rebalance fills it again") {
    Coded c(4, "ec:2+1,cold=0");
    std::vector<InodeId> files;
    for (uint64_t i = 0; i < 8; ++i) files.push_back(c.written(noise(i, kMiB)));
    for (InodeId ino : files) c.coded(ino);
    const NodeId node = c.stripe(files[0])->nodes[0];
    const std::string path = "/nodes/" + node.to_string();
    CHECK(c.cluster.admin({"GET", "/chunks", {{"node", node.to_string()}}})
              .json["items"]
              .items()
              .size() == c.state().stripes_of_node(node, {}, 100).size());
    c.kill(node);
    c.cluster.run_for(6 * kSecond);
    CHECK(c.cluster.admin({"DELETE", path}).status == 409);
    c.start(node);
    c.cluster.run_for(3 * kSecond);
    REQUIRE(c.cluster.admin({"POST", path + "/decommission"}).is_ok());
    CHECK(c.cluster.eventually([&] { return c.store(node).chunk_count() == 0; }));
    CHECK(c.cluster.admin({"GET", path + "/decommission-status"}).json["state"].text() == "done");
    REQUIRE(c.cluster.admin({"DELETE", path + "/decommission"}).is_ok());
    REQUIRE(c.cluster.admin({"POST", "/rebalance/start"}).is_ok());
    CHECK(
        c.cluster.eventually([&] { return c.state().stripes_of_node(node, {}, 100).size() == 6; }));
    c.await_rest();
    for (uint64_t i = 0; i < 8; ++i) CHECK(c.has(files[i], noise(i, kMiB)));
    const Json repair =
        c.cluster.admin({"POST", "/chunks/" + c.row(files[0]).id.to_string() + "/repair"}).json;
    CHECK(repair["state"].text() == "done");
}

TEST_CASE("writes and cuts make a coded chunk replicated, and it is coded again") {
    Coded c(3, "ec:2+1,cold=0");
    Bytes bytes = noise(1, 2 * kMiB);
    const InodeId ino = c.written(bytes);
    const Stripe first = c.coded(ino);
    c.kill(first.nodes[0]);
    CHECK(c.tells("CHUNKS_SHORT"));
    CHECK(c.problems().find("WRITES_WAIT") == std::string::npos);
    c.overwrite(ino, &bytes, kMiB - 50, noise(2, 100));
    CHECK(!c.row(ino).is_coded());
    CHECK(c.has(ino, bytes));
    c.start(first.nodes[0]);
    CHECK(c.coded(ino).id != first.id);
    REQUIRE(c.writer.truncate(ino, 100'000).is_ok());
    bytes.resize(100'000);
    c.overwrite(ino, &bytes, kMiB, noise(3, 100));
    c.coded(ino);
    CHECK(c.has(ino, bytes));
    CHECK(c.cluster.eventually([&] { return c.objects() == 3; }));
}

// CI interrupts a job at every fifth event, and the long tier at every one.
int step_distance() { return std::getenv("LUMEO_LONG") ? 1 : 5; }

// Something happens after `step` events of a job. False: the job was over before.
bool interrupt_job(Coded& c, int step, const std::function<void(InodeId, Bytes*)>& happens) {
    Bytes bytes = noise(uint64_t(step), 50'000);
    const InodeId ino = c.written(bytes);
    c.await_job(ino);
    for (int i = 0; i < step; ++i) c.cluster.world.step();
    const bool was_over = c.row(ino).is_coded() && c.state().totals().garbage == 0;
    happens(ino, &bytes);
    REQUIRE(c.has(ino, bytes));
    c.coded(ino);
    REQUIRE(c.has(ino, bytes));
    REQUIRE(c.writer.truncate(ino, 0).is_ok());
    return !was_over;
}

TEST_CASE("a kill between any two steps of a conversion leaves no damage") {
    for (size_t victim = 0; victim < 4; ++victim) {
        Coded c(3, "ec:2+1,cold=0");
        int step = 0;
        while (interrupt_job(c, step, [&](InodeId ino, Bytes*) {
            sim::Process& process = victim == 3 ? c.cluster.servers().metad(0)
                                                : c.process(c.stripe(ino)->nodes[victim]);
            c.cluster.servers().crash(process, true);
            c.cluster.servers().start(process);
        })) {
            step += step_distance();
        }
        CHECK(step > 20);
        CHECK(c.cluster.eventually([&] { return c.objects() == 0; }));
    }
}

TEST_CASE("a write between any two steps of a conversion is kept [88]") {
    Coded c(3, "ec:2+1,cold=0");
    const auto write = [&](InodeId ino, Bytes* bytes) {
        c.overwrite(ino, bytes, 10, noise(0, 99));
    };
    for (int step = 0; interrupt_job(c, step, write);) step += step_distance();
}

TEST_CASE("a kill between any two steps of a move leaves no damage") {
    Coded c(4, "ec:2+1,cold=0");
    const Bytes bytes = noise(1, 100'000);
    const InodeId ino = c.written(bytes);
    c.coded(ino);
    bool was_over = false;
    for (int turn = 0; !was_over; turn += step_distance()) {
        const NodeId old = c.stripe(ino)->nodes[0];
        const std::string path = "/nodes/" + old.to_string() + "/decommission";
        REQUIRE(c.cluster.admin({"POST", path}).is_ok());
        REQUIRE(c.cluster.run_until([&] { return bool(c.stripe(ino)->joiner); }));
        sim::Process* victims[] = {
            &c.cluster.servers().metad(0), &c.process(old), &c.process(c.stripe(ino)->joiner)};
        for (int i = 0; i < turn / 3; ++i) c.cluster.world.step();
        was_over = !c.stripe(ino)->joiner;
        c.cluster.servers().crash(*victims[turn % 3], true);
        c.cluster.servers().start(*victims[turn % 3]);
        REQUIRE(c.cluster.eventually(
            [&] { return !c.stripe(ino)->lies_on(old) && c.state().totals().garbage == 0; }));
        c.await_rest();
        REQUIRE(c.cluster.admin({"DELETE", path}).is_ok());
    }
    CHECK(c.has(ino, bytes));
    CHECK(c.objects() == 3);
}

TEST_CASE("the shards of a job are not condemned, and the copies of a coded chunk are [86]") {
    Coded c(3, "ec:2+1,cold=0");
    const InodeId ino = c.written(noise(1, kMiB));
    c.await_job(ino);
    CHECK(!c.state().was_deleted(c.stripe(ino)->id));
    CHECK(!c.state().was_deleted(c.row(ino).id));
    const Stripe stripe = c.coded(ino);
    CHECK(!c.state().was_deleted(stripe.id));
    CHECK(c.state().was_deleted(c.row(ino).id));
    wire::Holdings held;
    held.add(stripe.id);
    CHECK(c.state().holdings(stripe.nodes[0], {}, ChunkId{UINT64_MAX}, 1) == held);
}

TEST_CASE("adopted metadata finds the shards that were made or moved since [18]") {
    Coded c(4, "ec:2+1,cold=0");
    const Bytes bytes = noise(1, 100'000);
    const InodeId moved = c.written(bytes);
    const Stripe stripe = c.coded(moved);
    c.set_policy("replica:3");
    const InodeId made = c.written(bytes);
    c.cluster.run_for(5 * kSecond);
    const auto put_back = c.cluster.metads_of_now();
    Bytes longer = bytes;
    c.overwrite(made, &longer, bytes.size(), bytes);
    c.set_policy("ec:2+1,cold=0");
    c.coded(made);
    const std::string path = "/nodes/" + stripe.nodes[0].to_string() + "/decommission";
    REQUIRE(c.cluster.admin({"POST", path}).is_ok());
    REQUIRE(c.cluster.eventually(
        [&] { return c.store(stripe.nodes[0]).chunk_count() == 0 && c.objects() == 6; }));
    const Stripe now = *c.stripe(moved);

    put_back();
    c.cluster.run_for(10 * kSecond);
    REQUIRE(c.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok());
    c.coded(made);
    CHECK(c.stripe(moved)->nodes == now.nodes);
    CHECK(c.has(moved, bytes));
    CHECK(c.has(made, bytes));
    CHECK(c.state().grant_for(made, 0, {}, false)->valid_to == bytes.size());
}

TEST_CASE("adopted metadata keeps the shard of a move that it saw begin [18]") {
    Coded c(4, "ec:2+1,cold=0");
    const Bytes bytes = noise(1, 100'000);
    const InodeId ino = c.written(bytes);
    const Stripe stripe = c.coded(ino);
    const std::string path = "/nodes/" + stripe.nodes[0].to_string() + "/decommission";
    REQUIRE(c.cluster.admin({"POST", path}).is_ok());
    REQUIRE(c.cluster.run_until([&] { return bool(c.stripe(ino)->joiner); }));
    const auto put_back = c.cluster.metads_of_now();
    REQUIRE(c.cluster.eventually([&] { return c.store(stripe.nodes[0]).chunk_count() == 0; }));

    c.kill(stripe.nodes[1]);
    put_back();
    c.cluster.run_for(10 * kSecond);
    REQUIRE(c.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok());
    REQUIRE(c.cluster.eventually([&] { return !c.stripe(ino)->lies_on(stripe.nodes[0]); }));
    CHECK(c.has(ino, bytes));
}

TEST_CASE("the shard of a move that adopted metadata gives up is deleted") {
    Coded c(4, "ec:2+1,cold=0");
    const Bytes bytes = noise(1, 100'000);
    const InodeId ino = c.written(bytes);
    const Stripe stripe = c.coded(ino);
    const std::string path = "/nodes/" + stripe.nodes[0].to_string() + "/decommission";
    REQUIRE(c.cluster.admin({"POST", path}).is_ok());
    REQUIRE(c.cluster.run_until([&] { return bool(c.stripe(ino)->joiner); }));
    const NodeId joiner = c.stripe(ino)->joiner;
    const auto put_back = c.cluster.metads_of_now();
    const auto old_disk = c.process(stripe.nodes[0]).disk->image();
    REQUIRE(c.cluster.eventually([&] { return c.store(stripe.nodes[0]).chunk_count() == 0; }));
    c.kill(stripe.nodes[0]);
    put_back();
    c.process(stripe.nodes[0]).disk->restore(*old_disk);
    c.start(stripe.nodes[0]);
    c.cluster.run_for(10 * kSecond);
    REQUIRE(c.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok());
    REQUIRE(c.cluster.eventually([&] { return c.cluster.admin({"DELETE", path}).is_ok(); }));
    REQUIRE(c.cluster.eventually([&] { return !c.stripe(ino)->joiner; }));
    CHECK(c.cluster.eventually([&] { return !c.store(joiner).has(stripe.id); }));
    CHECK(c.stripe(ino)->nodes == stripe.nodes);
    c.await_rest();
    CHECK(c.has(ino, bytes));
}

TEST_CASE("status speaks of shards, and a chunk with two faults counts once") {
    Coded c(3, "ec:2+1,cold=0");
    const Stripe stripe = c.coded(c.written(noise(1, 100'000)));
    c.kill(stripe.nodes[0]);
    CHECK(c.tells("1 erasure-coded chunk with missing shards, 1 with none to spare"));
    CHECK(c.problems().find("fewer than 3 replicas") == std::string::npos);

    REQUIRE(c.store(stripe.nodes[1]).remove(stripe.id, [](const Status&) {}).is_ok());
    c.cluster.run_for(kSecond);
    c.kill(stripe.nodes[1]);
    c.start(stripe.nodes[1]);
    for (int i = 0; i < 5; ++i) {
        c.cluster.run_for(3 * kSecond);
        const Json counts = c.cluster.admin({"POST", "/recovery/erasure-code"}).json;
        CHECK(counts["rebuildable"].number() + counts["not_rebuildable"].number() == 1);
    }
    CHECK(c.tells("1 erasure-coded chunk with too few shards online"));
    CHECK(c.problems().find("none to spare") == std::string::npos);
    c.kill(stripe.nodes[2]);
    CHECK(c.tells("1 erasure-coded chunk with too few shards online"));
    for (const size_t shard : {0, 2}) c.start(stripe.nodes[shard]);
    c.await_rest();
    c.cluster.run_for(5 * kSecond);
    c.kill(stripe.nodes[0]);
    CHECK(c.tells("1 with none to spare"));
}

TEST_CASE("chunks follow a changed number of copies, also when the policy is removed") {
    Coded c(5, "replica:3");
    const Bytes bytes = noise(1, 100'000);
    const InodeId ino = c.written(bytes);
    for (size_t copies : {5, 2}) {
        c.set_policy("replica:" + std::to_string(copies));
        CHECK(c.cluster.eventually([&] { return c.row(ino).members.size() == copies; }));
    }
    REQUIRE(c.writer
                .status([&](StatusDone done) {
                    c.writer.vfs->removexattr({}, kRootInode, "lumeofs.policy", done);
                })
                .is_ok());
    CHECK(c.cluster.eventually([&] { return c.row(ino).members.size() == 3; }));
    CHECK(c.has(ino, bytes));
}

}  // namespace
}  // namespace lumeofs::client_test
