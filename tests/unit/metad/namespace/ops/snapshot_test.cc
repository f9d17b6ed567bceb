// SPDX-License-Identifier: Apache-2.0
// Snapshots: their names and limits, what `.snap` lists, and the cases of their hazards.
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

using Names = std::vector<std::string>;

TEST_CASE("snapshot: only root takes one, under a name that is free") {
    CheckedTrees fs;
    const uint64_t d = fs.dir(kRoot, "d");
    CHECK_ERRC(fs.take(fs.file(kRoot, "f"), "x"), notdir);
    CHECK_ERRC(fs.take(d, "a/b"), inval);
    CHECK_ERRC(fs.take(d, "x"), ok);
    CHECK_ERRC(fs.take(d, "x"), exist);
    CHECK_ERRC(fs.drop(d, "y"), noent);
    CHECK_ERRC(fs.drop(d, ""), noent);
    fs.caller.uid = 1000;
    CHECK_ERRC(fs.take(d, "y"), perm);
    CHECK_ERRC(fs.drop(d, "x"), perm);
}

TEST_CASE("snapshot: a directory that has one is not empty, and keeps its times") {
    CheckedTrees fs;
    const uint64_t d = fs.dir(kRoot, "d");
    const wire::AttrT before = fs.attr(d);
    const uint64_t id = fs.take(d, "x").changes;
    CHECK(fs.attr(d).ctime_ns == before.ctime_ns);
    CHECK_ERRC(fs.rmdir(kRoot, "d"), notempty);
    fs.dir(kRoot, "e");
    CHECK_ERRC(fs.rename(kRoot, "e", kRoot, "d"), notempty);
    fs.drop(d, "x");
    CHECK_ERRC(fs.find(id, d, "any"), stale);
    CHECK_ERRC(fs.rmdir(kRoot, "d"), ok);
}

TEST_CASE("snapshot: .snap lists those above that have the directory") {
    CheckedTrees fs;
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(a, "b");
    const uint64_t above = fs.take(a, "daily").changes;
    fs.take(a, "other");
    const uint64_t own = fs.take(b, "daily").changes;
    const std::string of_a = "daily~" + std::to_string(a);
    CHECK(fs.listed(wire::kSnapshotsView, b) == Names{"daily", of_a, "other"});
    CHECK(fs.find(wire::kSnapshotsView, b, "daily").attr->view == own);
    CHECK(fs.find(wire::kSnapshotsView, b, of_a).attr->view == above);
    CHECK(fs.listed(wire::kSnapshotsView, fs.dir(b, "later")).empty());
    CHECK_ERRC(fs.find(own, a, "b"), stale);  // nothing above its root is in it
}

TEST_CASE("snapshot: a file that is moved out and then removed stays in it [73]") {
    CheckedTrees fs;
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(kRoot, "b");
    const uint64_t f = fs.big_file(a, "f", 100);
    fs.fill(f, {0});
    const std::string before = fs.shown(wire::kLiveView, a);
    const uint64_t id = fs.take(a, "x").changes;
    fs.rename(a, "f", b, "f");
    fs.unlink(b, "f");
    CHECK(fs.shown(id, a) == before);
    CHECK(fs.sm->totals().chunks == 1);
    CHECK(fs.sm->snapshots(0, 1).at(0).holds == kChunkSize);
    fs.drop(a, "x");
    fs.clean_all();
    CHECK(fs.sm->totals().chunks == 0);
    CHECK(fs.sm->old_rows() == 0);
}

TEST_CASE("snapshot: a covered chunk gives no right to write, and is never marked") {
    CheckedTrees fs;
    const uint64_t a = fs.dir(kRoot, "a");
    const InodeId f{fs.big_file(a, "f", 100)}, outside{fs.big_file(kRoot, "g", 100)};
    const ChunkRow before = *fs.sm->chunk_at(f, 0);
    fs.take(a, "x");
    CHECK(fs.sm->grant_for(f, 0, SessionId{fs.as}, true)->write_limit == 0);
    CHECK(fs.sm->grant_for(outside, 0, SessionId{fs.as}, true)->write_limit == 100);
    fs.truncate(f.value, 50);
    CHECK(fs.sm->chunk(before.id)->marks.empty());
    const wire::MetaReplyT opened = fs.allocate(f.value, 0, 1);
    CHECK(opened.grants.at(0)->chunk != before.id.value);
    CHECK(opened.grants.at(0)->write_limit > 0);
}

TEST_CASE("snapshot: pieces that were cut before it are not in it, those cut after it are [74]") {
    CheckedTrees fs;
    const uint64_t early = fs.big_file(kRoot, "early", 20 * kChunkSize);
    fs.big_file(kRoot, "late", 20 * kChunkSize);
    fs.truncate(early, 0);
    fs.truncate(early, 20 * kChunkSize);
    const std::string before = fs.shown(wire::kLiveView, kRoot);
    const uint64_t id = fs.take(kRoot, "x").changes;
    fs.unlink(kRoot, "late");
    CHECK(fs.shown(id, kRoot) == before);
    fs.clean_all();
    CHECK(fs.shown(id, kRoot) == before);
    CHECK(fs.sm->totals().chunks == 20);
}

TEST_CASE("snapshot: taking one reads a few rows, and changes outside keep none") {
    CheckedTrees fs;
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(kRoot, "b");
    for (int i = 0; i < 1'000; ++i) fs.file(i % 2 == 0 ? a : b, std::to_string(i));
    const uint64_t rows = fs.sm->rows_read();
    fs.take(a, "x");
    CHECK(fs.sm->rows_read() - rows < 10);
    CHECK(fs.sm->snapshots(0, 1).at(0).sums.files == 500);
    for (int i = 1; i < 1'000; i += 2) fs.unlink(b, std::to_string(i));
    CHECK(fs.sm->old_rows() == 0);
}

}  // namespace
}  // namespace lumeofs::metad
