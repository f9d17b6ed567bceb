// SPDX-License-Identifier: Apache-2.0
// Permission leases on a directory that several mounts change (N18).
#include "client/mount.h"
#include "tests/support/world/acl_bytes.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct ContendedDirectory {
    explicit ContendedDirectory(size_t metads = 1) : cluster(1, metads) { contend(); }

    void contend() {
        cluster.run_for(3 * kSecond);
        REQUIRE(holder.getattr(dir).is_ok());
        REQUIRE(other.file(dir, "x").is_ok());
        REQUIRE(other.unlink(dir, "x").is_ok());
        REQUIRE(holder.getattr(dir).is_ok());
        REQUIRE(leased());
    }
    std::optional<Attr> leased() { return holder.vfs->parts().attributes.permissions({}, dir); }
    Result<Bytes> acl() {
        return holder.wait<Bytes>(
            [&](auto done) { holder.vfs->getxattr({}, dir, std::string(kAclName), done); });
    }
    ClientOptions options() {
        ClientOptions chosen;
        chosen.deferred = [this] { return Deferred{sole_writer, sole_writer, sole_writer}; };
        return chosen;
    }

    bool sole_writer = false;
    Cluster cluster;
    Namer holder{cluster, 1, options()}, other{cluster, 2, options()};
    const InodeId dir = other.mkdir(kRootInode, "shared")->ino;
};

}  // namespace

TEST_CASE("permission lease: it survives creates, and answers for ACLs but not for stat") {
    ContendedDirectory f;
    uint64_t queries = f.cluster.traffic.queries;
    CHECK(f.acl().code() == Errc::nodata);
    CHECK(f.cluster.traffic.queries == queries);

    const Bytes acl = sim::acl_bytes(0750, 7);
    REQUIRE(f.other.set_xattr(f.dir, std::string(kAclName), acl).is_ok());
    f.contend();
    queries = f.cluster.traffic.queries;
    const uint64_t mutations = f.cluster.traffic.mutations;
    REQUIRE(f.holder.file(f.dir, "a", 1000).is_ok());
    REQUIRE(f.other.file(f.dir, "b", 1000).is_ok());
    REQUIRE(f.leased());
    CHECK((f.leased()->mode & 0777) == 0750);
    CHECK(f.leased()->attr_time == 0);
    CHECK(*f.acl() == acl);
    CHECK(f.cluster.traffic.queries == queries);
    CHECK(f.cluster.traffic.mutations == mutations + 4);
    CHECK(f.holder.getattr(f.dir)->version == f.cluster.committed(f.dir).version);

    REQUIRE(f.holder.lookup("shared").is_ok());
    const auto passed = f.holder.vfs->parts().names.passable({}, kRootInode, "shared");
    REQUIRE(passed);
    CHECK(passed->ino == f.dir);
    CHECK(passed->attr_time == 0);
}

TEST_CASE("permission lease: each change of the directory itself ends it") {
    ContendedDirectory f;
    for (Namer* author : {&f.other, &f.holder}) {
        REQUIRE(author->set_mode(f.dir, 0700, 5).is_ok());
        CHECK_FALSE(f.leased());
        f.contend();
        REQUIRE(author->set_xattr(f.dir, std::string(kAclName), sim::acl_bytes(0750, 7)).is_ok());
        CHECK_FALSE(f.leased());
        f.contend();
    }
    REQUIRE(f.other.rename(kRootInode, "shared", kRootInode, "moved").is_ok());
    CHECK_FALSE(f.leased());
    f.contend();
    REQUIRE(f.other.rmdir(kRootInode, "moved").is_ok());
    CHECK_FALSE(f.leased());
}

TEST_CASE("permission lease: a holder that is cut off stops using it before a chmod returns") {
    ContendedDirectory f(3);
    f.holder.cut_off();
    SUBCASE("under the same leader") {}
    SUBCASE("under the next leader") { f.cluster.change_leader(); }
    REQUIRE(f.other.set_mode(f.dir, 0700).is_ok());
    CHECK_FALSE(f.leased());
    f.holder.join_again();
    REQUIRE(f.holder.getattr(kRootInode).is_ok());
    CHECK_FALSE(f.leased());
}

TEST_CASE("permission lease: a write lease on the directory ends it") {
    for (const bool by_holder : {false, true}) {
        ContendedDirectory f;
        Namer& writer = by_holder ? f.holder : f.other;
        f.cluster.run_for(3 * kSecond);
        f.sole_writer = true;
        for (int i = 0; i < 20; ++i) REQUIRE(writer.file(f.dir, std::to_string(i)).is_ok());
        REQUIRE(writer.set_mode(f.dir, 0700).is_ok());
        REQUIRE(writer.logged() > 0);
        REQUIRE(f.other.file(f.dir, "takes the holder's read lease").is_ok());
        CHECK_FALSE(f.leased());
    }
}

}  // namespace lumeofs::client_test
