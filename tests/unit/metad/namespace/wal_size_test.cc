// SPDX-License-Identifier: Apache-2.0
// The space of a WAL that has grown behind a pinned snapshot.
#include <filesystem>
#include <fstream>

#include "metad/namespace/sqlite/db.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

uint64_t wal_size_after_checkpoint(uint64_t kept_bytes) {
    const Folder folder;
    DbOptions options;
    options.path = folder.path + "/meta.db";
    options.wal_kept_bytes = kept_bytes;
    const std::unique_ptr<Db> db = std::move(*Db::open(options));
    db->exec("CREATE TABLE t AS SELECT zeroblob(1000000) AS bytes");
    REQUIRE(db->checkpoint());
    db->exec("INSERT INTO t VALUES (1)");
    REQUIRE(!db->failed());
    return std::filesystem::file_size(options.path + "-wal");
}

TEST_CASE("a long WAL returns its space after a checkpoint") {
    CHECK(wal_size_after_checkpoint(100'000) == 100'000);
    CHECK(wal_size_after_checkpoint(2'000'000) > 1'000'000);
}

TEST_CASE("freed pages are not rewritten, and all keep a checksum") {
    const Folder folder;
    DbOptions options;
    options.path = folder.path + "/meta.db";
    options.wal_kept_bytes = 0;
    const std::unique_ptr<Db> db = std::move(*Db::open(options));
    db->exec(
        "BEGIN; CREATE TABLE t AS SELECT zeroblob(1000000) AS bytes;"
        "INSERT INTO t VALUES (zeroblob(1000000)); DELETE FROM t WHERE rowid = 2; COMMIT");
    REQUIRE(db->checkpoint());
    db->exec("DELETE FROM t WHERE rowid = 1");
    REQUIRE(!db->failed());
    CHECK(std::filesystem::file_size(options.path + "-wal") < 100'000);
    // Half of the pages were freed before their first write.
    std::ifstream file(options.path);
    size_t summed = 0;
    for (std::string page(4096, 0); file.read(page.data(), 4096);)
        summed += page.ends_with(std::string(8, 0)) ? 0 : 1;
    CHECK(summed > 2'000'000 / 4096);
    CHECK(summed * 4096 == std::filesystem::file_size(options.path));
}

}  // namespace
}  // namespace lumeofs::metad
