// SPDX-License-Identifier: Apache-2.0
// The Raft log, and a snapshot that comes, on a disk that others have filled to the last byte [20].
#include <doctest/doctest.h>

#include "common/base/log.h"
#include "common/env/ballasted_files.h"
#include "metad/consensus/log_store.h"
#include "metad/consensus/snapshot_store.h"
#include "tests/support/world/sim_disk.h"
#include "tests/unit/metad/consensus/fake_cluster.h"

namespace lumeofs::consensus {
namespace {

constexpr uint64_t kLargeSegment = 1 << 20;

struct Full {
    Full() {
        set_log_hook([](LogLevel, std::string_view) {});
        REQUIRE(disk.make_dirs("/log").is_ok());
        REQUIRE(disk.make_dirs("/snapshot").is_ok());
        REQUIRE(files.open_ballast().is_ok());
        REQUIRE(files.fill(4 * kLargeSegment).is_ok());
        log = *LogStore::create(files, options, {});
        fill_up();
    }
    ~Full() { set_log_hook({}); }
    // Space that is given back to the file system is taken at once.
    void fill_up() { disk.set_capacity(disk.used_bytes()); }
    Status append() {
        raft::Entry entry;
        entry.index = log->last() + 1;
        entry.term = Term{1};
        entry.kind = raft::EntryKind::command;
        entry.payload = std::make_shared<const Bytes>(Bytes(3000, 7));
        LFS_TRY(log->write({}, {entry}));
        return log->sync();
    }

    sim::SimDisk disk;
    BallastedFiles files{disk, "/ballast"};
    const LogStoreOptions options{.dir = "/log", .log_id = 7, .segment_bytes = kLargeSegment};
    std::unique_ptr<LogStore> log;
};

TEST_CASE("on a disk that others filled the log goes on for ever, as long as it is cut") {
    Full f;
    for (int i = 1; i <= 5000; ++i) {
        REQUIRE(f.append().is_ok());
        if (i % 300 == 0) {  // more than a segment
            raft::SnapshotDescriptor floor;
            floor.index = f.log->last();
            floor.term = Term{1};
            REQUIRE(f.log->cut(floor).is_ok());
        }
        f.fill_up();
    }
    CHECK(f.files.held() >= kLargeSegment);
}

TEST_CASE("a log without any room left says nospc, and is whole when there is some") {
    Full f;
    f.disk.set_capacity(0);
    Status status;
    while (status.is_ok()) status = f.append();
    CHECK(status.code() == Errc::nospc);
    const LogIndex last = f.log->last();
    f.log.reset();
    f.disk.set_capacity(uint64_t{1} << 30);
    Result<std::unique_ptr<LogStore>> again = LogStore::open(f.files, f.options, 0);
    REQUIRE(again.is_ok());
    f.log = std::move(*again);
    CHECK(f.log->last() == last);
    CHECK(f.append().is_ok());
}

TEST_CASE("a snapshot that has no room is refused before a byte of it is written") {
    Full f;
    FakeLoop loop;
    SnapshotStore store(loop, f.files, "/snapshot", "/install");
    SnapshotPieceHead head;
    head.size = 64 * kLargeSegment;
    const uint64_t used = f.disk.used_bytes();
    const uint64_t held = f.files.held();
    CHECK(store.put(head, Bytes(1000)).code() == Errc::nospc);
    CHECK(f.disk.used_bytes() == used);
    CHECK(f.files.held() == held);
}

}  // namespace
}  // namespace lumeofs::consensus
