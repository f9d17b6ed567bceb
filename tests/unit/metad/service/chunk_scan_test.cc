// SPDX-License-Identifier: Apache-2.0
// ChunkScan: pages, passes and ranges over a real chunk table.
#include "metad/chunks/state/chunk_scan.h"

#include "tests/unit/metad/namespace/cold_replica.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

struct FourScannedChunks {
    FourScannedChunks() {
        fs.big_file(kRoot, "f", 4 * uint64_t{kChunkSize});
        for (const ChunkRow& row : fs.sm->chunks({}, 10)) ids.push_back(row.id);
        REQUIRE(ids.size() == 4);
    }

    Cluster fs;
    std::vector<ChunkId> ids;
};

TEST_CASE_FIXTURE(FourScannedChunks, "a chunk scan returns each row once per pass") {
    ChunkScan scan;
    for (const uint32_t limit : {1U, 2U, 3U, 4U, 5U}) {
        std::vector<ChunkId> seen;
        for (uint32_t pages_left = 4 / limit + 1; pages_left > 0; --pages_left) {
            const auto page = scan.all(*fs.sm, limit);
            for (const ChunkRow& row : page.rows) seen.push_back(row.id);
            scan.advance_or_restart(page);
            CHECK(page.ends_pass == (pages_left == 1));
            CHECK(scan.is_mid_pass() == (pages_left > 1));
        }
        CHECK(seen == ids);
    }
}

TEST_CASE_FIXTURE(FourScannedChunks, "a chunk scan resumes within a page and stays at the end") {
    ChunkScan scan;
    scan.advance_to(scan.all(*fs.sm, 3).rows.at(0).id);
    const auto rest = scan.all(*fs.sm, 3);
    CHECK(rest.rows.at(0).id == ids[1]);
    CHECK_FALSE(scan.has_passed(ids[1]));
    scan.advance(rest);
    const auto empty = scan.all(*fs.sm, 3);
    CHECK(empty.rows.empty());
    scan.advance(empty);
    CHECK(scan.has_passed(ids[3]));
}

TEST_CASE_FIXTURE(FourScannedChunks, "a chunk scan of a range ends on a full page") {
    ChunkScan scan(ids[0], ids[2]);
    CHECK_FALSE(scan.all(*fs.sm, 1).ends_pass);
    const auto page = scan.all(*fs.sm, 2);
    CHECK(page.rows.at(0).id == ids[1]);
    CHECK(page.ends_pass);
    CHECK_FALSE(scan.is_beyond_end(ids[2]));
    CHECK(scan.is_beyond_end(ids[3]));
}

TEST_CASE("a chunk scan waits for the disk only if its loaded page keeps being evicted") {
    for (const bool is_evicted : {false, true}) {
        CAPTURE(is_evicted);
        Trees source;
        source.big_file(kRoot, "f", 4 * uint64_t{kChunkSize});
        ColdReplica cold(1);
        cold.follow(source.log);
        cold.make_cold();
        ChunkScan scan;
        size_t rows = 0;
        for (int tick = 0; tick < 5 && rows == 0; ++tick) {
            rows = scan.all(*cold.state, 10).rows.size();
            cold.run();
            if (is_evicted) cold.disk.evict("db", cold.random);
        }
        CHECK(rows == 4);
        CHECK((cold.blocking_reads > 0) == is_evicted);
    }
}

}  // namespace
}  // namespace lumeofs::metad
