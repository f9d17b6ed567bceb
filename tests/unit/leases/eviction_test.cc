// SPDX-License-Identifier: Apache-2.0
// The tables and the budget behind the caches.
#include "client/inode/page_versions.h"
#include "common/base/thin_out.h"
#include "metad/sessions/state/lease_table.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("eviction: a dense table behaves like a map while it grows and shrinks") {
    constexpr uint64_t kSeed = 1;
    CAPTURE(kSeed);
    Prng random(kSeed);
    DenseTable<PageVersions::Entry> table;
    std::map<InodeId, uint64_t> model;
    for (uint64_t step = 1; step < 30'000; ++step) {
        const InodeId ino{random.below(500)};
        REQUIRE(table.contains(ino) == model.contains(ino));
        if (random.chance(step / 3'000 % 2 == 0 ? 49 : 1, 50)) {
            table.put({ino, {step, 1}});
            model[ino] = step;
        } else if (const auto row = table.take(ino)) {
            REQUIRE(row->version.rewrites == model.extract(ino).mapped());
        }
        REQUIRE(table.size() == model.size());
    }
}

TEST_CASE("eviction: the budget shrinks the largest cache that can evict, in a later task") {
    Cluster cluster;
    TestClient host(cluster);
    MetadataBudget budget(host.loop, 16'000);
    MetadataBudget::Account pinned(budget, [](uint64_t) {});
    PageVersions large(budget, 100), small(budget, 0);
    pinned.set(8'000);
    for (uint64_t ino = 1; ino <= 500; ++ino) large.set(InodeId{ino}, {1, 1});
    for (uint64_t ino = 1; ino <= 50; ++ino) small.set(InodeId{ino}, {1, 1});
    CHECK(budget.bytes() > budget.limit());
    cluster.run_for(kMillisecond);
    CHECK(budget.bytes() <= 15'000);
    CHECK(budget.bytes() > 13'900);
    CHECK(small.all().size() == 50);
    pinned.set(20'000);
    cluster.run_for(kMillisecond);
    CHECK(large.all().size() == 100);
}

TEST_CASE("eviction: the leader closes a session's cached files in steps, and delays no claim") {
    using metad::LeaseTable;
    constexpr uint64_t kFiles = LeaseTable::kOrdinaryOpensMin + LeaseTable::kOpensPerSweep + 10;
    const SessionId reader{1}, writer{2};
    int recalls = 0, claimed = 0;
    LeaseTable table(Term{1}, {[&](const auto&) { ++recalls; }, {}, {}});
    for (uint64_t ino = 1; ino <= kFiles; ++ino) {
        table.add_opener(reader, InodeId{ino}, false);
        table.grant(reader, InodeId{ino}, metad::Lease::read);
        table.make_passive(reader, InodeId{ino});
    }
    CHECK(table.inodes_of(reader) == kFiles);
    table.claim(writer, InodeId{kFiles}, metad::Claim::data, 0, [&] { ++claimed; });
    CHECK(claimed == 0);
    table.drop_session(reader, 0);
    table.claim(writer, InodeId{kFiles - 1}, metad::Claim::data, 0, [&] { ++claimed; });
    CHECK(claimed == 2);
    CHECK(recalls == 1);
    table.add_opener(reader, InodeId{kFiles - 2}, false);  // it has come back
    table.sweep_abandoned();
    CHECK(table.count() == 8);
    table.sweep_abandoned();
    CHECK(table.inodes() == 1);
    CHECK(table.held(reader, InodeId{kFiles - 2}) == metad::Lease::read);
}

TEST_CASE("eviction: a thinned map still serves a repeated scan beyond its limit") {
    std::map<int, int> cache;
    int hits = 0;
    for (int i = 0; i < 5 * 1'100; ++i) {
        thin_out_if_full(cache, 1'000);
        if (!cache.try_emplace(i % 1'100).second) ++hits;
        REQUIRE(cache.size() <= 1'000);
    }
    CHECK(hits > 4 * 600);
}

}  // namespace
}  // namespace lumeofs::client_test
