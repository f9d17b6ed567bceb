// SPDX-License-Identifier: Apache-2.0
// The change log records overwrites whose commit never comes (C6).
#include "common/wire/footprint.h"
#include "metad/service/metad_service.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

// `away` has the file open, and has synced an overwrite without a commit since `cursor`.
struct SyncedOverwrite : Outage {
    SyncedOverwrite() {
        REQUIRE(cluster.admin({"PUT", "/changes/keep", {{"keep", "1d"}}}).is_ok());
        file = *away.file(kRootInode, "image", expected.size());
        handle = away.open(file, 2)->handle;
        overwrite_and_sync(1);
        overwrite_unrecorded(2);
    }
    void overwrite_and_sync(uint8_t byte) {
        REQUIRE(away.write(handle, 0, {expected[0] = byte}).is_ok());
        REQUIRE(away.status([&](auto done) { away.vfs->fsync({}, handle, true, done); }).is_ok());
    }
    void overwrite_unrecorded(uint8_t byte) {
        cursor = state().change_log_end();
        overwrite_and_sync(byte);
        REQUIRE_FALSE(is_recorded());
    }
    metad::StateMachine& state() { return cluster.leading().state(); }
    bool is_recorded() {
        return std::ranges::any_of(
            state().read_changes({.after = cursor}).rows, [this](const metad::ChangeRow& row) {
                return row.ino == file && row.kind == wire::ChangeKind::written;
            });
    }
    bool is_recorded_soon() {
        return cluster.eventually([this] { return is_recorded(); });
    }

    Bytes expected = data_of_size(kLarge);
    InodeId file;
    HandleId handle = 0;
    metad::ChangeCursor cursor;
};

TEST_CASE_FIXTURE(SyncedOverwrite, "change log: a crashed client's overwrite is recorded (C6)") {
    crash();
    SUBCASE("nobody asks for the file") {}
    SUBCASE("the leader dies too") { restart_leader(); }
    SUBCASE("another mount takes the file") {
        REQUIRE(holds("image", expected));
        CHECK(is_recorded());
    }
    CHECK(is_recorded_soon());
    CHECK(holds("image", expected));
    CHECK(cluster.eventually([&] { return state().overwritten_files({}, 1).empty(); }));
}

TEST_CASE_FIXTURE(SyncedOverwrite, "change log: an overwrite whose commit is refused is recorded") {
    cluster.traffic.rewrite = [&](wire::MutationT& mutation) {
        auto* commit = mutation.op.AsCommitWrite();
        if (commit != nullptr && commit->ino == file.value) commit->size = UINT64_MAX;
    };
    REQUIRE(away.close(handle).code() == Errc::fbig);
    CHECK(is_recorded_soon());
    CHECK(resumed());
}

TEST_CASE_FIXTURE(SyncedOverwrite,
                  "change log: a recorded writer returns without a conflict, and may crash again") {
    const uint64_t version = cluster.committed(file).data_version;
    crash();
    SUBCASE("it keeps its lease") {}
    SUBCASE("it takes its lease again") { REQUIRE(holds("image", expected)); }
    REQUIRE(is_recorded_soon());
    CHECK(cluster.committed(file).data_version == version);
    hide_chunkds(false);
    reconnect();
    REQUIRE(resumed());
    REQUIRE(away.fsync(handle).is_ok());
    overwrite_and_sync(3);
    overwrite_unrecorded(4);
    crash();
    CHECK(is_recorded_soon());
    CHECK(holds("image", expected));
}

TEST_CASE_FIXTURE(SyncedOverwrite, "change log: a lease that ends with its commit adds no record") {
    SUBCASE("under one leader") {}
    SUBCASE("across an election") { restart_leader(); }
    REQUIRE(away.close(handle).is_ok());
    CHECK(is_recorded());
    cluster.run_for(kSecond / 2);
    cursor = state().change_log_end();
    cluster.run_for(3 * kSecond);
    crash();
    wait_out();
    CHECK_FALSE(is_recorded());
}

}  // namespace
}  // namespace lumeofs::client_test
