// SPDX-License-Identifier: Apache-2.0
// The trash: what goes in, how it comes back, when it goes for good.
#include "common/base/inode_flags.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

struct WithTrash : CheckedTrees {
    WithTrash() { set(kRoot, kTrashName, "1d"); }
    uint64_t old_file(uint64_t dir, const std::string& name, uint64_t size) {
        const uint64_t ino = big_file(dir, name, size);
        clock += kMinute;
        return ino;
    }
};

TEST_CASE("trash: a tree that is restored in the reverse order is as it was") {
    WithTrash fs;
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(a, "b");
    fs.file(b, "empty");
    fs.make(b, "symlink", S_IFLNK | 0777, "target");
    const uint64_t f = fs.old_file(b, "f", 100);
    fs.link(f, a, "second");
    fs.set(f, "user.colour", "red");
    const std::string before = fs.shown(wire::kLiveView, kRoot, false);
    for (const char* name : {"f", "empty", "symlink"}) fs.unlink(b, name);
    fs.rmdir(a, "b");
    fs.unlink(a, "second");
    fs.rmdir(kRoot, "a");
    CHECK(!fs.sm->inode(InodeId{f}));
    CHECK(fs.get(kRoot, kDirstatName) == "files=0 dirs=0 bytes=0");
    CHECK(fs.sm->in_trash() == Sums{3, 2, 100});
    fs.check();
    CHECK_ERRC(fs.restore(fs.trash().back()), noent);  // its directory is not back yet
    for (const TrashRow& entry : fs.trash()) CHECK_ERRC(fs.restore(entry), ok);
    CHECK(fs.shown(wire::kLiveView, kRoot, false) == before);
}

TEST_CASE("trash: a directory that is removed while it is open takes no sums along") {
    for (const bool is_written_between : {false, true}) {
        WithTrash fs;
        const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(a, "b");
        fs.old_file(b, "f", 100);
        fs.check();
        fs.unlink(b, "f");
        if (is_written_between) fs.check();
        fs.opened = {b};
        fs.rmdir(a, "b");
        CHECK(fs.get(kRoot, kDirstatName) == "files=0 dirs=1 bytes=0");
        fs.check();
        for (const TrashRow& entry : fs.trash()) CHECK_ERRC(fs.restore(entry), ok);
        CHECK(fs.get(kRoot, kDirstatName) == "files=1 dirs=2 bytes=100");
    }
}

TEST_CASE("trash: young files and directories without a trash go at once") {
    WithTrash fs;
    const uint64_t tmp = fs.dir(kRoot, "tmp");
    fs.set(tmp, kTrashName, "0");
    fs.old_file(tmp, "f", 100);
    fs.unlink(tmp, "f");
    fs.file(kRoot, "young");
    fs.unlink(kRoot, "young");
    CHECK(fs.trash().empty());
    fs.old_file(kRoot, "f", 100);
    const uint64_t young = fs.dir(kRoot, "young");
    fs.rename(kRoot, "f", young, "f");
    fs.unlink(young, "f");
    fs.rmdir(kRoot, "young");
    CHECK(fs.trash().size() == 2);
}

TEST_CASE("trash: directories stay as long as their names, also above the one with the rule") {
    CheckedTrees fs;
    const uint64_t top = fs.dir(kRoot, "top"), project = fs.dir(top, "project");
    fs.set(project, kTrashName, "7d");
    fs.file(project, "f");
    fs.clock += kMinute;
    const std::string before = fs.shown(wire::kLiveView, top, false);
    fs.unlink(project, "f");
    fs.rmdir(top, "project");
    fs.set(kRoot, kTrashName, "1h");
    fs.rmdir(kRoot, "top");
    fs.clock += 6 * kDay;
    fs.clean_all();
    for (const TrashRow& entry : fs.trash()) CHECK_ERRC(fs.restore(entry), ok);
    CHECK(fs.shown(wire::kLiveView, top, false) == before);
}

TEST_CASE("trash: a replaced file goes in, and never comes back over another") {
    WithTrash fs;
    const uint64_t old = fs.old_file(kRoot, "f", 100);
    fs.file(kRoot, "new");
    fs.rename(kRoot, "new", kRoot, "f");
    CHECK_ERRC(fs.restore(fs.trash().at(0)), exist);
    fs.set(kRoot, kQuotaBytesName, "99");
    CHECK_ERRC(fs.restore(fs.trash().at(0), "g"), dquot);
    fs.unset(kRoot, kQuotaBytesName);
    CHECK(fs.restore(fs.trash().at(0), "g").attr->ino == old);
}

TEST_CASE("trash: entries go when they are due, or the oldest when there is too much") {
    WithTrash fs;
    for (const char* name : {"1", "2", "3"}) {
        fs.old_file(kRoot, name, 100);
        fs.unlink(kRoot, name);
    }
    CHECK(!fs.sm->cleanup_pending({}, fs.clock));
    wire::ApplyCleanupT early;
    early.trash_bytes = 250;
    fs.command(early);
    CHECK(fs.trash().back().name == "2");
    fs.clock += kDay - kSecond;
    fs.clean_all();
    CHECK(fs.trash().size() == 1);
    CHECK(fs.sm->totals().chunks == 1);
}

TEST_CASE("trash: a purge frees neither what was restored [76] nor what is open [77]") {
    WithTrash fs;
    const uint64_t restored = fs.old_file(kRoot, "r", 100), open = fs.old_file(kRoot, "o", 100);
    fs.opened = {open};
    fs.unlink(kRoot, "o");
    fs.unlink(kRoot, "r");
    wire::PurgeT purge;
    for (const TrashRow& entry : fs.trash()) purge.entries.push_back(entry.entry);
    fs.restore(fs.trash().at(0));
    CHECK(fs.mutate(purge).changes == 2);
    CHECK(fs.attr(restored).nlink == 1);
    CHECK(fs.sm->chunk_at(InodeId{open}, 0));
    wire::ApplyFreeOrphansT closed;
    closed.inodes = {open};
    fs.command(closed);
    CHECK(fs.sm->totals().chunks == 1);
}

TEST_CASE("trash: it is listed by hours, and its files can be read") {
    WithTrash fs;
    fs.clock = 1'797'483'600 * kSecond;
    const uint64_t f = fs.file(kRoot, "f");
    fs.write_inline(f, 0, "text");
    fs.clock += kMinute;
    fs.unlink(kRoot, "f");
    REQUIRE(fs.listed(wire::kControlView, wire::Control::kTrash).size() == 1);
    const auto hour = fs.find(wire::kControlView, wire::Control::kTrash, "2026-12-17T05");
    REQUIRE(hour.attr);
    for (const char* other : {"2026-12-17T04", "2026-12-17T06", "9999-99-99T99", "x"})
        CHECK_ERRC(fs.find(wire::kControlView, wire::Control::kTrash, other), noent);
    const std::string name = std::to_string(f) + ".f";
    CHECK(fs.listed(wire::kTrashHourView, hour.attr->ino) == std::vector{name});
    CHECK(fs.find(wire::kTrashHourView, hour.attr->ino, name).trash_entry ==
          fs.trash().at(0).entry);
    CHECK(fs.shown(wire::kTrashedView, f).ends_with("'text'"));
    CHECK_ERRC(fs.find(wire::kControlView, wire::Control::kTopWithoutTrash, "trash"), noent);
}

}  // namespace
}  // namespace lumeofs::metad
