// SPDX-License-Identifier: Apache-2.0
// The policy of a shared chunk, and the index that leads to its files (I34).
#include "metad/service/repair/chunk_policies.h"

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

}  // namespace
}  // namespace lumeofs::metad
