// SPDX-License-Identifier: Apache-2.0
// A state machine whose pages are not in memory neither waits for the disk nor changes its results.
#include "metad/namespace/sqlite/db.h"
#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_loop.h"
#include "tests/support/world/sim_sqlite_vfs.h"
#include "tests/unit/metad/namespace/random_trees.h"
#include "tests/unit/tier.h"

namespace lumeofs::metad {
namespace {

// Follows the log of another machine, without any cache of SQLite's.
struct ColdReplica {
    explicit ColdReplica(uint64_t seed) : world(seed), random(seed) {
        REQUIRE(disk.make_dirs("/data").is_ok());
        StateMachineOptions options;
        options.path = "/data/db";
        options.vfs = vfs.name();
        options.files = &disk;
        options.loop = &loop;
        options.page_cache_bytes = 0;
        options.commands_per_commit = 1 + seed % 4 * 5;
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

struct ColdModel : RandomTrees {
    using RandomTrees::RandomTrees;

    void step(ColdReplica& cold) {
        for (uint64_t left = prng_.between(1, 3); left > 0; --left) change();
        if (prng_.chance(1, 4)) cleanup();
        if (prng_.chance(1, 10)) REQUIRE(cold.state->checkpoint_now().is_ok());
        cold.disk.evict("db", cold.random, prng_.between(1, 12));
        cold.follow(log);
        REQUIRE(cold.state->history() == sm->history());
        cold.disk.evict("db", cold.random, prng_.between(1, 12));
        const uint64_t dir = any_inode(true);
        const uint64_t view =
            taken_.empty() || prng_.chance(1, 2) ? wire::kLiveView : taken_.begin()->first;
        REQUIRE(wire::encode<wire::MetaReply>(cold.list(dir, view)) ==
                wire::encode<wire::MetaReply>(sm->query(ColdReplica::listing(dir, view))));
    }
};

// Each file of `old` has its inode on a page of its own.
struct ScatteredFiles : Trees {
    static constexpr int kFiles = 30;
    ScatteredFiles() {
        for (int i = 0; i < kFiles * 60; ++i) file(i % 60 == 0 ? old : kRoot, std::to_string(i));
        cold.follow(log);
        cold.make_cold();
    }
    void remove_old() {
        for (int i = 0; i < kFiles; ++i) REQUIRE(unlink(old, std::to_string(i * 60)).errc == 0);
    }
    const uint64_t old = dir(kRoot, "old");
    ColdReplica cold{1};
};

TEST_CASE("cold pages: random commands and listings give the results of a warm database") {
    const char* more = std::getenv("LUMEO_MODEL_SEEDS");
    for (uint64_t seed = 0; seed < (more ? std::stoull(more) : short_or_long(2, 4)); ++seed) {
        CAPTURE(seed);
        ColdModel model(seed);
        ColdReplica cold(seed);
        for (int step = 0; step < 150; ++step) model.step(cold);
        CHECK(*cold.state->digest() == model.digest());
        CHECK(cold.state->check_invariants().empty());
        CHECK(cold.resumes > 20);
        CHECK(cold.retries > 20);
    }
}

TEST_CASE_FIXTURE(ScatteredFiles, "cold pages: workers load a listing, several pages at a time") {
    CHECK(cold.list(old).entries.size() == kFiles);
    CHECK(cold.blocking_reads == 0);
    CHECK(cold.loads >= kFiles);
    CHECK(cold.retries < kFiles / 2);
}

TEST_CASE_FIXTURE(ScatteredFiles, "cold pages: apply and a checkpoint wait for one rehearsal") {
    const LogIndex before = cold.state->applied();
    remove_old();
    REQUIRE(cold.offer(log) == 0);
    CHECK(cold.state->applied() == before);
    LogIndex checkpointed;
    cold.state->checkpoint([&](const Result<LogIndex>& index) { checkpointed = *index; });
    CHECK(checkpointed.value == 0);
    cold.run();
    CHECK(checkpointed == before);
    CHECK(cold.resumes == 1);
    CHECK(cold.loads >= kFiles);
    cold.blocking_reads = 0;
    CHECK(cold.offer(log) == kFiles);
    CHECK(cold.blocking_reads == 0);
    CHECK(*cold.state->digest() == digest());
}

TEST_CASE_FIXTURE(ScatteredFiles, "cold pages: a miss within a page split or merge is undone") {
    for (int i = 1; i < 1'200; ++i) {
        unlink(kRoot, std::to_string(i));
        if (i % 3 == 0) file(old, std::string(200, 'x') + std::to_string(i * 7 % 1'201));
        if (i % 8 != 0) continue;
        cold.disk.evict("db", cold.random, 20);
        cold.follow(log);
    }
    cold.follow(log);
    CHECK(cold.resumes > 50);
    CHECK(*cold.state->digest() == digest());
    REQUIRE(cold.state->checkpoint_now().is_ok());
    cold.state.reset();
    CHECK((*Db::open({"/data/db", cold.vfs.name()}))->check_pages().is_ok());
}

TEST_CASE_FIXTURE(ScatteredFiles, "cold pages: a page that cannot be loaded fails the database") {
    cold.disk.inject({sim::DiskOp::read, "db"});
    CHECK(cold.list(old).errc == static_cast<uint16_t>(Errc::unavailable));
    CHECK(cold.failure.code() == Errc::io);
}

}  // namespace
}  // namespace lumeofs::metad
