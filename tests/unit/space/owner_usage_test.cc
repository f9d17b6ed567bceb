// SPDX-License-Identifier: Apache-2.0
// The usage and the quotas of users and groups in apply (I22).
#include "metad/namespace/records/cluster.h"
#include "tests/unit/metad/namespace/random_trees.h"

namespace lumeofs::metad {
namespace {

constexpr Owner kAnna{Owner::Kind::user, 1000}, kStaff{Owner::Kind::group, 50};

struct Owners : RandomTrees {
    explicit Owners(uint64_t format = 2, uint64_t seed = 1) : RandomTrees(seed) {
        REQUIRE(command(record::Format{format}.save()).errc == 0);
    }
    ~Owners() { check(); }

    static std::string attribute(Owner owner, std::string_view field) {
        return fmt::format("lumeofs.quota.{}.{}.{}", owner.kind_text(), owner.id, field);
    }
    void become(uint32_t uid, uint32_t gid) { caller.uid = uid, caller.gid = gid; }
    void limit(Owner owner, std::string_view field, const std::string& value) {
        const uint32_t uid = std::exchange(caller.uid, 0);
        CHECK_ERRC(set(kRoot, attribute(owner, field), value), ok);
        caller.uid = uid;
    }
    std::string usage(Owner owner) { return get(kRoot, attribute(owner, "usage")); }
    wire::MetaReplyT chown(uint64_t ino, uint32_t uid, uint32_t gid) {
        wire::SetAttrT op;
        op.ino = ino;
        op.valid = static_cast<uint32_t>(wire::SetAttrBits::uid | wire::SetAttrBits::gid);
        op.uid = uid;
        op.gid = gid;
        return mutate(op);
    }
    wire::MetaReplyT clone(uint64_t from, uint64_t to) {
        wire::CloneT op;
        op.from = from;
        op.to = to;
        op.length = UINT64_MAX;
        return mutate(op);
    }
    uint32_t any_id() { return static_cast<uint32_t>(prng_.below(4)); }
    void change_as_anybody() {
        const uint64_t ino = any_inode(false), dir = any_inode(true);
        const std::vector<TrashRow> trashed = trash();
        clock += 5 * kSecond;
        become(prng_.below(2) == 0 ? any_id() : 0, any_id());
        switch (prng_.below(12)) {
            case 0: chown(ino, any_id(), any_id()); break;
            case 1: clone(any_inode(false), ino); break;
            case 2: make(dir, any_name(), S_IFDIR | 0755); break;
            case 3:
            case 4: make(dir, any_name(), S_IFREG | 0644); break;
            case 5: unlink(dir, any_name(), prng_.below(2) == 0); break;
            case 6: rename(dir, any_name(), any_inode(true), any_name()); break;
            case 7: link(ino, dir, any_name()); break;
            case 8: trashed.empty() ? void() : void(restore(any(trashed))); break;
            case 9: prng_.below(2) == 0 ? take(dir, any_name()) : drop(dir, any_name()); break;
            default: change_file(ino);
        }
        become(0, 0);
    }
};

TEST_CASE("owners: usage follows chown, links, clones, snapshots and the trash") {
    Owners fs;
    CHECK(fs.usage(kAnna) == "nodata");
    CHECK_ERRC(fs.set(kRoot, kAccountingName, "on"), ok);
    const uint64_t d = fs.dir(kRoot, "d"), f = fs.big_file(d, "f", 700);
    fs.chown(f, kAnna.id, kStaff.id);
    fs.link(f, kRoot, "again");
    fs.take(kRoot, "s");
    CHECK(fs.usage(kAnna) == "files=1 dirs=0 bytes=700");
    const uint64_t copy = fs.file(d, "copy");
    fs.chown(copy, kAnna.id, 0);
    CHECK_ERRC(fs.clone(f, copy), ok);
    CHECK(fs.usage(kAnna) == "files=2 dirs=0 bytes=1400");
    fs.clock += kMinute;
    fs.unlink(d, "f");
    CHECK(fs.usage(kStaff) == "files=1 dirs=0 bytes=700");
    fs.unlink(kRoot, "again");
    CHECK(fs.usage(kStaff) == "files=0 dirs=0 bytes=0");
    fs.limit(kStaff, "bytes", "699");
    CHECK_ERRC(fs.restore(fs.trash().front()), dquot);
    fs.limit(kStaff, "bytes", "700");
    CHECK_ERRC(fs.restore(fs.trash().front()), ok);
    CHECK_ERRC(fs.restore(fs.trash().front()), ok);  // a second link is free
    CHECK(fs.usage(kStaff) == "files=1 dirs=0 bytes=700");
}

TEST_CASE("owners: each way to gain an inode or bytes is checked") {
    Owners fs;
    const uint64_t shared = Owners::made(fs.make(kRoot, "shared", S_IFDIR | S_ISGID | 0777));
    fs.chown(shared, 0, kStaff.id);
    fs.limit(kStaff, "inodes", "2");
    fs.limit(kAnna, "inodes", "3");
    fs.limit(kAnna, "bytes", "1000");
    fs.become(kAnna.id, 100);
    const uint64_t f = fs.big_file(kRoot, "f", 700), g = fs.file(shared, "g");
    CHECK_ERRC(fs.make(shared, "h", S_IFREG), dquot);  // by the inherited group
    CHECK_ERRC(fs.chown(f, kAnna.id, kStaff.id), dquot);
    CHECK_ERRC(fs.clone(f, g), dquot);
    CHECK_ERRC(fs.truncate(g, 301), dquot);
    CHECK_ERRC(fs.truncate(g, 300), ok);
    fs.dir(kRoot, "third");
    CHECK_ERRC(fs.make(kRoot, "fourth", S_IFLNK, "f"), dquot);
    CHECK_ERRC(fs.rename(kRoot, "f", kRoot, "moved", wire::kRenameWhiteout), dquot);
    wire::MakeT nameless;
    nameless.parent = kRoot;
    nameless.mode = S_IFREG;
    nameless.nameless = true;
    CHECK_ERRC(fs.link(Owners::made(fs.mutate(nameless)), kRoot, "fourth"), dquot);
    CHECK_ERRC(fs.link(f, kRoot, "again"), ok);
    CHECK_ERRC(fs.allocate(f, 0, 1), ok);
    CHECK_ERRC(fs.commit(f, 2'000), ok);  // acknowledged bytes
    fs.become(0, 0);
    CHECK_ERRC(fs.chown(f, kAnna.id, kStaff.id), ok);
    CHECK(fs.usage(kStaff) == "files=2 dirs=1 bytes=2300");
}

TEST_CASE("owners: a soft limit becomes hard after its grace, which ends below it") {
    Owners fs;
    fs.limit(kAnna, "inodes", "1:4");
    fs.limit(kAnna, "grace", "1h");
    fs.become(kAnna.id, 100);
    for (const char* name : {"a", "b", "c"}) fs.file(kRoot, name);
    CHECK(fs.sm->full_quotas(fs.clock).empty());
    fs.clock += kHour;
    CHECK(fs.sm->full_quotas(fs.clock).size() == 1);
    CHECK_ERRC(fs.make(kRoot, "d", S_IFREG), dquot);
    for (const char* name : {"a", "b"}) fs.unlink(kRoot, name);
    for (const char* name : {"a", "b", "d"}) fs.file(kRoot, name);
    CHECK_ERRC(fs.make(kRoot, "e", S_IFREG), dquot);
}

TEST_CASE("owners: a refused setting stores nothing") {
    Owners old(1), fs;
    CHECK_ERRC(old.set(kRoot, Owners::attribute(kAnna, "bytes"), "1"), opnotsupp);
    CHECK_ERRC(old.set(kRoot, kAccountingName, "on"), opnotsupp);
    CHECK(old.sm->accounting() == Accounting::off);
    CHECK_ERRC(fs.set(kRoot, Owners::attribute(kAnna, "bytes"), "2:1"), inval);
    CHECK_ERRC(fs.set(kRoot, Owners::attribute(kAnna, "usage"), "0"), perm);
    CHECK_ERRC(fs.set(kRoot, "lumeofs.quota.user.0.bytes", "1"), inval);
    CHECK_ERRC(fs.set(kRoot, "lumeofs.quota.user.4294967296.bytes", "1"), opnotsupp);
    CHECK_ERRC(fs.set(fs.dir(kRoot, "d"), Owners::attribute(kAnna, "bytes"), "1"), opnotsupp);
    CHECK_ERRC(fs.set(kRoot, kAccountingName, "off"), inval);
    CHECK_ERRC(fs.unset(kRoot, Owners::attribute(kAnna, "bytes")), nodata);
    fs.become(kAnna.id, 100);
    CHECK_ERRC(fs.set(kRoot, Owners::attribute(kAnna, "bytes"), "1T"), perm);
    CHECK(fs.sm->accounting() == Accounting::off);
}

TEST_CASE("holes: their count takes steps, and is exact whatever changes meanwhile") {
    Owners fs(3);
    const uint64_t bulk = fs.dir(kRoot, "bulk");
    std::vector<uint64_t> files;
    for (uint32_t i = 0; i < 200; ++i) {
        files.push_back(fs.file(bulk, std::to_string(i)));
        fs.truncate(files.back(), kChunkSize);
    }
    fs.limit(kAnna, "bytes", "1T");
    for (int i = 0; i < 200; ++i) fs.change_as_anybody();
    fs.clean_all();
    CHECK(fs.sm->sums_below(InodeId{bulk}).stored() == 200 * kChunkSize);
    REQUIRE(fs.command(record::Format{4}.save()).errc == 0);
    uint64_t steps = 0;
    for (; !fs.sm->has_counted_holes(); ++steps) {
        for (size_t i = steps; i < files.size(); i += 20) fs.truncate(files[i], 2 * kChunkSize);
        for (int i = 0; i < 100; ++i) fs.change_as_anybody();
        fs.check();
        fs.cleanup();
    }
    CHECK(steps >= 3);
    CHECK(fs.sm->sums_below(InodeId{bulk}).stored() == 0);
}

TEST_CASE("owners: the count takes bounded steps, and is exact whatever changes meanwhile") {
    Owners fs;
    const uint64_t bulk = fs.dir(kRoot, "bulk");
    std::vector<uint64_t> files;
    for (uint32_t i = 0; i < 2'500; ++i) {
        fs.become(i < 300 ? 2'000 + i : kAnna.id, kStaff.id);
        files.push_back(fs.file(bulk, std::to_string(i)));
    }
    fs.become(0, 0);
    for (int i = 0; i < 100; ++i) fs.change_as_anybody();
    fs.clean_all();
    fs.limit(kAnna, "bytes", "1T");
    uint64_t steps = 0;
    for (; fs.sm->accounting() == Accounting::counting; ++steps) {
        for (size_t i = 300 + steps; i < files.size(); i += 100) fs.truncate(files[i], 10);
        for (int i = 0; i < 100; ++i) fs.change_as_anybody();
        fs.check();
        const uint64_t read = fs.sm->rows_read();
        fs.cleanup();
        CHECK(fs.sm->rows_read() - read < 1'500);  // with the clean-up that is due
    }
    CHECK(steps >= 3);
    CHECK(fs.usage(kAnna) == fmt::format("files=2200 dirs=0 bytes={}", steps * 22 * 10));
    for (int i = 0; i < 500; ++i) fs.change_as_anybody();

    Machine batched;  // commits at other points
    REQUIRE(batched.sm->apply(LogIndex{1}, {fs.log.begin(), fs.log.end()}).is_ok());
    CHECK(batched.digest() == fs.digest());
}

TEST_CASE("quotas: one that refuses a large request is reported for a limited time") {
    Owners fs;
    fs.limit(kAnna, "bytes", "1000");
    fs.become(kAnna.id, 100);
    CHECK_ERRC(fs.truncate(fs.file(kRoot, "f"), 1'001), dquot);
    CHECK(fs.sm->full_quotas(fs.clock + QuotaStatus::kRefusalShown - 1).size() == 1);
    CHECK(fs.sm->full_quotas(fs.clock + QuotaStatus::kRefusalShown).empty());
}

TEST_CASE("quotas: all full ones are found, however many there are") {
    Owners fs;
    for (uint32_t id = 1; id <= 600; ++id) fs.limit({Owner::Kind::user, id}, "inodes", "1");
    const uint64_t d = fs.dir(kRoot, "d");
    fs.set(d, kQuotaInodesName, "2");
    for (const uint32_t uid : {1U, 600U}) {
        fs.become(uid, 100);
        fs.file(d, std::to_string(uid));
    }
    fs.sm->full_quotas(fs.clock);
    CHECK(fs.sm->full_quotas(fs.clock).size() == 3);
    fs.unlink(d, "600");
    CHECK(fs.sm->full_quotas(fs.clock).size() == 1);
}

}  // namespace
}  // namespace lumeofs::metad
