// SPDX-License-Identifier: Apache-2.0
// Drivers in one thread on virtual time: a loop, a state machine and nodes with disks of their own.
// single-thread: tests.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/base/checksum.h"
#include "common/rpc/inproc_transport.h"
#include "common/rpc/server.h"
#include "metad/consensus/driver.h"
#include "tests/support/world/sim_disk.h"
#include "tests/unit/fake_loop.h"

namespace lumeofs::consensus_test {

// Remembers all commands. Durable in /data/state.db as of the last checkpoint only.
class FakeState final : public ReplicatedState {
public:
    explicit FakeState(sim::SimDisk& disk) : disk_(disk) {
        Result<Bytes> bytes = read_file(disk_, "/data/state.db", uint64_t{1} << 30);
        if (bytes) load(*bytes);
    }
    LogIndex applied() const override { return applied_; }
    Result<std::vector<Bytes>> apply(LogIndex first, const std::vector<View>& commands) override {
        LFS_ASSERT(first.value == applied_.value + 1);
        ++batches;
        if (on_apply) on_apply();
        std::vector<Bytes> replies;
        for (const View& command : commands) {
            applied_.value += 1;
            if (command.empty()) {
                replies.emplace_back();
                continue;
            }
            const std::string text(as_text(command));
            log.push_back(text);
            const std::string reply = "did " + text.substr(0, 20);
            replies.emplace_back(reply.begin(), reply.end());
        }
        return replies;
    }
    void checkpoint(CheckpointDone done) override {
        if (slow) return held.push_back(std::move(done));
        done(checkpoint_now());
    }
    void end_checkpoint() {
        const Result<LogIndex> index = checkpoint_now();
        for (const CheckpointDone& done : std::exchange(held, {})) done(index);
    }
    Result<LogIndex> checkpoint_now() {
        ++checkpoints;
        LFS_TRY(replace_file(disk_, "/data/state.db", image()));
        return applied_;
    }
    Result<std::unique_ptr<PinnedSnapshot>> pin_snapshot() override {
        LFS_TRY(checkpoint_now());
        return std::unique_ptr<PinnedSnapshot>(
            new Pinned(applied_, nothing_pinned ? Bytes() : image()));
    }
    Status install_snapshot(const std::string& path) override {
        ++installs;
        LFS_ASSIGN(Bytes bytes, read_file(disk_, path, uint64_t{1} << 30));
        LFS_TRY(disk_.rename(path, "/data/state.db"));
        LFS_TRY(disk_.sync_dir("/data"));
        load(bytes);
        return Status();
    }

    // Two commands at a time.
    Result<Compared> compare(View place) override {
        const size_t first = place.empty() ? 0 : place[0];
        Compared result;
        result.digest = revision;
        for (size_t i = first; i < std::min(first + 2, log.size()); ++i) {
            result.digest = checksum_seeded(as_view(log[i]), result.digest);
        }
        if (first + 2 < log.size()) result.next = {static_cast<uint8_t>(first + 2)};
        return result;
    }
    uint64_t comparison_revision() const override { return revision; }
    void condemn(const Status&) override { ignore(disk_.remove("/data/state.db"), "none yet"); }

    std::vector<std::string> log;
    uint64_t revision = 1;  // of its comparison
    bool slow = false;      // checkpoints wait for end_checkpoint()
    bool nothing_pinned = false;
    std::vector<CheckpointDone> held;
    int checkpoints = 0;
    int installs = 0;
    int batches = 0;
    Task on_apply;

private:
    struct Pinned : PinnedSnapshot {
        Pinned(LogIndex at, Bytes image) : index(at), bytes(std::move(image)) {}
        LogIndex applied() const override { return index; }
        uint64_t size_bytes() const override { return bytes.size(); }
        Result<Bytes> read(uint64_t offset, size_t length) override {
            return Bytes(bytes.begin() + static_cast<ptrdiff_t>(offset),
                         bytes.begin() + static_cast<ptrdiff_t>(offset + length));
        }
        LogIndex index;
        Bytes bytes;
    };
    Bytes image() const {
        Bytes bytes(8);
        put_le<uint64_t>(bytes.data(), applied_.value);
        for (const std::string& command : log) {
            bytes.resize(bytes.size() + 8);
            put_le<uint64_t>(bytes.data() + bytes.size() - 8, command.size());
            bytes.insert(bytes.end(), command.begin(), command.end());
        }
        return bytes;
    }
    void load(const Bytes& bytes) {
        applied_.value = get_le<uint64_t>(bytes.data());
        log.clear();
        for (size_t at = 8; at < bytes.size();) {
            const size_t size = get_le<uint64_t>(bytes.data() + at);
            log.emplace_back(reinterpret_cast<const char*>(bytes.data()) + at + 8, size);
            at += 8 + size;
        }
    }

    sim::SimDisk& disk_;
    LogIndex applied_;
};

// Of three metads.
inline uint64_t other_than(uint64_t a, uint64_t b = 0) {
    for (uint64_t id = 1; id <= 3; ++id) {
        if (id != a && id != b) return id;
    }
    return 0;
}

class FakeCluster {
public:
    struct Node {
        sim::SimDisk disk;
        std::unique_ptr<InprocTransport> transport;
        std::unique_ptr<FakeState> state;
        std::unique_ptr<consensus::RaftDriver> driver;
        std::unique_ptr<RpcServer> server;
        consensus::DriverOptions options;
        std::optional<std::string> listens_on;  // if not on the address that it announces
        std::vector<Status> failures;
        std::vector<bool> leadership;
        int starts = 0;
        Nanos piece_delay = 0;                 // of snapshots that it receives
        bool deaf = false;                     // hears nothing of the others, without a closed link
        std::function<void(RpcPush*)> tamper;  // with what comes from them
        std::set<std::shared_ptr<RpcPeer>> dead;  // connections that carry nothing, and do not end
    };

    explicit FakeCluster(size_t count, uint64_t seed = 1)
        : seed_(seed), network_(std::make_shared<InprocNetwork>()) {
        for (uint64_t id = 1; id <= count; ++id) {
            peers_.push_back({NodeId{id}, raft::MemberRole::voter, address(id)});
        }
        for (uint64_t id = 1; id <= count; ++id) add(id, peers_);
    }
    ~FakeCluster() {
        for (auto& [id, node] : nodes_) stop(id);
        loop.run_ready();
    }

    static std::string address(uint64_t id) { return "metad" + std::to_string(id) + ":9100"; }

    Node& add(uint64_t id, const std::vector<raft::Member>& peers) {
        Node& node = *(nodes_[id] = std::make_unique<Node>());
        node.options.data_dir = "/data";
        node.options.node = NodeId{id};
        node.options.address = address(id);
        node.options.peers = peers;
        node.options.segment_bytes = 256 * 1024;
        return node;
    }
    Node& node(uint64_t id) { return *nodes_.at(id); }
    consensus::RaftDriver& driver(uint64_t id) { return *node(id).driver; }

    Status start(uint64_t id) {
        Node& n = node(id);
        n.options.seed = seed_ * 1000 + id * 100 + static_cast<uint64_t>(++n.starts);
        Hello hello;
        hello.role = Role::metad;
        hello.node = NodeId{id};
        n.options.hello = [hello] { return hello; };
        n.options.on_failure = [&n](const Status& why) { n.failures.push_back(why); };
        n.transport = std::make_unique<InprocTransport>(loop, network_);
        n.state = std::make_unique<FakeState>(n.disk);
        auto opened =
            consensus::RaftDriver::open({loop, n.disk, *n.transport}, n.options, *n.state);
        if (!opened) return opened.status();
        n.driver = std::move(*opened);
        n.driver->on_leadership([&n](bool ready) { n.leadership.push_back(ready); });
        RpcServerEvents events;
        events.on_request = [this, &n](RpcPeer& peer, RpcRequest request) {
            if (n.piece_delay == 0) return n.driver->on_request(peer.hello(), std::move(request));
            loop.after(n.piece_delay,
                       [&n, from = peer.hello(), request] { n.driver->on_request(from, request); });
        };
        events.on_push = [&n](RpcPeer& peer, RpcPush push) {
            const bool lost = n.deaf || n.dead.contains(peer.shared_from_this());
            if (!lost && n.tamper) n.tamper(&push);
            if (!lost) n.driver->on_push(peer.hello(), push);
        };
        n.server = std::make_unique<RpcServer>(loop, *n.transport, std::move(events));
        LFS_TRY(n.server->listen(n.listens_on.value_or(n.options.address), hello));
        n.driver->start();
        return Status();
    }
    void start_all() {
        for (auto& [id, n] : nodes_) LFS_ASSERT(start(id).is_ok());
    }
    void stop(uint64_t id) {
        Node& n = node(id);
        n.dead.clear();
        n.server.reset();
        n.driver.reset();
        n.state.reset();
        n.disk.kill_process();
    }
    // Messages to this one, or to all, arrive late: as after a partition, when TCP waits long
    // before it tries again. New connections are well.
    void freeze_links(uint64_t only = 0) {
        for (auto& [id, n] : nodes_) {
            if (only != 0 && id != only) continue;
            n->server->for_each_peer(
                [&dead = n->dead](RpcPeer& peer) { dead.insert(peer.shared_from_this()); });
        }
    }
    // The disk is lost; start() puts in an empty one.
    void wipe(uint64_t id) {
        stop(id);
        node(id).disk.lose_tree("/data");
    }
    // It is started again with an earlier state of its disk.
    void put_back(uint64_t id, const std::shared_ptr<const sim::SimDisk::Image>& older) {
        stop(id);
        node(id).disk.restore(*older);
        REQUIRE(start(id).is_ok());
    }
    // The process and the power go.
    void power_cut(uint64_t id, uint64_t fate) {
        stop(id);
        node(id).disk.power_cut(fate);
        node(id).disk.power_on();
    }

    // The ready leader, 0 if there is none within `limit`.
    uint64_t wait_for_leader(Nanos limit = 10 * kSecond) {
        for (Nanos waited = 0; waited < limit; waited += 50 * kMillisecond) {
            for (auto& [id, n] : nodes_) {
                if (n->driver && n->driver->is_ready_leader()) return id;
            }
            loop.run_for(50 * kMillisecond);
        }
        return 0;
    }
    // Proposes and runs until it is answered.
    Result<Bytes> propose(uint64_t id, const std::string& command) {
        std::shared_ptr<Result<Bytes>> reply;
        loop.post([&, this] {
            driver(id).propose(Bytes(command.begin(), command.end()), [&reply](Result<Bytes> r) {
                reply = std::make_shared<Result<Bytes>>(std::move(r));
            });
        });
        for (int i = 0; i < 400 && !reply; ++i) loop.run_for(10 * kMillisecond);
        return reply ? *reply : Result<Bytes>(Errc::timeout);
    }
    Status barrier(uint64_t id, Nanos limit = 5 * kSecond) {
        auto answer = std::make_shared<std::pair<bool, Status>>(false, Status());
        loop.post([this, id, answer] {
            driver(id).read_barrier([answer](Status status) { *answer = {true, status}; });
        });
        for (Nanos t = 0; t < limit && !answer->first; t += 10 * kMillisecond) {
            loop.run_for(10 * kMillisecond);
        }
        return answer->first ? answer->second : Status(Errc::timeout);
    }

    // The leader's word, or timeout.
    Result<std::string> readmit(uint64_t leader, uint64_t id) {
        return order(leader, GroupOrder::take_in, id);
    }
    Result<std::string> order(uint64_t leader, GroupOrder::Kind kind, uint64_t id) {
        auto answer = std::make_shared<Result<std::string>>(Errc::timeout);
        loop.post([this, leader, kind, id, answer] {
            driver(leader).order({kind, NodeId{id}},
                                 [answer](Result<std::string> r) { *answer = std::move(r); });
        });
        loop.run_for(3 * kSecond);
        return *answer;
    }

    FakeLoop loop;

private:
    uint64_t seed_;
    std::shared_ptr<InprocNetwork> network_;
    std::vector<raft::Member> peers_;
    std::map<uint64_t, std::unique_ptr<Node>> nodes_;
};

}  // namespace lumeofs::consensus_test
