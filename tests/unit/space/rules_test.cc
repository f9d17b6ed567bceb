// SPDX-License-Identifier: Apache-2.0
// The trash and quota rules of format 2. Format 1 must apply the same commands as it always did.
#include "metad/namespace/records/cluster.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

struct InFormat : CheckedTrees {
    explicit InFormat(uint64_t format) {
        REQUIRE(command(record::Format{format}.save()).errc == 0);
        set(kRoot, kTrashName, "1d");
    }
    uint64_t limited(const std::string& name) {
        const uint64_t made = dir(kRoot, name);
        set(made, kQuotaBytesName, "150");
        return made;
    }
    uint64_t charged(uint64_t ino) { return sm->sums_below(InodeId{ino}).bytes; }
};

TEST_CASE("the trash keeps the latest version of a file that was saved by rename") {
    for (const uint64_t format : {1U, 2U}) {
        InFormat fs(format);
        const uint64_t old = fs.file(kRoot, "thesis");
        fs.clock += kMinute;
        uint64_t saved = 0;
        for (int i = 0; i < 5; ++i) {
            saved = fs.file(kRoot, "temporary");
            fs.rename(kRoot, "temporary", kRoot, "thesis");
        }
        fs.unlink(kRoot, "thesis");
        fs.file(kRoot, "index.lock");
        fs.unlink(kRoot, "index.lock");
        REQUIRE(fs.trash().size() == (format == 2 ? 2 : 1));
        CHECK(fs.trash().front().ino.value == (format == 2 ? saved : old));
        CHECK(fs.trash().back().ino.value == old);
    }
}

TEST_CASE("the trash keeps a file whose previous version was renamed to a backup") {
    for (const bool backup_stays : {false, true}) {
        InFormat fs(2);
        fs.file(kRoot, "f");
        fs.clock += kMinute;
        fs.rename(kRoot, "f", kRoot, "f~");
        const uint64_t saved = fs.file(kRoot, "f");
        if (!backup_stays) fs.unlink(kRoot, "f~");
        fs.unlink(kRoot, "f");
        REQUIRE(!fs.trash().empty());
        CHECK(fs.trash().front().ino.value == saved);
        fs.clock += kHour;
        fs.file(kRoot, "f");
        fs.unlink(kRoot, "f");
        CHECK(fs.sm->any_inode(InodeId{saved}));
    }
}

TEST_CASE("format 3 keeps young files in the trash, and purges them first") {
    InFormat fs(3);
    fs.big_file(kRoot, "old", 100);
    fs.clock += kMinute;
    const uint64_t dir = fs.dir(kRoot, "dir");
    fs.rename(kRoot, "old", dir, "old");
    fs.unlink(dir, "old");
    fs.rmdir(kRoot, "dir");
    for (int i = 0; i < 3; ++i) {
        fs.big_file(kRoot, "young", 100);
        fs.unlink(kRoot, "young");
    }
    REQUIRE(fs.trash().size() == 5);
    CHECK_ERRC(fs.restore(fs.trash().front()), ok);
    wire::ApplyCleanupT purge;
    SUBCASE("for the chunkds") { purge.trash_bytes = 100; }
    SUBCASE("for the metads") { purge.young_before = INT64_MAX; }
    fs.command(purge);
    REQUIRE(fs.trash().size() == 2);
    CHECK(fs.trash().front().name == "dir");
    CHECK(fs.trash().back().name == "old");
}

TEST_CASE("a mount cannot purge a directory before its former contents") {
    for (const uint64_t format : {1U, 2U}) {
        InFormat fs(format);
        const uint64_t dir = fs.dir(kRoot, "dir");
        fs.file(dir, "f");
        fs.clock += kMinute;
        fs.unlink(dir, "f");
        fs.rmdir(kRoot, "dir");
        wire::PurgeT of_dir, of_file;
        of_dir.entries = {fs.trash().front().entry};
        of_file.entries = {fs.trash().back().entry};
        CHECK(errc(fs.mutate(of_dir)) == (format == 2 ? Errc::notempty : Errc::ok));
        fs.mutate(of_file);
        fs.mutate(of_dir);
        CHECK(fs.trash().empty());
    }
}

TEST_CASE("a hard link that is made in a quota, or moved into it, is charged there") {
    for (const uint64_t format : {1U, 2U}) {
        InFormat fs(format);
        const uint64_t home = fs.limited("home");
        const uint64_t a = fs.big_file(kRoot, "a", 100), b = fs.big_file(kRoot, "b", 100);
        const Errc refusal = format == 2 ? Errc::dquot : Errc::ok;
        CHECK_ERRC(fs.link(a, home, "a"), ok);
        CHECK_ERRC(fs.link(a, home, "again"), ok);
        CHECK(errc(fs.link(b, home, "b")) == refusal);
        const uint64_t aside = fs.dir(kRoot, "aside");
        fs.link(b, aside, "b");
        CHECK(errc(fs.rename(aside, "b", home, "moved")) == refusal);
        fs.link(fs.big_file(kRoot, "c", 10), aside, "c");
        CHECK_ERRC(fs.rename(aside, "c", home, "c"), ok);
        CHECK(fs.charged(home) == (format == 2 ? 110 : 0));
    }
}

TEST_CASE("a user cannot move a directory with uncharged links into a quota") {
    InFormat fs(2);
    const uint64_t home = fs.limited("home"), tree = fs.dir(kRoot, "tree");
    fs.link(fs.big_file(kRoot, "f", 100), fs.dir(tree, "below"), "f");
    fs.caller.uid = 1000;
    CHECK_ERRC(fs.rename(kRoot, "tree", home, "tree"), xdev);
    fs.unlink(kRoot, "f");
    CHECK_ERRC(fs.rename(kRoot, "tree", home, "tree"), ok);
    CHECK(fs.charged(home) == 100);
}

TEST_CASE("a file stays charged to a quota while it has a link there") {
    InFormat fs(2);
    const uint64_t home = fs.limited("home"), other = fs.limited("other");
    const uint64_t first = fs.dir(home, "1"), second = fs.dir(home, "2");
    const uint64_t f = fs.big_file(home, "f", 100);
    for (const uint64_t dir : {kRoot, first, second}) CHECK_ERRC(fs.link(f, dir, "f"), ok);
    CHECK_ERRC(fs.link(f, other, "f"), xdev);
    CHECK_ERRC(fs.rename(kRoot, "f", other, "f"), xdev);
    fs.unlink(home, "f");
    CHECK(fs.charged(home) == 100);
    fs.rename(first, "f", kRoot, "g");
    CHECK(fs.charged(home) == 100);
    fs.unlink(second, "f");
    CHECK(fs.charged(home) == 0);
}

}  // namespace
}  // namespace lumeofs::metad
