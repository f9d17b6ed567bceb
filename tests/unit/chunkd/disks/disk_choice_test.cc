// SPDX-License-Identifier: Apache-2.0
// The choice of a disk for a new chunk.
#include <doctest/doctest.h>

#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

TEST_CASE("disk choice: any four consecutive chunks lie on four equal disks") {
    StoreFixture f;
    f.options.dirs = {"/one", "/two", "/three", "/four"};
    for (const std::string& dir : f.options.dirs) f.disk.model(dir).capacity = uint64_t{1} << 30;
    REQUIRE(f.open().is_ok());
    std::vector<uint32_t> disks;
    for (uint64_t id = 1; id <= 16; ++id) {
        REQUIRE(f.apply(f.named(ChunkId{id}, RecordKind::create)).is_ok());
        REQUIRE(f.put(ChunkId{id}, 0, pattern(128 << 10, id)).is_ok());
        disks.push_back(f.store->list(ChunkId{id - 1}, 1).front().disk);
        if (id >= 4) CHECK(std::set<uint32_t>(disks.end() - 4, disks.end()).size() == 4);
    }
}

}  // namespace
}  // namespace lumeofs::store
