// SPDX-License-Identifier: Apache-2.0
// Index files that are larger than the buffer through which they are read.
#include "chunkd/store/files/index_log.h"

#include <doctest/doctest.h>

#include "chunkd/store/files/file_window.h"
#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

TEST_CASE("a group larger than the read buffer is visited whole, and salvaged after damage") {
    const Bytes body = pattern(100'003, 1);
    const uint64_t count = 5 * FileWindow::kBytes / 2 / body.size();
    sim::SimDisk disk;
    REQUIRE(disk.make_dirs("/index").is_ok());
    IndexLog written(disk, "/index", 1, 2);
    for (const uint64_t records : {count, uint64_t{1}}) {
        REQUIRE(written.begin(records == count, (records + 1) * body.size()).is_ok());
        for (uint64_t key = 0; key < records; ++key) written.append(IndexKind::page, key, body);
        REQUIRE(written.commit({{}, records}).is_ok());
    }
    for (const bool is_flipped : {false, true}) {
        if (is_flipped) REQUIRE(disk.flip_bit("/index/00000001", FileWindow::kBytes, 0));
        uint64_t intact = 0;
        const auto visit = [&](const IndexLog::Record& record) {
            intact += std::ranges::equal(record.body, body) ? 1 : 0;
            return Status();
        };
        IndexCommit commit;
        bool damaged = false;
        REQUIRE(IndexLog(disk, "/index", 1, 2).open(visit, &commit, &damaged).is_ok());
        CHECK(damaged == is_flipped);
        CHECK(intact == (is_flipped ? count : count + 1));
        CHECK(commit.synced_upto == 1);
    }
}

}  // namespace
}  // namespace lumeofs::store
