// SPDX-License-Identifier: Apache-2.0
// A leader of a group of one, on a real state machine and virtual time: what is proposed is applied
// a task later, and answered when all that came with it is applied. single-thread.
#pragma once

#include <memory>
#include <utility>

#include "common/base/release.h"
#include "metad/namespace/records/cluster.h"
#include "metad/service/leader.h"
#include "tests/unit/fake_loop.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {

class SoloConsensus final : public Consensus {
public:
    SoloConsensus(Loop& loop, Machine& machine) : loop_(loop), machine_(machine) {}
    void propose(Bytes command, std::function<void(Result<Bytes>)> done) override {
        ++proposed;
        loop_.post([this, command = std::move(command), done = std::move(done)] {
            loop_.post([done, reply = wire::encode<wire::MetaReply>(machine_.raw(command))] {
                done(reply);
            });
        });
    }
    void read_barrier(std::function<void(Status)> done) override { done(Status()); }
    bool is_ready_leader() const override { return true; }
    Term term() const override { return Term{1}; }
    NodeId leader() const override { return NodeId{1}; }
    std::string leader_address() const override { return "solo:1"; }
    Nanos quorum_contact() const override { return loop_.now(); }
    ConsensusStatus status() const override { return {}; }
    void on_leadership(std::function<void(bool)> changed) override { (void)changed; }

    uint64_t proposed = 0;

private:
    Loop& loop_;
    Machine& machine_;
};

// The cluster of the namespace tests with its chunkds 11, 12 and 13 registered, well, and with
// room; its sessions are attached.
struct LeaderFixture {
    LeaderFixture() : consensus(loop, fs) {
        fs.clock = loop.wall_now();  // a step of the time would add proposals
        REQUIRE(fs.command(record::Format{kOldestFormat}.save()).errc == 0);
        for (uint64_t id : fs.nodes) register_node(id);
        ServiceSettings settings;
        settings.file.set(setting::kRecoveryRate, 0);
        leader = std::make_shared<Leader>(loop, consensus, *fs.sm, settings, Prng(1));
        for (uint64_t id : fs.nodes) revive(id);
        for (auto& [id, session] : leader->clients.sessions)
            session.attached = session.known = true;
    }
    void register_node(uint64_t id) {
        wire::ApplyNodeT op;
        op.node = id;
        op.role = static_cast<uint8_t>(Role::chunkd);
        op.uuid_low = id;
        op.new_incarnation = true;
        op.attempt = id;
        REQUIRE(fs.command(op).errc == 0);
    }
    void revive(uint64_t id) {
        LiveNode& node = leader->chunkds.nodes.enroll(NodeId{id});
        node.last_beat = loop.now();
        node.absent_known = true;  // it has acknowledged what it is out of
        node.lease_until = loop.now() + 1000 * kSecond;
        node.total_bytes = node.free_bytes = uint64_t{1} << 40;
    }
    void kill(uint64_t id) { leader->chunkds.nodes.at(NodeId{id}).lease_until = loop.now(); }
    void run() { loop.run_for(kMillisecond); }

    FakeLoop loop;
    Cluster fs;
    SoloConsensus consensus;
    std::shared_ptr<Leader> leader;
};

}  // namespace lumeofs::metad
