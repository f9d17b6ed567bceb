// SPDX-License-Identifier: Apache-2.0
// A state machine whose pages are not in memory neither waits for the disk nor changes its results.
#include "metad/namespace/sqlite/db.h"
#include "tests/unit/metad/namespace/cold_replica.h"
#include "tests/unit/metad/namespace/random_trees.h"
#include "tests/unit/tier.h"

namespace lumeofs::metad {
namespace {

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
