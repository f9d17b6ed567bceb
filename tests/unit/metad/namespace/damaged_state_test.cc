// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/damaged_state.h"

#include <doctest/doctest.h>

#include "tests/support/world/sim_disk.h"

namespace lumeofs::metad {
namespace {

void write(FileSystem& fs, const std::string& path, size_t size) {
    REQUIRE(replace_file(fs, path, Bytes(size, uint8_t{7})).is_ok());
}

size_t size_of(FileSystem& fs, const std::string& path) {
    const Result<Bytes> bytes = read_file(fs, path, 10'000);
    return bytes ? bytes->size() : 0;
}

}  // namespace

TEST_CASE("the last damaged database is kept, and can be put back") {
    sim::SimDisk disk;
    REQUIRE(disk.make_dirs("/s").is_ok());
    write(disk, "/s/m.db", 100);
    write(disk, "/s/m.db-wal", 50);
    disk.set_capacity(0);
    REQUIRE(set_state_aside(disk, "/s/m.db").is_ok());
    CHECK(disk.list("/s")->size() == 2);
    CHECK(size_of(disk, "/s/m.db.damaged") == 100);
    CHECK(size_of(disk, "/s/m.db.damaged-wal") == 50);

    disk.set_capacity(1 << 20);
    write(disk, "/s/m.db", 10);  // an empty one, for nothing
    REQUIRE(put_damaged_state_back(disk, "/s/m.db").is_ok());
    CHECK(disk.list("/s")->size() == 2);
    CHECK(size_of(disk, "/s/m.db") == 100);
    CHECK(size_of(disk, "/s/m.db-wal") == 50);
    REQUIRE(put_damaged_state_back(disk, "/s/m.db").is_ok());  // there is none
    CHECK(size_of(disk, "/s/m.db") == 100);

    REQUIRE(set_state_aside(disk, "/s/m.db").is_ok());
    write(disk, "/s/m.db", 200);  // the next one, which has no WAL
    REQUIRE(set_state_aside(disk, "/s/m.db").is_ok());
    CHECK(disk.list("/s")->size() == 1);
    CHECK(size_of(disk, "/s/m.db.damaged") == 200);
    REQUIRE(remove_damaged_state(disk, "/s/m.db").is_ok());
    CHECK(disk.list("/s")->empty());
}

}  // namespace lumeofs::metad
