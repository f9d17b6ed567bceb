// SPDX-License-Identifier: Apache-2.0
#include "common/base/acl.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {

namespace {
struct WithFile : Cluster {
    WithFile() { f = file(kRoot, "f"); }
    wire::MetaReplyT set(const std::string& name, size_t bytes = 3, uint32_t flags = 0) {
        wire::SetXattrT op;
        op.ino = f;
        op.name = name;
        op.value.assign(bytes, 7);
        op.flags = flags;
        return mutate(op);
    }
    wire::MetaReplyT get(const std::string& name) {
        wire::GetXattrT op;
        op.ino = f;
        op.name = name;
        return query(op);
    }
    wire::MetaReplyT remove(const std::string& name) {
        wire::RemoveXattrT op;
        op.ino = f;
        op.name = name;
        return mutate(op);
    }
    std::string list() {
        wire::ListXattrT op;
        op.ino = f;
        auto reply = query(op);
        return std::string(reply.data.begin(), reply.data.end());
    }
    uint64_t f = 0;
};
}  // namespace

TEST_CASE("xattr: set, get, list, replace, remove") {
    WithFile fs;
    CHECK(fs.set("user.b").attr->ctime_ns == fs.clock);
    CHECK(fs.set("user.a", 0).errc == 0);
    CHECK(fs.get("user.b").data == std::vector<uint8_t>(3, 7));
    CHECK(fs.get("user.a").errc == 0);
    CHECK(fs.list() == std::string("user.a\0user.b\0", 14));
    CHECK_ERRC(fs.set("user.b", 4, 1), exist);
    CHECK_ERRC(fs.set("user.c", 4, 2), nodata);
    CHECK(fs.set("user.b", 4, 2).errc == 0);
    CHECK(fs.remove("user.b").errc == 0);
    CHECK_ERRC(fs.remove("user.b"), nodata);
    CHECK_ERRC(fs.get("user.b"), nodata);
}

TEST_CASE("xattr: names, sizes and namespaces that are refused") {
    WithFile fs;
    CHECK_ERRC(fs.set(""), range);
    CHECK_ERRC(fs.set("user." + std::string(251, 'x')), range);
    CHECK_ERRC(fs.set("user."), inval);
    CHECK_ERRC(fs.set("system.x"), opnotsupp);
    CHECK_ERRC(fs.set("system.posix_acl_access"), inval);
    CHECK_ERRC(fs.set("user.x", kMaxXattrValueBytes + 1), toobig);
    CHECK_ERRC(fs.set("user.x", 1, 4), inval);
    CHECK(fs.set("user.x", kMaxXattrValueBytes).errc == 0);
    CHECK_ERRC(fs.set("user.y", 1000), nospc);
    CHECK(fs.set("user.x", 10).errc == 0);
    CHECK(fs.set("user.y", 1000).errc == 0);
    CHECK(fs.set("trusted.t").errc == 0);
    fs.caller.check = true;
    fs.caller.uid = 9;
    CHECK_ERRC(fs.set("trusted.t"), perm);
    CHECK_ERRC(fs.get("trusted.t"), nodata);
    CHECK_ERRC(fs.set("user.z"), acces);
}

TEST_CASE("acl: a default that is there when a file is made beats the umask [58]; modes agree") {
    WithFile fs;
    fs.caller.umask = 077;
    CHECK(fs.make(kRoot, "before", S_IFREG | 0666).attr->mode == (S_IFREG | 0600));
    wire::SetXattrT set;
    set.ino = kRoot;
    set.name = kDefaultAclName;
    set.value = {2, 0, 0, 0};
    for (uint8_t tag : Bytes{1, 2, 4, 16, 32})  // all rights for owner, user 9, group, mask, others
        set.value.insert(set.value.end(), {tag, 0, 7, 0, 9, 0, 0, 0});
    REQUIRE(fs.mutate(set).errc == 0);
    fs.f = fs.make(kRoot, "after", S_IFREG | 0666).attr->ino;
    CHECK(fs.attr(fs.f).mode == (S_IFREG | 0666));
    wire::SetAttrT chmod;
    chmod.ino = fs.f;
    chmod.valid = static_cast<uint32_t>(wire::SetAttrBits::mode);
    for (chmod.mode = 0; chmod.mode <= 0777; ++chmod.mode) {
        REQUIRE(fs.mutate(chmod).errc == 0);
        REQUIRE(Acl::parse(fs.get(std::string(kAclName)).data)->mode() == chmod.mode);
    }
}

TEST_CASE("xattr: very many of a freed file go in steps [40]") {
    WithFile fs;
    for (int i = 0; i < 900; ++i) CHECK(fs.set("user." + std::to_string(i), 1).errc == 0);
    CHECK(fs.unlink(kRoot, "f").errc == 0);
    CHECK(fs.sm->cleanup_pending());
    fs.check();
    int steps = 1;
    while (fs.cleanup().more) ++steps;
    CHECK(steps == 2);
    CHECK(!fs.sm->cleanup_pending());
}

}  // namespace lumeofs::metad
