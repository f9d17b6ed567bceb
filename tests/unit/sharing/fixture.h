// SPDX-License-Identifier: Apache-2.0
// A file with snapshots in a simulated cluster, and a model of every version. single-thread.
#pragma once

#include <algorithm>

#include "chunkd/replication/driver.h"
#include "metad/namespace/state_machine.h"
#include "tests/support/world/space_bound.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

inline constexpr uint64_t kImageSize = uint64_t{2} << 20;

inline Bytes random_bytes(uint64_t seed, uint64_t size) {
    Prng random(seed);
    Bytes bytes(size);
    for (uint64_t i = 0; i + 8 <= size; i += 8) put_le(&bytes[i], random.next());
    return bytes;
}

struct Image {
    explicit Image(size_t chunkds, uint64_t size = kImageSize)
        : cluster(1, 1, chunkds), client(cluster), bytes(random_bytes(1, size)) {
        cluster.polling.limit = 5 * kMinute;
        client.start();
        ino = client.written("image", {});
        REQUIRE(write(0, Bytes(bytes)).is_ok());
    }

    metad::StateMachine& state() { return cluster.leading().state(); }
    metad::ChunkRow row() { return state().chunk_at(ino, 0).value(); }
    sim::Process& process(NodeId node) { return *cluster.servers().of(node.value); }
    store::ChunkStore& store(NodeId node) { return *process(node).chunkd->store(); }
    void kill(NodeId node) { cluster.servers().crash(process(node), false); }
    void start(NodeId node) { cluster.servers().start(process(node)); }
    uint64_t used() { return sim::live_bytes(cluster.servers(), state()); }
    void order(const std::string& method, NodeId node, const std::string& what) {
        REQUIRE(cluster.admin({method, "/nodes/" + node.to_string() + what}).is_ok());
    }
    void remove(NodeId node) {
        const ApiRequest request{
            "DELETE", "/nodes/" + node.to_string(), {{"lost", true}, {"chunks", 1}}};
        REQUIRE(cluster.eventually([&] { return cluster.admin(request).is_ok(); }));
    }
    void set_policy(const std::string& text, InodeId of = kRootInode) {
        const auto call = [&](const StatusDone& done) {
            client.vfs->setxattr({}, of, "lumeofs.policy", as_view(text), 0, done);
        };
        REQUIRE(client.status(call).is_ok());
    }

    void await_all(const std::function<bool(const metad::ChunkRow&)>& is) {
        REQUIRE(cluster.eventually(
            [&] { return std::ranges::all_of(state().chunks({}, UINT32_MAX), is); }));
    }
    void await_without(NodeId node) {
        await_all([node](const metad::ChunkRow& one) {
            return one.members.size() == one.wanted && std::ranges::count(one.holders(), node) == 0;
        });
    }
    void encode(const std::string& code) {
        set_policy(code + ",cold=0");
        await_all(&metad::ChunkRow::is_coded);
    }

    Status write(uint64_t offset, const Bytes& data) {
        LFS_ASSIGN(const Opened file, client.open(ino));
        LFS_TRY(client.write(file.handle, offset, data));
        LFS_TRY(client.fsync(file.handle));
        bytes.resize(std::max(bytes.size(), offset + data.size()));
        std::ranges::copy(data, &bytes[offset]);
        return client.close(file.handle);
    }
    void snapshot() {
        const InodeId dir = client.lookup(".snap")->ino;
        const std::string name = std::to_string(snapshots.size());
        REQUIRE(client.wait<Attr>([&](auto done) { client.vfs->mkdir({}, dir, name, 0755, done); })
                    .is_ok());
        snapshots.push_back(bytes);
    }
    void add_versions(uint64_t count) {
        for (uint64_t i = 0; i < count; ++i) {
            snapshot();
            REQUIRE(write(i * 32 * kBlockSize, random_bytes(2 + i, kBlockSize)).is_ok());
        }
    }

    // Returns a clone of the image that starts with `data`.
    InodeId clone(const std::string& name, const Bytes& data) {
        const Opened from = *client.open(ino), to = *client.create(name);
        const auto copy = [&](auto done) {
            client.vfs->copy_file_range({}, from.handle, 0, to.handle, 0, bytes.size(), done);
        };
        REQUIRE(*client.wait<uint64_t>(copy) == bytes.size());
        REQUIRE(row().references == 2);
        REQUIRE(client.write(to.handle, 0, data).is_ok());
        REQUIRE(client.fsync(to.handle).is_ok());
        for (const Opened& file : {from, to}) REQUIRE(client.close(file.handle).is_ok());
        return to.attr.ino;
    }
    void add_disks() {
        for (size_t i = 0; i < cluster.servers().chunkds(); ++i) {
            cluster.kill_chunkd(i);
            cluster.servers().chunkd(i).configure = [](chunkd::ChunkdConfig& config) {
                config.data_dirs = {"/data", "/two", "/three"};
            };
            cluster.start_chunkd(i);
        }
        cluster.run_for(3 * kSecond);
    }
    // Of four nodes, the one without a replica.
    NodeId spare() {
        NodeId node{Cluster::chunkd_id(0)};
        while (std::ranges::count(row().members, node) != 0) ++node.value;
        return node;
    }
    // By a new mount.
    Result<Bytes> read(const std::vector<std::string>& path, uint64_t offset, uint64_t size) {
        TestClient reader(cluster, static_cast<uint64_t>(cluster.now()));
        reader.start();
        InodeId at = kRootInode;
        for (const std::string& name : path)
            at = reader.wait<Attr>([&](auto done) { reader.vfs->lookup({}, at, name, done); })->ino;
        const HandleId handle = reader.open(at, 0)->handle;
        Result<Bytes> found = reader.read(handle, offset, size);
        REQUIRE(reader.close(handle).is_ok());
        REQUIRE(reader.status([&](auto done) { reader.vfs->stop(kSecond, done); }).is_ok());
        return found;
    }
    bool has(const std::vector<std::string>& path, const Bytes& model, uint64_t from = 0) {
        const Result<Bytes> found = read(path, from, model.size());
        return found && *found == Bytes(model.begin() + static_cast<ptrdiff_t>(from), model.end());
    }
    void check() {
        CHECK(has({"image"}, bytes));
        for (size_t i = 0; i < snapshots.size(); ++i)
            CHECK(has({".snap", std::to_string(i), "image"}, snapshots[i]));
        CHECK(sim::excess_space(cluster.servers(), state()) == "");
        CHECK(state().check_invariants() == std::vector<std::string>());
    }

    // Damages every occurrence of `content` in the files below `folder`, and restarts the node.
    void damage(NodeId node, View content, const std::string& folder = "/home/") {
        REQUIRE(store(node).checkpoint_now().is_ok());
        kill(node);
        sim::SimDisk& disk = *process(node).disk;
        size_t hits = 0;
        for (const std::string& path : disk.files(folder)) {
            const Bytes all = disk.content(path);
            for (size_t at = 0; (at = as_text(all).find(as_text(content), at)) < all.size(); ++hits)
                disk.flip_bit(path, at++, 1);
        }
        REQUIRE(hits > 0);
        start(node);
    }
    void damage_first_block(NodeId node) { damage(node, View(bytes).first(32)); }

    Cluster cluster;
    TestClient client;
    InodeId ino;
    Bytes bytes;
    std::vector<Bytes> snapshots;
};

}  // namespace lumeofs::client_test
