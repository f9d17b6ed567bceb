// SPDX-License-Identifier: Apache-2.0
// Reservations and unlinked open files in a whole cluster: their quotas (I22) and holders (I35).
//
// It sees the planted bug metad.unknown_holds_end.
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct ChargedCluster {
    static constexpr uint64_t kUnit = 1 << 16;

    ChargedCluster() { anna.caller.uid = 1000; }
    // Ten units.
    void limit() {
        std::string name = "lumeofs.quota.bytes";
        InodeId at = account = home;
        SUBCASE("of a directory") {}
        SUBCASE("of a user") {
            name = "lumeofs.quota.user.1000.bytes";
            at = kRootInode;
            account = metad::Owner{metad::Owner::Kind::user, 1000}.account();
        }
        REQUIRE(root.set_xattr(at, name, {'6', '4', '0', 'K'}).is_ok());
    }
    metad::StateMachine& state() { return cluster.leading().state(); }
    uint64_t used() { return state().quota_status(account, 0).used.bytes; }
    Errc write(const Opened& file, uint64_t from, uint64_t units) {
        const auto written = anna.write(file.handle, from * kUnit, pattern(1, units * kUnit));
        return written ? anna.fsync(file.handle).code() : written.code();
    }
    Errc reserve(const Opened& file, uint64_t units) {
        return anna.punch(file.handle, kFallocateKeepSize, 0, units * kUnit).code();
    }
    Opened nameless() {
        return *anna.wait<Opened>([&](auto done) {
            anna.vfs->create(anna.caller, home, "", 0600, 2 | OpenMode::kNameless, done);
        });
    }
    bool is_freed(const Opened& file) {
        cluster.run_for(10 * kSecond);
        return !state().inode(file.attr.ino) && state().check_invariants().empty();
    }

    Cluster cluster{1, 3};
    Namer anna{cluster, 1}, root{cluster, 2, false};
    const InodeId home = root.mkdir(kRootInode, "home", 0777)->ino;
    InodeId account;
};

TEST_CASE_FIXTURE(ChargedCluster, "charges: a reservation counts until a truncation") {
    limit();
    const Opened a = *anna.create_in(home, "a"), b = *anna.create_in(home, "b");
    CHECK(reserve(a, 3) == Errc::ok);
    CHECK(reserve(a, 6) == Errc::ok);
    CHECK(reserve(b, 5) == Errc::dquot);
    CHECK(reserve(b, 4) == Errc::ok);
    CHECK(write(a, 0, 6) == Errc::ok);
    CHECK(write(a, 6, 1) == Errc::dquot);
    CHECK(used() == 10 * kUnit);
    REQUIRE(anna.truncate(b.attr.ino, 0, b.handle).is_ok());
    CHECK(write(a, 6, 4) == Errc::ok);
    CHECK(state().check_invariants().empty());
}

TEST_CASE_FIXTURE(ChargedCluster, "charges: the reservation of an older client counts too") {
    limit();
    cluster.traffic.rewrite = [](wire::MutationT& mutation) {
        if (auto* op = mutation.op.AsAllocate()) op->reserved_end = 0;
    };
    CHECK(reserve(*anna.create_in(home, "a"), 6) == Errc::ok);
    CHECK(used() == 6 * kUnit - kBlockSize + 1);
    CHECK(reserve(*anna.create_in(home, "b"), 6) == Errc::dquot);
}

TEST_CASE_FIXTURE(ChargedCluster, "charges: an unlinked file counts, even without its directory") {
    limit();
    const InodeId dir = anna.mkdir(home, "d")->ino;
    const Opened a = *anna.create_in(dir, "a"), b = *anna.create_in(home, "b");
    CHECK(write(a, 0, 4) == Errc::ok);
    REQUIRE(anna.unlink(dir, "a").is_ok());
    REQUIRE(anna.rmdir(home, "d").is_ok());
    CHECK(write(a, 4, 4) == Errc::ok);
    CHECK(write(a, 8, 4) == Errc::dquot);
    CHECK(anna.truncate(a.attr.ino, 12 * kUnit, a.handle).code() == Errc::dquot);
    CHECK(write(b, 0, 4) == Errc::dquot);
    CHECK(state().sums_below(home).bytes == 0);
    CHECK(state().check_invariants().empty());
    REQUIRE(anna.close(a.handle).is_ok());
    CHECK(write(b, 0, 10) == Errc::ok);
    CHECK(is_freed(a));
}

TEST_CASE_FIXTURE(ChargedCluster, "charges: the space of a closed file is free at once") {
    limit();
    for (int i = 0; i < 5; ++i) {
        const Opened scratch = nameless();
        REQUIRE(write(scratch, 0, 10) == Errc::ok);
        REQUIRE(anna.close(scratch.handle).is_ok());
        const Result<InodeId> file = anna.file(home, "f", 10 * kUnit);
        REQUIRE(file.is_ok());
        REQUIRE(root.close(root.open(*file, 0)->handle).is_ok());  // it stays cached there
        REQUIRE(anna.unlink(home, "f").is_ok());
    }
    for (int i = 0; i < 5; ++i) {
        REQUIRE(anna.file(home, "new", 5 * kUnit).is_ok());
        REQUIRE(anna.rename(home, "new", home, "f").is_ok());
    }
}

TEST_CASE_FIXTURE(ChargedCluster, "charges: a nameless file counts once when it is linked") {
    limit();
    const Opened file = nameless();
    CHECK(write(file, 0, 8) == Errc::ok);
    CHECK(used() == 8 * kUnit);
    CHECK(anna.link(file.attr.ino, home, "f").is_ok());
    CHECK(used() == 8 * kUnit);
    CHECK(state().check_invariants().empty());
}

TEST_CASE_FIXTURE(ChargedCluster, "holders: unlinked files outlast an outage and new leaders") {
    const InodeId own = anna.mkdir(home, "private")->ino;
    const std::array files{nameless(), *anna.create_in(own, "a"), *anna.create_in(home, "b")};
    for (const Opened& file : files) REQUIRE(write(file, 0, 1) == Errc::ok);
    REQUIRE(anna.unlink(own, "a").is_ok());
    REQUIRE(anna.sync_all().is_ok());
    REQUIRE(root.unlink(home, "b").is_ok());
    REQUIRE(anna.write(files[0].handle, kUnit, pattern(2, kUnit)).is_ok());
    anna.cut_off();
    for (int i = 0; i < 2; ++i) {
        cluster.change_leader();
        cluster.run_for(45 * kSecond);
    }
    for (const Opened& file : files) REQUIRE(state().inode(file.attr.ino));
    SUBCASE("it returns") {
        anna.join_again();
        REQUIRE(anna.fsync(files[0].handle).is_ok());
        CHECK(*anna.read(files[0].handle, kUnit, kUnit) == pattern(2, kUnit));
        for (const Opened& file : files) {
            CHECK(*anna.read(file.handle, 0, kUnit) == pattern(1, kUnit));
            CHECK(anna.close(file.handle).is_ok());
        }
    }
    SUBCASE("it is evicted") {
        const SessionId holder = state().holders_of(files[0].attr.ino).at(0);
        REQUIRE(cluster.admin({"DELETE", "/sessions/" + holder.to_string()}).is_ok());
    }
    for (const Opened& file : files) CHECK(is_freed(file));
}

}  // namespace
}  // namespace lumeofs::client_test
