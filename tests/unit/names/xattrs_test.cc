// SPDX-License-Identifier: Apache-2.0
// ACLs and extended attributes under leases: their cost in requests, and their coherence (N4, N17).
#include "client/names/xattr_answers.h"
#include "common/auth/keyrings.h"
#include "tests/support/world/acl_bytes.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

using sim::acl_bytes;

const std::string kAccessAcl(kAclName), kInheritedAcl(kDefaultAclName);

// Empty if the attribute is missing.
Bytes xattr_of(Namer& namer, InodeId ino, const std::string& name) {
    const Result<Bytes> value =
        namer.wait<Bytes>([&](auto done) { namer.vfs->getxattr(namer.caller, ino, name, done); });
    REQUIRE((value || value.code() == Errc::nodata));
    return value ? *value : Bytes();
}

std::string xattr_list(Namer& namer, InodeId ino) {
    Bytes names =
        *namer.wait<Bytes>([&](auto done) { namer.vfs->listxattr(namer.caller, ino, done); });
    std::ranges::replace(names, uint8_t{0}, uint8_t{' '});
    return std::string(as_text(names));
}

Status remove_xattr(Namer& namer, InodeId ino, const std::string& name) {
    return namer.status([&](auto done) { namer.vfs->removexattr(namer.caller, ino, name, done); });
}

auto rights_of(Namer& namer, InodeId ino) {
    return std::tuple(namer.getattr(ino)->mode,
                      xattr_of(namer, ino, kAccessAcl),
                      xattr_of(namer, ino, kInheritedAcl),
                      xattr_of(namer, ino, "user.a"),
                      xattr_list(namer, ino));
}

// Returns the outcome. A new inode is appended to `inodes`.
Errc change_rights(Namer& namer, std::vector<InodeId>& inodes, size_t index, Prng random) {
    const InodeId ino = inodes[index];
    const auto mode = static_cast<uint32_t>(random.below(01000));
    const std::string& name = random.chance(1, 2) ? kAccessAcl : kInheritedAcl;
    namer.caller.umask = static_cast<uint32_t>(random.below(01000));
    namer.caller.uid = static_cast<uint32_t>(random.below(2));
    namer.caller.gid = static_cast<uint32_t>(random.below(2));
    switch (random.below(9)) {
        case 0: {
            const Result<Attr> made = namer.mkdir(ino, std::to_string(inodes.size()), mode);
            if (made) inodes.push_back(made->ino);
            return made.code();
        }
        case 1: {
            const auto made = namer.file(ino, std::to_string(inodes.size()), random.below(6'000));
            if (made) inodes.push_back(*made);
            return made.code();
        }
        case 2: return namer.set_mode(ino, mode | (random.chance(1, 3) ? 02000 : 0)).code();
        case 3: return remove_xattr(namer, ino, name).code();
        case 4: return namer.set_xattr(ino, name, acl_bytes(mode)).code();
        case 5: return namer.set_xattr(ino, "user.a", pattern(mode, 2 * uint64_t{mode})).code();
        case 6: return namer.set_xattr(ino, name, pattern(mode, 28)).code();
        default: return namer.set_xattr(ino, name, acl_bytes(mode, mode)).code();
    }
}

}  // namespace

TEST_CASE("xattrs: a private directory below a default ACL takes few requests") {
    Cluster cluster;
    Namer one(cluster, 1, default_mount()), other(cluster, 2, default_mount());
    REQUIRE(one.set_xattr(kRootInode, kInheritedAcl, acl_bytes(0770, 100)).is_ok());
    one.caller.umask = 077;
    uint64_t before = cluster.traffic.to_metads();
    const InodeId dir = one.mkdir(one.mkdir(kRootInode, "top")->ino, "d")->ino;
    std::vector<InodeId> files;
    for (int i = 0; i < 100; ++i) {
        const Opened file = *one.create_in(dir, std::to_string(i));
        const InodeId ino = files.emplace_back(file.attr.ino);
        REQUIRE(xattr_of(one, ino, kAccessAcl) == acl_bytes(0660, 100));
        REQUIRE(one.write(file.handle, 0, pattern(1, 100)).is_ok());
        SetAttrs times;
        times.mtime = FileTime::of(kSecond);
        REQUIRE(one.set(ino, times).is_ok());
        // As tar does, and as cp -p does.
        REQUIRE((i % 2 == 0 ? one.set_mode(ino, 0644).is_ok()
                            : one.set_xattr(ino, kAccessAcl, acl_bytes(0644, 100)).is_ok()));
        REQUIRE(one.close(file.handle).is_ok());
    }
    REQUIRE(one.sync_all().is_ok());
    for (const InodeId ino : files) REQUIRE(xattr_of(one, ino, kAccessAcl) == acl_bytes(0644, 100));
    CHECK(cluster.traffic.to_metads() - before <= 15);

    cluster.run_for(10 * kSecond);
    before = cluster.traffic.to_metads();
    REQUIRE(other.list(dir).size() == 100);
    for (const InodeId ino : files)
        REQUIRE(xattr_of(other, ino, kAccessAcl) == acl_bytes(0644, 100));
    CHECK(cluster.traffic.to_metads() - before <= 3);
}

TEST_CASE("xattrs: logged ACL changes end as committed ones do, also under a new leader") {
    Cluster cluster(1, 3);
    Namer quick(cluster, 1), slow(cluster, 2, false);
    std::vector quicks{quick.mkdir(kRootInode, "q")->ino}, slows{slow.mkdir(kRootInode, "s")->ino};
    int from_memory = 0;
    for (uint64_t step = 0; step < 400; ++step) {
        CAPTURE(step);
        const size_t index = Prng(~step).below(slows.size());
        const Errc expected = change_rights(slow, slows, index, Prng(step));
        const Nanos began = cluster.now();
        REQUIRE(change_rights(quick, quicks, index, Prng(step)) == expected);
        from_memory += cluster.now() == began;
        if (step == 350) cluster.change_leader();
        for (const size_t i : {index, slows.size() - 1})
            REQUIRE(rights_of(quick, quicks[i]) == rights_of(slow, slows[i]));
    }
    CHECK(from_memory > 120);
    for (size_t i = 0; i < slows.size(); ++i)
        REQUIRE(rights_of(slow, quicks[i]) == rights_of(slow, slows[i]));
    CHECK(quick.vfs->status().changes_lost == 0);
}

TEST_CASE("xattrs: another host sees a buffered chmod in the ACL, and can change the default") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2, false);
    REQUIRE(one.set_xattr(kRootInode, kInheritedAcl, acl_bytes(0770, 100)).is_ok());
    const InodeId dir = one.mkdir(kRootInode, "d")->ino, file = one.create_in(dir, "f")->attr.ino;
    REQUIRE(one.set_mode(file, 0600).is_ok());
    REQUIRE(one.sync(dir).is_ok());
    REQUIRE((cluster.committed(file).mode & 0777) == 0660);
    CHECK(xattr_of(other, file, kAccessAcl) == acl_bytes(0600, 100));
    REQUIRE(other.set_xattr(dir, kInheritedAcl, acl_bytes(0750, 7)).is_ok());
    CHECK(xattr_of(one, *one.file(dir, "g"), kAccessAcl) == acl_bytes(0640, 7));
}

TEST_CASE("xattrs: a lease answers queries until another host changes the file") {
    for (const uint64_t size : {10u, 5'000u}) {
        Cluster cluster;
        Namer one(cluster, 1, false), other(cluster, 2, false);
        const InodeId file = *other.file(kRootInode, "f"), bare = *other.file(kRootInode, "bare");
        REQUIRE(other.set_xattr(file, "trusted.t", pattern(1, 1)).is_ok());
        for (uint64_t round = 0; round < 2; ++round) {
            REQUIRE(other.set_xattr(file, "user.a", pattern(round, size)).is_ok());
            cluster.run_for(3 * kSecond);
            REQUIRE((one.lookup("f") && one.lookup("bare")));
            const uint64_t before = cluster.traffic.to_metads();
            for (const uint32_t uid : {0u, 1u, 0u, 1u}) {
                one.caller.uid = uid;
                CHECK(xattr_of(one, file, "user.a") == pattern(round, size));
                CHECK(xattr_of(one, file, "user.missing").empty());
                CHECK(xattr_list(one, file) == (uid == 0 ? "trusted.t user.a " : "user.a "));
                CHECK(xattr_of(one, bare, "user.a").empty());
                CHECK(xattr_list(one, bare).empty());
            }
            CHECK(cluster.traffic.to_metads() - before == (size == 10 ? 0 : 4));
        }
        REQUIRE(remove_xattr(one, file, "user.a").is_ok());
        CHECK(xattr_of(one, file, "user.a").empty());
    }
}

TEST_CASE("xattrs: an export shifts the IDs in ACLs, and keeps its permission checks") {
    Cluster cluster({.metads = 1, .chunkds = 4, .clients = 0, .alike = true, .keys = true}, 1);
    const auto with_key = [&cluster](const Json& key) {
        ClientOptions options = deferring(true);
        options.keys =
            std::make_shared<auth::TokenKeys>(auth::Tokens{cluster.servers().make_token(key)});
        return options;
    };
    Namer owner(cluster, 1, with_key({{"name", "owner"}, {"root", true}}));
    Namer guest(cluster, 2, with_key({{"name", "guest"}, {"uids", "0-999=5000"}}));
    REQUIRE(owner.set_mode(kRootInode, 0777).is_ok());
    const InodeId secret = *owner.file(kRootInode, "secret");
    REQUIRE(owner.set_mode(secret, 0600).is_ok());
    REQUIRE(owner.set_xattr(secret, "user.a", pattern(1, 9)).is_ok());
    REQUIRE(owner.set_xattr(kRootInode, kInheritedAcl, acl_bytes(0770, 5'100)).is_ok());
    CHECK(guest.lookup("secret")->xattrs.names().empty());
    const auto read = [&](auto done) { guest.vfs->getxattr({}, secret, "user.a", done); };
    CHECK(guest.wait<Bytes>(read).code() == Errc::acces);

    const InodeId file = *guest.file(guest.mkdir(kRootInode, "d")->ino, "f");
    CHECK(guest.logged() > 0);
    CHECK(xattr_of(guest, file, kAccessAcl) == acl_bytes(0660, 100));
    CHECK(guest.set_mode(file, 0600, 2'000).code() == Errc::perm);
    CHECK(guest.set_xattr(file, "trusted.t", {}).code() == Errc::perm);
    CHECK(xattr_of(owner, file, kAccessAcl) == acl_bytes(0660, 5'100));
    CHECK(guest.vfs->status().changes_lost == 0);
}

TEST_CASE("xattrs: a scan that exceeds the budget still finds answers") {
    Cluster cluster;
    TestClient client(cluster);
    MetadataBudget budget(client.loop, 1'000'000);
    XattrAnswers answers(budget);
    int hits = 0;
    for (uint64_t i = 0; i < 3'000; ++i) {
        Attr attr;
        attr.ino = InodeId{1 + i % 1'000};
        answers.find(attr, "user.a") ? void(++hits) : answers.keep(attr, "user.a", Bytes(1'000));
        cluster.run_for(100 * kMicrosecond);
    }
    CHECK(budget.bytes() <= budget.limit());
    CHECK(budget.evicted_bytes() > 0);
    CHECK(hits > 1'000);
}

}  // namespace lumeofs::client_test
