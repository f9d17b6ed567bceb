// SPDX-License-Identifier: Apache-2.0
// The space of a WAL that has grown behind a pinned snapshot.
#include <filesystem>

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

}  // namespace
}  // namespace lumeofs::metad
