// SPDX-License-Identifier: Apache-2.0
// A state machine that applies commands in attempts, on a simulated disk that can evict its pages.
#pragma once

#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_loop.h"
#include "tests/support/world/sim_sqlite_vfs.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {

// Follows the log of another machine, without any cache of SQLite's.
struct ColdReplica {
    explicit ColdReplica(uint64_t seed) : ColdReplica(seed, 1 + seed % 4 * 5) {}
    ColdReplica(uint64_t seed, uint64_t commands_per_commit) : world(seed), random(seed) {
        REQUIRE(disk.make_dirs("/data").is_ok());
        StateMachineOptions options;
        options.path = "/data/db";
        options.vfs = vfs.name();
        options.files = &disk;
        options.loop = &loop;
        options.page_cache_bytes = 0;
        options.commands_per_commit = commands_per_commit;
        options.on_failure = [this](const Status& why) { failure = why; };
        auto opened = StateMachine::open(options);
        REQUIRE(opened.is_ok());
        state = std::move(*opened);
        disk.set_delay_hook([this](sim::DiskOp op) {
            if (op == sim::DiskOp::cold_read) ++(disk.working_model() ? loads : blocking_reads);
        });
    }

    void run() { world.run_until(world.now() + kSecond); }
    // The number of commands that it has applied without waiting.
    size_t offer(const std::vector<Bytes>& log) {
        const std::vector<View> rest(log.begin() + static_cast<long>(state->applied().value),
                                     log.end());
        const auto replies =
            state->try_apply(LogIndex{state->applied().value + 1}, rest, [this] { ++resumes; });
        REQUIRE_MESSAGE(replies.is_ok(), replies.status().to_string());
        return replies->size();
    }
    void follow(const std::vector<Bytes>& log) {
        while (state->applied().value < log.size()) {
            if (offer(log) == 0) run();
        }
    }
    void make_cold() {
        REQUIRE(state->checkpoint_now().is_ok());
        disk.evict("db", random);
        loads = blocking_reads = 0;
    }
    wire::MetaReplyT list(uint64_t dir, uint64_t view = wire::kLiveView) {
        wire::MetaReplyT reply;
        while (!state->try_read([&] { reply = state->query(listing(dir, view)); }, {})) {
            ++retries;
            run();
        }
        return reply;
    }
    static wire::QueryT listing(uint64_t dir, uint64_t view) {
        wire::ReadDirT op;
        op.ino = dir;
        op.plus = true;
        op.max_bytes = kMaxReaddirBytes;
        wire::QueryT query;
        query.view = view;
        query.op.Set(op);
        return query;
    }

    sim::World world;
    sim::ClockSkew skew;
    sim::SimLoop loop{world, 1, skew};
    Prng random;
    sim::SimDisk disk;
    sim::SimSqliteVfs vfs{"cold", disk, 1};
    Status failure;
    int loads = 0, blocking_reads = 0, resumes = 0, retries = 0;
    std::unique_ptr<StateMachine> state;
};

}  // namespace lumeofs::metad
