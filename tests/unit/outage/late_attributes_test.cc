// SPDX-License-Identifier: Apache-2.0
// Attributes that rsync, unzip and others set on a new file after its close (A8).
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

struct Copying : Outage {
    // As rsync's temporary file, it gets a mode before its data.
    InodeId closed_file(
        uint64_t size, const Task& before_write = [] {}) {
        const Opened file = *away.create_in(dir, "temporary");
        before_write();
        REQUIRE(away.set_mode(file.attr.ino, 0600).is_ok());
        REQUIRE(away.write(file.handle, 0, data_of_size(size)).is_ok());
        REQUIRE(away.close(file.handle).is_ok());
        return file.attr.ino;
    }
    void finish_copy(InodeId ino) {
        SetAttrs times;
        times.atime_now = true;
        times.mtime = time_of_source;
        CHECK(away.set(ino, times)->mtime == time_of_source);
        CHECK(away.set_mode(ino, 0640)->mtime == time_of_source);
        REQUIRE(away.rename(dir, "temporary", dir, "copy").is_ok());
    }
    void check_copy(const Attr& attr, uint64_t size) const {
        CHECK(attr.mtime == time_of_source);
        CHECK(attr.mode == (S_IFREG | 0640));
        CHECK(attr.size == size);
    }

    const FileTime time_of_source = FileTime::of(kDay);
};

TEST_CASE("a new file gets its size, times, mode and name without an answer of a server (A8)") {
    for (const uint64_t size : {uint64_t{0}, uint64_t{100}, uint64_t{20'000}, kLarge}) {
        CAPTURE(size);
        Copying t;
        t.away.cut_off();
        const InodeId ino = t.closed_file(size);
        REQUIRE(t.away.truncate(ino, size).is_ok());
        const HandleId reopened = t.away.open(ino, 0)->handle;
        t.finish_copy(ino);
        REQUIRE(t.away.close(reopened).is_ok());
        t.check_copy(*t.away.getattr(ino), size);
        if (size == 100) t.wait_out();
        t.reconnect();
        t.check_copy(*t.away.getattr(ino), size);
        t.check_copy(*t.stat("d/copy"), size);
        CHECK(t.holds("d/copy", data_of_size(size)));
    }
}

TEST_CASE_FIXTURE(Copying, "a committed file is examined and reopened after its close at no cost") {
    const Opened file = *away.create_in(kRootInode, "temporary");
    REQUIRE(away.write(file.handle, 0, data_of_size(20'000)).is_ok());
    REQUIRE(away.fsync(file.handle).is_ok());
    away.cut_off();
    REQUIRE(away.close(file.handle).is_ok());
    CHECK(away.getattr(file.attr.ino)->size == 20'000);
    CHECK(away.open(file.attr.ino, 0).is_ok());
}

TEST_CASE_FIXTURE(Copying, "a later write does not bring back the attributes of a copy (A8)") {
    const InodeId ino = closed_file(100);
    const HandleId handle = away.open(ino, 1)->handle;
    finish_copy(ino);
    REQUIRE(away.fsync(handle).is_ok());
    REQUIRE(away.set_mode(ino, 0604).is_ok());
    REQUIRE(away.write(handle, 100, data_of_size(1)).is_ok());
    REQUIRE(away.close(handle).is_ok());
    CHECK(stat("d/copy")->mode == (S_IFREG | 0604));
    CHECK(stat("d/copy")->mtime > time_of_source);
}

TEST_CASE_FIXTURE(Copying, "a copy whose data is lost has neither its time nor a reader (A8)") {
    InodeId ino;
    const Task commit_creation = [&] { REQUIRE(away.sync(dir).is_ok()); };
    SUBCASE("on its way to the chunkds") {
        hide_chunkds();
        ino = closed_file(20'000, commit_creation);
    }
    SUBCASE("in the log") {
        cluster.traffic.rewrite = [](wire::MutationT& mutation) {
            const auto spoil = [](wire::MutationOpUnion& op) {
                if (auto* write = op.AsWriteInline()) write->ino = UINT32_MAX;
            };
            spoil(mutation.op);
            if (!mutation.batch) return;
            for (const auto& logged : mutation.batch->ops) spoil(logged->op);
        };
        ino = closed_file(100, commit_creation);
    }
    finish_copy(ino);
    cluster.run_for(kSecond);
    crash();
    CHECK(FileTime(cluster.committed(ino).mtime) != time_of_source);
    CHECK((cluster.committed(ino).flags & InodeFlags::kDataPending) != 0);
}

}  // namespace
}  // namespace lumeofs::client_test
