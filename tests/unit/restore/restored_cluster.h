// SPDX-License-Identifier: Apache-2.0
// A simulated cluster whose metadata is backed up and restored. single-thread.
#pragma once

#include "chunkd/replication/driver.h"
#include "metad/namespace/state_machine.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {

struct RestoredCluster {
    explicit RestoredCluster(uint64_t seed = 1, size_t chunkds = 3, size_t metads = 1)
        : cluster(seed, metads, chunkds) {
        cluster.polling = {2 * kMinute, kSecond / 4};
    }

    metad::StateMachine& state() { return cluster.leading().state(); }
    void check_tables() {
        for (const std::string& broken : state().check_invariants()) FAIL_CHECK(broken);
    }
    Json order(const ApiRequest& request) {
        const ApiAnswer answer = cluster.admin(request);
        REQUIRE_MESSAGE(answer.is_ok(), request.path, ": ", answer.error_text());
        return answer.json;
    }

    InodeId put(const std::string& name, const Bytes& bytes, uint64_t offset = 0) {
        const auto file = user.create(name);
        REQUIRE_MESSAGE(file.is_ok(), file.status().to_string());
        REQUIRE(user.write(file->handle, offset, bytes).is_ok());
        REQUIRE(user.fsync(file->handle).is_ok());
        REQUIRE(user.close(file->handle).is_ok());
        return file->attr.ino;
    }
    Result<Bytes> get(const std::string& name, uint64_t offset = 0, uint64_t size = 1 << 18) {
        LFS_ASSIGN(const Attr attr, user.lookup(name));
        LFS_ASSIGN(const Opened file, user.open(attr.ino, 0));
        Result<Bytes> bytes = user.read(file.handle, offset, size);
        LFS_TRY(user.close(file.handle));
        return bytes;
    }
    bool has(const std::string& name, const Bytes& expected) {
        const Result<Bytes> bytes = get(name);
        if (!bytes) MESSAGE(name, ": ", bytes.status().to_string());
        return bytes && *bytes == expected;
    }
    void snapshot(const char* method, const std::string& name, const char* path = "/") {
        order({method, "/snapshots", {{"path", path}, {"name", name}}});
    }

    void lose_replicas(ChunkId chunk, const std::vector<size_t>& servers = {0, 1, 2}) {
        cluster.run_for(3 * kSecond);
        for (const size_t i : servers) {
            auto& chunkd = *cluster.servers().chunkd(i).chunkd;
            REQUIRE(chunkd.store()->remove(chunk, [](const Status&) {}).is_ok());
        }
        cluster.run_for(kSecond);
        for (const size_t i : servers) cluster.kill_chunkd(i);
        for (const size_t i : servers) cluster.start_chunkd(i);
    }
    void report_lost(size_t server, uint64_t first, uint64_t count) {  // chunks that no file has
        auto& driver = *cluster.servers().chunkd(server).chunkd->driver();
        for (uint64_t id = first; id < first + count; ++id)
            driver.note_lack(ChunkId{id}, replication::Lack::lost);
    }
    void drain(NodeId node) {
        order({"POST", "/nodes/" + node.to_string() + "/decommission"});
        REQUIRE(cluster.eventually([&] { return state().chunks_of_node(node, {}, 1).empty(); },
                                   5 * kMinute));
    }
    void restart_metad() {
        cluster.kill_metad(0);
        cluster.start_metad(0);
    }
    std::function<void()> backup() {
        cluster.run_for(3 * kSecond);
        return cluster.metads_of_now();
    }
    // Until the chunkds have moved all deleted chunks to their trash.
    void await_deletions() {
        REQUIRE(cluster.eventually([this] {
            return state().orphans({}, 1).empty() && !state().cleanup_pending() &&
                   state().totals().garbage == 0;
        }));
        cluster.run_for(3 * kSecond);
    }
    void empty_trash() {
        await_deletions();
        order({"POST", "/gc/run", {{"now", true}}});
        REQUIRE(cluster.eventually([this] {
            return order({"GET", "/gc/status"})["copies_waiting"].number() == 0;
        }));
    }
    void begin_restore(const std::function<void()>& backup) {
        backup();
        REQUIRE(cluster.eventually([this] {
            return cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok();
        }));
    }
    bool reports(const char* problem) {
        return cluster.admin({"GET", "/cluster/status"}).json.compact().find(problem) !=
               std::string::npos;
    }
    void await_restore() {
        REQUIRE(cluster.eventually([this] {
            return state().cluster().generation > 0 && !reports("METADATA_OLD") &&
                   order({"GET", "/gc/unknown"})["state"].text() == "done";
        }));
        check_tables();
    }
    void restore(const std::function<void()>& backup) {
        begin_restore(backup);
        await_restore();
    }
    void raise_chunk_ids() {  // by a new generation
        const auto old = backup();
        for (int term = 0; term < 2; ++term) {
            restart_metad();
            cluster.run_for(5 * kSecond);
        }
        restore(old);
    }

    Cluster cluster;
    Namer user{cluster, 7, false};
};

}  // namespace lumeofs::client_test
