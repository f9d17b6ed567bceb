// SPDX-License-Identifier: Apache-2.0
// Calls the checksumming VFS directly, so the results do not depend on the SQLite release.
#include "metad/namespace/sqlite/page_sums.h"

#include <doctest/doctest.h>
#include <sqlite3.h>

#include "common/base/log.h"
#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_sqlite_vfs.h"

namespace lumeofs::metad {
namespace {

class VfsFile {
public:
    VfsFile(const std::string& vfs_name, int kind) {
        sqlite3_vfs* vfs = sqlite3_vfs_find(vfs_name.c_str());
        memory_.resize(static_cast<size_t>(vfs->szOsFile));
        int flags = kind | SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
        REQUIRE(vfs->xOpen(vfs, "/file", file(), flags, &flags) == SQLITE_OK);
    }
    ~VfsFile() { file()->pMethods->xClose(file()); }

    int write(int offset, const Bytes& bytes) {
        return file()->pMethods->xWrite(file(), bytes.data(), int(bytes.size()), offset);
    }
    int read(int offset, size_t size) {
        last_read.assign(size, 0);
        return file()->pMethods->xRead(file(), last_read.data(), int(size), offset);
    }
    sqlite3_int64 size() {
        sqlite3_int64 bytes = 0;
        REQUIRE(file()->pMethods->xFileSize(file(), &bytes) == SQLITE_OK);
        return bytes;
    }

    Bytes last_read;

private:
    sqlite3_file* file() { return reinterpret_cast<sqlite3_file*>(memory_.data()); }
    Bytes memory_;
};

TEST_CASE("a read of part of a page verifies the whole page") {
    sim::SimDisk disk;
    const sim::SimSqliteVfs plain("partial-reads", disk, 1);
    const PageSums sums(plain.name());
    VfsFile file(sums.name(), SQLITE_OPEN_MAIN_DB);
    CHECK(file.read(0, 100) == SQLITE_IOERR_SHORT_READ);  // the header of a new database
    Bytes page(4096);
    for (size_t i = 0; i < page.size(); ++i) page[i] = uint8_t(i % 251);
    for (const int offset : {0, 4096, 8192}) REQUIRE(file.write(offset, page) == SQLITE_OK);
    REQUIRE(file.read(8192 + 7, 3000) == SQLITE_OK);
    CHECK(file.last_read == Bytes(&page[7], &page[3007]));

    REQUIRE(VfsFile(plain.name(), SQLITE_OPEN_MAIN_DB).write(8192 + 2000, {255}) == SQLITE_OK);
    set_log_hook([](LogLevel, std::string_view) {});
    CHECK(file.read(8192, 4088) == SQLITE_IOERR_DATA);
    CHECK(file.read(8192, 4) == SQLITE_IOERR_DATA);
    CHECK(file.read(8000, 400) == SQLITE_IOERR_DATA);
    CHECK(file.read(12288, 400) == SQLITE_IOERR_DATA);  // the file has lost its end
    CHECK(file.read(4096, 4088) == SQLITE_OK);
    set_log_hook({});
}

TEST_CASE("on a full disk the WAL takes all the space that was released for it") {
    sim::SimDisk disk;
    const sim::SimSqliteVfs plain("wal-growth", disk, 1);
    uint64_t released = 0;
    const PageSums sums(plain.name(), [&](uint64_t bytes) {
        released += bytes;
        disk.set_capacity(disk.used_bytes() + bytes);
        return true;
    });
    VfsFile wal(sums.name(), SQLITE_OPEN_WAL);
    REQUIRE(wal.write(0, Bytes(4096, 1)) == SQLITE_OK);
    disk.set_capacity(disk.used_bytes());
    REQUIRE(wal.write(4096, Bytes(4096, 1)) == SQLITE_OK);
    REQUIRE(released > 4096);
    CHECK(wal.size() == 4096 + released);
    REQUIRE(wal.read(0, 8192) == SQLITE_OK);
    CHECK(wal.last_read == Bytes(8192, 1));
}

}  // namespace
}  // namespace lumeofs::metad
