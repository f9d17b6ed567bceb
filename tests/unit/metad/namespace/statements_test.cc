// SPDX-License-Identifier: Apache-2.0
// The number of SQL statements per change, and the correctness of the means that keep it low: the
// shared savepoint, and the slots and directives in memory.
#include <sqlite3.h>

#include "common/base/release.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/write_fence.h"
#include "tests/unit/metad/namespace/cold_replica.h"
#include "tests/unit/metad/namespace/random_trees.h"

namespace lumeofs::metad {
namespace {

// Records the statements of the next connection that is opened.
class SqlTrace {
public:
    SqlTrace() { sqlite3_auto_extension(extension()); }
    void clear() { statements().clear(); }
    int64_t count(std::string_view prefix = "") const {
        return std::ranges::count_if(
            statements(), [&](const std::string& sql) { return sql.starts_with(prefix); });
    }

private:
    using Extension = void (*)();
    static Extension extension() { return reinterpret_cast<Extension>(attach); }
    static std::vector<std::string>& statements() {
        static std::vector<std::string> all;
        return all;
    }
    static int attach(sqlite3* db, char**, const sqlite3_api_routines*) {
        sqlite3_cancel_auto_extension(extension());
        const auto note = [](unsigned, void*, void*, void* sql) {
            statements().emplace_back(static_cast<const char*>(sql));
            return 0;
        };
        return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, note, nullptr);
    }
};

struct TracedReplica : RandomTrees {
    TracedReplica() : RandomTrees(1) {}  // with a trash

    void check_same_state() {
        CHECK(replica.state->history() == sm->history());
        CHECK(*replica.state->digest() == digest());
        CHECK(replica.state->check_invariants().empty());
    }
    void create_and_follow(const std::string& name) {
        file(kRoot, name);
        REQUIRE(replica.offer(log) == 1);
    }
    // Returns the number of creates that were replayed.
    int64_t miss_a_page() {
        const LogIndex before = replica.state->applied();
        const uint64_t history = replica.state->history();
        set(kRoot, "user.cold", "1");
        replica.disk.evict("db", replica.random);
        sql.clear();
        REQUIRE(replica.offer(log) == 0);
        CHECK(replica.state->applied() == before);
        CHECK(replica.state->history() == history);
        return sql.count("INSERT INTO inode ");
    }

    SqlTrace sql;
    ColdReplica replica{1, StateMachineOptions().commands_per_commit};
};

TEST_CASE_FIXTURE(TracedReplica, "statements: a create takes 4, a rename 8 and an unlink 10") {
    constexpr int kFiles = 300;  // more than a transaction or a cache of rows holds
    REQUIRE(command(record::Format{kNewestFormat}.save()).errc == 0);
    replica.follow(log);
    const auto per_file = [&](const std::function<wire::MetaReplyT(const std::string&)>& change) {
        sql.clear();
        for (int i = 0; i < kFiles; ++i) {
            const InodeId ino{made(change(std::to_string(i)))};
            REQUIRE(replica.offer(log) == 1);
            // The leader reads these for its reply.
            replica.state->xattrs(ino);
            if (attr(ino.value).ctime_ns == attr(ino.value).btime_ns)
                replica.state->layout(ino, 0, 1, SessionId{as}, true);
        }
        return (sql.count() + kFiles / 2) / kFiles;
    };
    CHECK(per_file([&](const auto& name) { return make(kRoot, name, S_IFREG | 0644); }) == 4);
    CHECK(per_file([&](const auto& name) { return rename(kRoot, name, kRoot, name + "r"); }) == 8);
    CHECK(per_file([&](const auto& name) { return unlink(kRoot, name + "r"); }) == 10);
    check_same_state();
}

TEST_CASE_FIXTURE(TracedReplica, "savepoint: a void attempt replays the batches that share it") {
    replica.follow(log);
    REQUIRE(replica.state->checkpoint_now().is_ok());
    create_and_follow("a");
    create_and_follow("b");
    SUBCASE("all of them") { CHECK(miss_a_page() == 2); }
    SUBCASE("none after a pause") {
        replica.run();
        CHECK(miss_a_page() == 0);
    }
    SUBCASE("none before a blocking apply") {
        file(kRoot, "c");
        REQUIRE(replica.state->apply(LogIndex{log.size()}, {View(log.back())}).is_ok());
        create_and_follow("d");
        CHECK(miss_a_page() == 1);
    }
    SUBCASE("none before a large batch") {
        raw(Bytes(size_t{200} << 10));
        REQUIRE(replica.offer(log) == 1);
        CHECK(miss_a_page() == 0);
    }
    SUBCASE("with a comparison, which writes the slots and sums") {
        replica.run();
        ++slot;
        create_and_follow("c");
        REQUIRE(replica.state->compare({}).is_ok());
        CHECK(miss_a_page() == 1);
    }
    SUBCASE("with a new format, which creates tables") {
        REQUIRE(command(record::Format{kNewestFormat}.save()).errc == 0);
        REQUIRE(replica.offer(log) == 1);
        create_and_follow("c");
        CHECK(miss_a_page() == 3);
    }
    replica.follow(log);
    check_same_state();
}

TEST_CASE_FIXTURE(TracedReplica, "savepoint: replays of random commands keep the state") {
    REQUIRE(command(record::Format{kNewestFormat}.save()).errc == 0);
    std::vector<uint64_t> cold;  // more pages than SQLite keeps
    for (int i = 0; i < 150; ++i) {
        cold.push_back(file(kRoot, std::to_string(i)));
        write_inline(cold.back(), 0, std::string(3'000, 'x'));
        replica.follow(log);
        REQUIRE(replica.state->checkpoint_now().is_ok());
    }
    replica.resumes = 0;
    for (size_t step = 1; step <= 600; ++step) {
        slot = static_cast<uint32_t>(prng_.below(4));
        change();
        if (prng_.chance(1, 8)) cleanup();
        if (step % 15 == 0) {
            replica.disk.evict("db", replica.random);
            write_inline(cold[step / 15], 0, "y");
        }
        replica.follow(log);
        REQUIRE(replica.state->history() == sm->history());
    }
    CHECK(replica.resumes > 20);
    check_same_state();
}

TEST_CASE("slots: the end of a session does the same work whether they were written or not") {
    constexpr uint32_t kGrowers = 250;
    const auto digest_after_end = [](bool is_written) {
        StateMachineOptions options;
        options.commands_per_commit = UINT64_MAX;
        Machine machine(options);
        machine.boot();
        machine.as = machine.session();
        for (uint32_t i = 0; i < kGrowers; ++i) {
            machine.slot = i % kSlotsPerSession;
            REQUIRE(machine.allocate(machine.file(kRoot, std::to_string(i)), 0, 1).errc == 0);
        }
        if (is_written) machine.digest();
        REQUIRE(machine.end(machine.as).errc == 0);
        REQUIRE_FALSE(machine.sm->growers({}, 1).empty());  // it has used up its rows
        machine.check();
        return machine.digest();
    };
    CHECK(digest_after_end(false) == digest_after_end(true));
}

TEST_CASE_FIXTURE(Cluster, "directives: a change of the format or the write fence acts at once") {
    file(kRoot, "a");
    REQUIRE(command(record::Format{kNewestFormat}.save()).errc == 0);
    CHECK(sm->format().number == kNewestFormat);
    REQUIRE(command(record::WriteFence::save()).errc == 0);
    CHECK_ERRC(unlink(kRoot, "a"), rofs);
    REQUIRE(command(record::WriteFence::save().as_erasure()).errc == 0);
    CHECK_ERRC(unlink(kRoot, "a"), ok);
}

}  // namespace
}  // namespace lumeofs::metad
