// SPDX-License-Identifier: Apache-2.0
// A metad with a failing disk, or with a Raft group that refuses its proposals.
#include "common/base/log.h"
#include "common/base/release.h"
#include "common/env/ballasted_files.h"
#include "common/wire/gateway_session.h"
#include "metad/namespace/records/cluster.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_sqlite_vfs.h"
#include "tests/unit/fake_loop.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

struct DatabaseDisk {
    DatabaseDisk() {
        set_log_hook([](LogLevel, std::string_view) {});
        REQUIRE(disk.make_dirs("/data").is_ok());
        options.path = "/data/meta.db";
        options.vfs = sqlite.name();
        options.files = &disk;
        options.commands_per_commit = 1;
        options.on_failure = [](const Status&) {};
    }
    ~DatabaseDisk() { set_log_hook({}); }

    sim::SimDisk disk;
    sim::SimSqliteVfs sqlite{"regressions", disk, 1};
    StateMachineOptions options;
};

TEST_CASE("a database opens after a power failure during its creation") {
    bool was_created = false;
    for (uint64_t operation = 1; !was_created; operation += 1 + operation / 4) {
        CAPTURE(operation);  // also the seed
        DatabaseDisk host;
        host.disk.fail_power_after(operation);
        {
            const auto first = StateMachine::open(host.options);
            was_created = first.is_ok();
            host.disk.power_cut(operation);
        }
        host.disk.power_on();
        Machine(host.options).boot();
    }
    // A power failure may also keep every write.
    DatabaseDisk host;
    Machine machine(host.options);
    host.disk.kill_process();
    machine.reopen();
    machine.boot();
}

TEST_CASE("a power failure after a checkpoint leaves the state of that checkpoint") {
    for (uint64_t seed = 1; seed <= 30; ++seed) {
        CAPTURE(seed);
        DatabaseDisk host;
        Machine machine(host.options);
        machine.boot();
        machine.as = machine.session();
        for (int round = 0; round < 2; ++round) {
            for (int i = 0; i < 4; ++i) machine.file(kRoot, std::to_string(4 * round + i));
            REQUIRE(machine.sm->checkpoint_now().is_ok());
        }
        // SQLite would not sync a truncation, and few power failures expose that.
        CHECK(*(*host.disk.open(host.options.path + "-wal", {}))->size() > 0);
        const uint64_t digest = machine.digest();
        host.disk.power_cut(seed);
        machine.sm.reset();
        host.disk.power_on();
        machine.open();
        CHECK(machine.digest() == digest);
    }
}

TEST_CASE("a read error at any point of an allocation fails the command") {
    DatabaseDisk host;
    Machine machine(host.options);
    machine.boot();
    machine.as = machine.session();
    wire::AllocateT op;
    op.ino = machine.file(kRoot, "f");
    op.count = 3;
    REQUIRE(machine.allocate(op.ino, 2, 1).errc == 0);  // this chunk needs no placement
    op.truncate_generation = machine.attr(op.ino).truncate_generation;
    auto allocation = machine.mutation(op);
    std::erase_if(allocation.placements, [](const auto& placed) { return placed->index == 2; });
    const Bytes command = machine.encode_command(std::move(allocation));
    REQUIRE(machine.sm->checkpoint_now().is_ok());
    uint64_t reads = 0;
    for (;; ++reads) {
        CAPTURE(reads);
        machine.reopen();  // with an empty page cache
        const LogIndex next{machine.sm->applied().value + 1};
        host.disk.inject({sim::DiskOp::read, "", Errc::io, reads});
        const bool is_applied = machine.sm->apply(next, {View(command)}).is_ok();
        host.disk.clear_faults();
        if (is_applied) break;
    }
    CHECK(reads > 0);
    CHECK(machine.sm->chunk_at(InodeId{op.ino}, 1).has_value());
    machine.check();
}

TEST_CASE("a ballast is released in few syncs if others take the space that it frees") {
    sim::SimDisk disk;
    BallastedFiles files(disk, "/ballast");
    REQUIRE(files.open_ballast().is_ok());
    REQUIRE(files.fill(64 * kMiB).is_ok());
    const auto file = files.open("/log", {.create = true});
    REQUIRE(file.is_ok());
    disk.set_capacity(0);
    const uint64_t before = disk.syncs();
    CHECK((*file)->write_at(0, Bytes(4096)).code() == Errc::nospc);
    CHECK(files.held() == 0);
    CHECK(disk.syncs() - before < 50);
}

// Refuses from within propose(), as the Raft driver does when it is busy or no longer leads.
struct RefusingConsensus final : Consensus {
    RefusingConsensus(Loop& loop_in, Machine& machine_in) : loop(loop_in), machine(machine_in) {}
    void propose(Bytes command, std::function<void(Result<Bytes>)> done) override {
        if (!refuses) {
            return loop.post([this, command = std::move(command), done = std::move(done)] {
                done(wire::encode<wire::MetaReply>(machine.raw(command)));
            });
        }
        deepest = std::max(deepest, ++depth);
        if (depth < 100) done(Status(Errc::busy));  // ends a recursion before the stack does
        --depth;
    }
    void read_barrier(std::function<void(Status)> done) override { done(Status()); }
    bool is_ready_leader() const override { return true; }
    Term term() const override { return Term{1}; }
    NodeId leader() const override { return NodeId{1}; }
    std::string leader_address() const override { return "metad:9100"; }
    Nanos quorum_contact() const override { return loop.now(); }
    ConsensusStatus status() const override { return {}; }
    void on_leadership(std::function<void(bool)> changed) override { lead = std::move(changed); }

    Loop& loop;
    Machine& machine;
    std::function<void(bool)> lead;
    bool refuses = true;
    int depth = 0, deepest = 0;
};

TEST_CASE("the end of a session is retried later if its proposal is refused at once") {
    DatabaseDisk host;
    FakeLoop loop;
    Machine machine(host.options);
    machine.boot();
    REQUIRE(machine.command(record::Format{kOldestFormat}.save()).errc == 0);
    wire::ApplyOpenSessionT gateway;  // the session of a mount would become dormant instead
    gateway.mount = wire::kGatewayClient;
    gateway.client_id_low = 1;
    const SessionId silent{machine.command(gateway).session};
    RefusingConsensus consensus(loop, machine);
    MetadService service(loop, consensus, *machine.sm, ServiceSettings{}, Prng(1));
    service.set_peers([](const std::function<void(RpcPeer&)>&) {});
    consensus.lead(true);
    loop.run_for(kSessionTimeout + 5 * kSecond);
    CHECK(consensus.deepest == 1);
    REQUIRE(machine.sm->session(silent).has_value());
    consensus.refuses = false;
    loop.run_for(kSessionTimeout);
    CHECK_FALSE(machine.sm->session(silent).has_value());
}

TEST_CASE("a refused raise of the format is retried, and nothing is served until then") {
    DatabaseDisk host;
    FakeLoop loop;
    Machine machine(host.options);
    machine.boot();
    RefusingConsensus consensus(loop, machine);
    MetadService service(loop, consensus, *machine.sm, ServiceSettings{}, Prng(1));
    consensus.lead(true);
    loop.run_for(5 * kBeat);
    CHECK_FALSE(service.leading());
    consensus.lead(false);
    consensus.refuses = false;
    loop.run_for(5 * kBeat);
    CHECK(machine.sm->format().number == 0);
    consensus.refuses = true;
    consensus.lead(true);
    consensus.refuses = false;
    loop.run_for(2 * kBeat);
    CHECK(machine.sm->format().number == kOldestFormat);
    CHECK(service.leading());
}

}  // namespace
}  // namespace lumeofs::metad
