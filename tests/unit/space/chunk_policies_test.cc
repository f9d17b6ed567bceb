// SPDX-License-Identifier: Apache-2.0
// The policy of a shared chunk, and the index that leads to its files (I34).
#include "metad/chunks/repair/chunk_policies.h"
#include "common/base/inode_flags.h"

#include "metad/namespace/records/cluster.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

struct SharedChunk : CheckedTrees {
    explicit SharedChunk(uint64_t format) {
        REQUIRE(command(record::Format{format}.save()).errc == 0);
        wire::ApplyNodeT chunkd;
        for (chunkd.node = 11; chunkd.node < 15; ++chunkd.node) command(chunkd);
        CHECK_ERRC(set(kRoot, kPolicyName, "replica:2"), ok);
    }
    uint64_t copy(const std::string& name) {
        wire::CloneT op;
        op.from = original;
        op.to = file(kRoot, name);
        op.length = UINT64_MAX;
        CHECK_ERRC(mutate(op), ok);
        return op.to;
    }
    ChunkRow row() { return sm->chunks({}, 1).at(0); }
    std::string policy() {
        ChunkPolicies policies(*sm);
        for (pages = 1; !policies.refresh(row());) REQUIRE(++pages < 10);
        const auto found = policies.of(row());
        return found ? found->policy.text() : "none";
    }

    const uint64_t original = big_file(kRoot, "original", 100'000);
    int pages = 0;
};

TEST_CASE("policies: a chunk follows the strongest of the files that map it") {
    SharedChunk fs(3);
    const uint64_t a = fs.copy("a"), b = fs.copy("b");
    fs.set(b, kPolicyName, "replica:4");
    CHECK(fs.policy() == "replica:4");
    fs.set(a, kPolicyName, "ec:2+1");
    fs.set(b, kPolicyName, "ec:4+2");
    CHECK(fs.policy() == "replica:3");
    SUBCASE("the original is removed") { fs.unlink(kRoot, "original"); }
    SUBCASE("the original is emptied") { fs.truncate(fs.original, 0); }
    CHECK(fs.policy() == "ec:4+2");
    fs.unlink(kRoot, "b");
    CHECK(fs.policy() == "ec:2+1");
    CHECK(fs.sm->user_of(fs.row()).ino.value == a);
}

TEST_CASE("policies: a snapshot keeps the policy of a former owner in force") {
    SharedChunk fs(3);
    fs.copy("a");
    fs.set(fs.original, kPolicyName, "replica:4");
    fs.take(kRoot, "s");
    fs.truncate(fs.original, 0);
    CHECK(fs.policy() == "replica:4");
    fs.drop(kRoot, "s");
    fs.clean_all();
    CHECK(fs.policy() == "replica:2");
}

TEST_CASE("policies: copies of format 2 are indexed in steps, and read in pages") {
    SharedChunk fs(2);
    uint64_t last = 0;
    for (int i = 0; i < 550; ++i) last = fs.copy(std::to_string(i));
    fs.set(last, kPolicyName, "replica:4");
    CHECK(!fs.sm->records_holders());
    REQUIRE(fs.command(record::Format{3}.save()).errc == 0);
    CHECK(fs.policy() == "replica:2");
    fs.copy("meanwhile");
    for (const char* name : {"original", "254", "400"}) fs.unlink(kRoot, name);
    fs.check();
    CHECK(fs.cleanup().more);
    fs.clean_all();
    CHECK(fs.policy() == "replica:4");
    CHECK(fs.pages == 3);
}

TEST_CASE("policies: a shared chunk gets the faster class and the later cold stage") {
    const auto both = [](const char* a, const char* b) {
        const Policy one = *parse_policy(a), other = *parse_policy(b);
        CHECK(stronger_policy(one, other) == stronger_policy(other, one));
        return stronger_policy(one, other).text();
    };
    CHECK(both("replica:3@hdd", "replica:2@ssd") == "replica:3@ssd");
    CHECK(both("replica:3@hdd", "replica:3@ssd,cold=1d,replica:2@hdd") ==
          "replica:3@ssd,cold=1d,replica:3@hdd");
    CHECK(both("replica:2@ssd,cold=1d,ec:4+2@hdd", "replica:2@ssd,cold=7d,replica:2@hdd") ==
          "replica:2@ssd,cold=7d,replica:3@hdd");
}

struct Queue : SharedChunk {
    using SharedChunk::SharedChunk;
    void walk() {
        wire::ApplyDueT op;
        op.walk = true;
        const uint64_t before = sm->rows_read();
        command(op);
        CHECK(sm->rows_read() - before < 4'000);
    }
    std::vector<DueRow> entries() {
        while (sm->can_walk()) walk();
        return sm->due_chunks({}, INT64_MAX, 10'000);
    }
    size_t remove(const std::vector<DueRow>& some) {
        wire::ApplyDueT op;
        for (const DueRow& one : some)
            op.verdicts.emplace_back(one.chunk.value, one.stamp, 0, 0u, 0u);
        command(op);
        return some.size();
    }
    size_t drain() { return remove(entries()); }
};

TEST_CASE("due queue: only the chunks that a change affects are queued (I38)") {
    Queue fs(3);
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(kRoot, "b");
    const uint64_t large = fs.big_file(fs.dir(a, "deep"), "large", 300 * kChunkSize);
    fs.big_file(b, "small", 100'000);
    fs.drain();
    fs.set(a, kPolicyName, "replica:4");
    CHECK(fs.drain() == 300);
    fs.rename(b, "small", kRoot, "small");
    CHECK(fs.drain() == 0);
    fs.rename(kRoot, "small", a, "small");
    CHECK(fs.drain() == 1);
    fs.take(kRoot, "s");
    fs.truncate(large, 100 * kChunkSize);
    fs.clean_all();
    CHECK(fs.drain() == 200);
    fs.set(a, kPolicyName, "replica:3");
    const std::vector<DueRow> read_earlier = fs.entries();
    CHECK(read_earlier.size() == 301);
    fs.set(large, kPolicyName, "replica:2");
    fs.entries();
    fs.remove(read_earlier);
    CHECK(fs.drain() == 300);
}

TEST_CASE("due queue: a file that is renamed during a walk does not escape it") {
    Queue fs(3);
    const uint64_t dir = fs.dir(kRoot, "d"), visited = fs.dir(dir, "visited");
    for (int i = 0; i < 400; ++i) fs.file(dir, std::to_string(i));
    fs.big_file(dir, "last", 100'000);
    fs.drain();
    fs.set(dir, kPolicyName, "replica:4");
    fs.walk();
    REQUIRE(fs.sm->due_counts().empty());
    SUBCASE("into another directory") { fs.rename(dir, "last", visited, "last"); }
    SUBCASE("over an earlier name") { fs.rename(dir, "last", dir, "0"); }
    CHECK(fs.drain() == 1);
}

TEST_CASE("due queue: a file that was in the trash during a walk is queued when it is restored") {
    Queue fs(3);
    fs.set(kRoot, kTrashName, "1d");
    SUBCASE("closed") {}
    SUBCASE("still open") { fs.opened = {fs.original}; }
    fs.unlink(kRoot, "original");
    fs.set(kRoot, kPolicyName, "replica:4");
    fs.drain();
    CHECK_ERRC(fs.restore(fs.trash().at(0)), ok);
    CHECK(fs.drain() == 1);
}

TEST_CASE("crowding index: only a change of zones or hosts starts a walk (I40)") {
    Queue fs(2);
    const auto start = [&](uint64_t node, const char* zone) {
        wire::ApplyNodeT op;
        op.node = node;
        op.zone = zone;
        op.new_incarnation = true;
        REQUIRE(fs.command(op).errc == 0);
    };
    const auto after_walk = [&] {
        CHECK(fs.sm->crowding().walked_to.has_value());
        fs.drain();
        return fs.sm->crowding().spreadable;
    };
    fs.set(kRoot, kPolicyName, "replica:3");  // as many as the fixture places
    const uint64_t large = fs.big_file(kRoot, "large", 600 * kChunkSize);
    for (const uint64_t node : {11u, 12u}) start(node, "a");
    REQUIRE(fs.command(record::Format{3}.save()).errc == 0);
    CHECK(after_walk() == 601);
    start(12, "a");
    fs.big_file(kRoot, "crowded", 100'000);
    fs.nodes = {12, 13, 14};
    fs.big_file(kRoot, "spread", 100'000);
    fs.truncate(large, 500 * kChunkSize);
    fs.clean_all();
    CHECK(!fs.sm->crowding().walked_to.has_value());
    CHECK(fs.sm->spreadable_chunks({}, 1'000).size() == 502);
    start(14, "a");  // no third zone is left
    CHECK(after_walk() == 0);
    start(15, "c");
    CHECK(after_walk() == 503);
    start(14, "d");
    start(12, "e");
    CHECK(after_walk() == 0);
}

TEST_CASE("due queue: the chunks of format 2 are counted and queued in steps") {
    Queue fs(2);
    const uint64_t large = fs.big_file(kRoot, "large", 600 * kChunkSize);
    fs.set(kRoot, kPolicyName, "replica:3");
    REQUIRE(fs.command(record::Format{3}.save()).errc == 0);
    CHECK(!fs.sm->fewest_copies_wanted());
    fs.truncate(large, 200 * kChunkSize);
    fs.clean_all();
    CHECK(fs.drain() == 200);
    CHECK(fs.sm->fewest_copies_wanted() == 2);
    fs.truncate(large, 0);
    fs.clean_all();
    CHECK(fs.sm->fewest_copies_wanted() == 3);
}

}  // namespace
}  // namespace lumeofs::metad
