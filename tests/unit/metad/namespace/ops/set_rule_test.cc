// SPDX-License-Identifier: Apache-2.0
// The virtual xattrs, the sums, and quotas in apply.
#include "common/base/inode_flags.h"
#include "common/wire/footprint.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

TEST_CASE("rules: values are read as they were set, and wrong ones say what is expected") {
    CheckedTrees fs;
    const uint64_t d = fs.dir(kRoot, "d"), f = fs.file(d, "f");
    CHECK(fs.get(d, kQuotaBytesName) == "nodata");
    for (const char* value : {"1000", "3K", "90G:100G", "1T:0"}) {
        CHECK_ERRC(fs.set(d, kQuotaBytesName, value), ok);
        CHECK(fs.get(d, kQuotaBytesName) == value);
    }
    for (const char* value : {"", "-1", "1.5G", "2:1", "1:2:3", "9999999P", "G"}) {
        const wire::MetaReplyT reply = fs.set(d, kQuotaInodesName, value);
        CHECK_ERRC(reply, inval);
        CHECK(reply.text.find('\'') != std::string::npos);
    }
    CHECK_ERRC(fs.set(d, kTrashName, "36h"), ok);
    CHECK(fs.get(d, kTrashName) == "36h");
    CHECK_ERRC(fs.set(d, kTrashName, "7"), inval);
    CHECK_ERRC(fs.set(f, kQuotaBytesName, "1"), notdir);
    CHECK_ERRC(fs.set(d, kDirstatName, "1"), perm);
    CHECK_ERRC(fs.set(d, "lumeofs.colour", "1"), opnotsupp);
    CHECK_ERRC(fs.unset(d, kQuotaGraceName), nodata);
    CHECK(fs.shown(wire::kLiveView, d).find("lumeofs") == std::string::npos);
    fs.caller.uid = 1000;
    CHECK_ERRC(fs.unset(d, kTrashName), perm);
}

TEST_CASE("rules: a policy is inherited, follows a rename, and is that of new chunks") {
    CheckedTrees fs;
    for (uint64_t id : fs.nodes) {
        wire::ApplyNodeT node;
        node.node = id;
        fs.command(node);
    }
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(a, "b");
    for (const char* wrong : {"replica:1", "replica:4", "replica:", "ec:1+1", "ec:4+2,", "raid"})
        CHECK_ERRC(fs.set(a, kPolicyName, wrong), inval);
    CHECK_ERRC(fs.set(a, kPolicyName, "replica:2"), ok);
    const uint64_t f = fs.big_file(b, "f", 100);
    CHECK(fs.get(f, kPolicyName) == "replica:2");
    CHECK(fs.sm->chunk_at(InodeId{f}, 0)->wanted == 2);
    CHECK(fs.get(f, kChunksName) == "0 chunk=1 epoch=1 replica:3 11,12,13\n");
    fs.rename(a, "b", kRoot, "b");
    CHECK(fs.get(f, kPolicyName) == "replica:3");
    CHECK_ERRC(fs.rmdir(kRoot, "a"), ok);
    CHECK(!fs.sm->has_policies());
}

TEST_CASE("sums: an inode is charged once, where it has a name [72] [75]") {
    CheckedTrees fs;
    const uint64_t a = fs.dir(kRoot, "a"), b = fs.dir(kRoot, "b");
    const uint64_t f = fs.big_file(fs.dir(a, "deep"), "f", 700);
    fs.link(f, b, "f");
    CHECK(fs.get(a, kDirstatName) == "files=1 dirs=1 bytes=700");
    CHECK(fs.get(b, kDirstatName) == "files=0 dirs=0 bytes=0");
    fs.unlink(fs.lookup(a, "deep").attr->ino, "f");
    CHECK(fs.get(b, kDirstatName) == "files=1 dirs=0 bytes=700");
    fs.rename(kRoot, "b", a, "b");
    CHECK(fs.get(a, kDirstatName) == "files=1 dirs=2 bytes=700");
    fs.opened = {f};
    fs.unlink(b, "f");
    CHECK(fs.get(kRoot, kDirstatName) == "files=0 dirs=3 bytes=0");
}

TEST_CASE("quota: nothing passes a limit of inodes or of lengths") {
    CheckedTrees fs;
    const uint64_t q = fs.dir(kRoot, "q"), inner = fs.dir(q, "inner"), out = fs.dir(kRoot, "out");
    fs.set(q, kQuotaInodesName, "3");
    fs.set(q, kQuotaBytesName, "1000");
    fs.set(inner, kQuotaBytesName, "5000");
    const uint64_t f = fs.file(inner, "f");
    CHECK_ERRC(fs.truncate(f, 1001), dquot);
    const wire::MetaReplyT grown = fs.truncate(f, 900);
    CHECK(grown.quota->root() == inner);
    CHECK(grown.quota->bytes() == 100);
    fs.big_file(out, "large", 101);
    CHECK_ERRC(fs.rename(out, "large", q, "g"), dquot);
    CHECK_ERRC(fs.rename(out, "large", inner, "f", wire::kRenameExchange), ok);
    CHECK_ERRC(fs.rename(kRoot, "out", q, "out"), dquot);
    CHECK_ERRC(fs.rename(out, "large", inner, "f"), ok);  // it takes the other's place
    fs.file(q, "third");
    CHECK_ERRC(fs.make(inner, "fourth", S_IFDIR | 0755), dquot);
    CHECK_ERRC(fs.rename(q, "third", inner, "third"), ok);  // within the full tree
    wire::StatFsT df;
    df.ino = inner;
    const wire::MetaReplyT room = fs.query(df);
    CHECK(room.statfs->total_bytes == 1000);
    CHECK(room.statfs->free_bytes == 100);
    CHECK(room.statfs->files_max == 3);
}

TEST_CASE("quota: a soft limit is hard after its grace, until it is kept again") {
    CheckedTrees fs;
    const uint64_t q = fs.dir(kRoot, "q"), f = fs.file(q, "f");
    fs.set(q, kQuotaBytesName, "100:1000");
    fs.set(q, kQuotaGraceName, "1h");
    CHECK_ERRC(fs.truncate(f, 200), ok);
    fs.clock += kHour - kSecond;
    CHECK_ERRC(fs.truncate(f, 300), ok);
    fs.clock += kSecond;
    CHECK_ERRC(fs.truncate(f, 301), dquot);
    CHECK_ERRC(fs.truncate(f, 100), ok);
    CHECK_ERRC(fs.truncate(f, 500), ok);
}

}  // namespace
}  // namespace lumeofs::metad
