// SPDX-License-Identifier: Apache-2.0
// An SQLite VFS that lets no damaged page pass: a layer on top of another VFS.
//
// Main file: the last 8 bytes of each page (SQLite leaves them alone: see kReservedBytes) hold a
// checksum of the page and its number, set when the page is written and looked at by every read.
// WAL: its frames carry a chain of checksums at which SQLite looks after a crash only; here every
// read of a page looks at them. That rests on cache_spill=OFF: SQLite then never writes over a
// frame, which would leave the sums behind it wrong until the commit.
// A page that does not match is SQLITE_IOERR_DATA, and a line of the log that names it.
//
// A write that finds the disk full asks for room, and is made again if it gets some: nothing was
// promised yet.
//
// The connections that are opened on one object share a database, each on a thread of its own
// (wal_index.h); nobody else can open it meanwhile.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"

struct sqlite3;
struct sqlite3_vfs;

namespace lumeofs::metad {

class PageLoader;

class PageSums {
public:
    static constexpr int kPageBytes = 4096;
    static constexpr int kReservedBytes = 8;  // of each page, by SQLITE_FCNTL_RESERVE_BYTES

    // `below`: the name of the VFS that has the files; "" = the system's. Registered under name()
    // for as long as the object lives; the connections must end before it.
    // `make_room`: frees so many bytes, on whatever thread writes; false: there is no more.
    explicit PageSums(const std::string& below, std::function<bool(uint64_t)> make_room = {});
    ~PageSums();
    PageSums(const PageSums&) = delete;
    PageSums& operator=(const PageSums&) = delete;

    const std::string& name() const { return name_; }

    // The user_version in the header of a database, which may be of any release; 0 if `start` is
    // none. A damaged header of this release is not taken for a later one.
    static int revision_named(View start);
    // The same of the main file, before a page is read: a later release may have other sums.
    static int revision_in_file(sqlite3* connection);

    // After the first read of a database: does its WAL fit it (copy_witness.h)? True: the WAL was
    // removed, and the database must be opened anew. Errc::corrupt: it is damaged.
    Result<bool> drop_void_wal(sqlite3* connection, bool is_new);

    // This connection's reads go through `loader` from now on. Requires: it has opened the WAL.
    static void attach(sqlite3* connection, PageLoader* loader);

    struct Shared;

private:
    std::string name_;
    std::unique_ptr<Shared> shared_;
    std::unique_ptr<sqlite3_vfs> vfs_;
};

}  // namespace lumeofs::metad
