// SPDX-License-Identifier: Apache-2.0
// Reservations and unlinked open files in a whole cluster: their quotas (I22) and holders (I35).
//
// It sees the planted bug metad.unknown_holds_end.
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/support/world/simulated_release.h"
#include "tests/unit/client/namer.h"

// Replaces common/base/own_release.cc.
const lumeofs::Release& lumeofs::own_release() { return sim::simulated_release(); }

namespace lumeofs::client_test {
namespace {

struct ChargedCluster {
    static constexpr uint64_t kUnit = 1 << 16;

    ChargedCluster() { anna.caller.uid = 1000, anna.caller.gid = 50; }
    // Ten units, for Anna's directory, user or group.
    void limit_home() { set_limit(home, "lumeofs.quota.bytes", home); }
    void limit_owner(metad::Owner owner) {
        const std::string name = std::string(owner.kind_text()) + "." + std::to_string(owner.id);
        set_limit(kRootInode, "lumeofs.quota." + name + ".bytes", owner.account());
    }
    void set_limit(InodeId at, const std::string& name, InodeId limited) {
        account = limited;
        REQUIRE(root.set_xattr(at, name, {'6', '4', '0', 'K'}).is_ok());
    }
    void limit() {
        SUBCASE("of a directory") { limit_home(); }
        SUBCASE("of a user") { limit_owner({metad::Owner::Kind::user, 1000}); }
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
    CHECK(anna.punch(a.handle, 0, 0, 12 * kUnit).code() == Errc::dquot);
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

// `reader` has Anna's file of eight units open.
struct HeldFile : ChargedCluster {
    void hold() {
        file = *anna.create_in(home, "v1");
        REQUIRE(write(file, 0, 8) == Errc::ok);
        REQUIRE(anna.close(file.handle).is_ok());
        file.handle = reader.open(file.attr.ino)->handle;
        cluster.run_for(3 * kSecond);
    }
    void unlink() { REQUIRE(root.unlink(home, "v1").is_ok()); }
    uint64_t units_after(Nanos time) {
        cluster.run_for(time);
        REQUIRE(state().check_invariants().empty());
        return used() / kUnit;
    }
    // By the command that evicts each holder.
    std::map<std::string, std::string> reported() {
        std::map<std::string, std::string> titles;
        const ApiAnswer status = cluster.admin({"GET", "/cluster/status"});
        for (const Json& problem : status.json["problems"].items()) {
            if (problem["code"].text() != "DELETED_DATA_HELD") continue;
            for (const Json& step : problem["next"].items()) {
                if (step["command"].text().starts_with("lumeofs"))
                    titles[step["command"].text()] = problem["title"].text();
            }
        }
        return titles;
    }
    static ClientOptions in_container() {
        ClientOptions options = default_mount();
        options.host = "web1";
        options.mount_path = "/mnt";
        return options;
    }

    static constexpr Nanos kUntilDormant = kSessionTimeout + 5 * kSecond;
    Namer reader{cluster, 3, in_container()};
    const std::string session = std::to_string(reader.vfs->status().session);
    Opened file;
};

TEST_CASE_FIXTURE(HeldFile, "dormant holders: the charge ends, and resumes at a return") {
    limit();
    SUBCASE("of a group") { limit_owner({metad::Owner::Kind::group, 50}); }
    hold();
    unlink();
    CHECK(reported().empty());
    reader.cut_off();
    const Opened next = *anna.create_in(home, "v2");
    CHECK(write(next, 0, 8) == Errc::dquot);
    const std::string evict = "lumeofs client evict " + session;
    CHECK(reported()[evict] == "web1:/mnt holds 512.0 KiB in 1 deleted file, and a quota is full");
    CHECK(units_after(kUntilDormant) == 0);
    CHECK(write(next, 0, 8) == Errc::ok);
    CHECK(state().quota_status(account, 0).used.files == 1);
    cluster.change_leader();
    CHECK(units_after(10 * kSecond) == 8);
    CHECK(reported()[evict] == "web1:/mnt does not respond, and holds 512.0 KiB in 1 deleted file");
    reader.join_again();
    CHECK(*reader.read(file.handle, 0, 8 * kUnit) == pattern(1, 8 * kUnit));
    CHECK(reader.write(file.handle, 8 * kUnit, pattern(2, 3 * kUnit)).code() == Errc::dquot);
    CHECK(units_after(3 * kSecond) == 16);
    REQUIRE(reader.close(file.handle).is_ok());
    CHECK(is_freed(file));
    CHECK(used() == 8 * kUnit);
    CHECK(reported().empty());
}

TEST_CASE_FIXTURE(HeldFile, "dormant holders: a later deletion frees the quota at once") {
    limit_home();
    hold();
    reader.cut_off();
    cluster.kill_metads();
    for (size_t i = 0; i < 3; ++i) cluster.start_metad(i);
    cluster.run_for(kUntilDormant + 10 * kSecond);
    unlink();
    CHECK(used() == 0);
    CHECK(units_after(5 * kSecond) == 0);
    REQUIRE(state().inode(file.attr.ino));
    REQUIRE(cluster.admin({"DELETE", "/sessions/" + session}).is_ok());
    CHECK(is_freed(file));
    CHECK(used() == 0);
    CHECK(reported().empty());
}

TEST_CASE_FIXTURE(HeldFile, "dormant holders: one active holder keeps the charge") {
    limit_home();
    hold();
    const HandleId own = anna.open(file.attr.ino, 0)->handle;
    unlink();
    reader.cut_off();
    CHECK(units_after(kUntilDormant) == 8);
    CHECK(reported().size() == 1);
    REQUIRE(anna.close(own).is_ok());
    CHECK(write(*anna.create_in(home, "v2"), 0, 10) == Errc::ok);
    CHECK(units_after(5 * kSecond) == 10);
    CHECK(state().inode(file.attr.ino));
}

struct UpToFormat3 : sim::OldRelease {
    UpToFormat3() : OldRelease(3) {}
};
struct HeldInFormat3 : UpToFormat3, HeldFile {};

TEST_CASE_FIXTURE(HeldInFormat3, "dormant holders: the charge lasts until format 4") {
    limit_home();
    hold();
    unlink();
    reader.cut_off();
    CHECK(units_after(kUntilDormant) == 8);
    CHECK(reported().size() == 1);
    sim::install_current_release(cluster.servers());
    CHECK(units_after(5 * kSecond) == 0);
}

TEST_CASE_FIXTURE(HeldInFormat3, "holes: they count until format 4, also for an open writer") {
    limit();
    const Opened sparse = *anna.create_in(home, "sparse");
    CHECK(anna.truncate(sparse.attr.ino, 11 * kUnit, sparse.handle).code() == Errc::dquot);
    CHECK(write(sparse, 7, 1) == Errc::ok);
    CHECK(used() == 8 * kUnit);
    sim::install_current_release(cluster.servers());
    CHECK(units_after(5 * kSecond) == 1);
    CHECK(write(sparse, 1'000, 8) == Errc::ok);
    CHECK(write(sparse, 0, 2) == Errc::dquot);
    CHECK(write(sparse, 0, 1) == Errc::ok);
    CHECK(used() == 10 * kUnit);
}

TEST_CASE_FIXTURE(HeldFile, "dormant holders: more files than one command or report covers") {
    limit_home();
    const InodeId own = reader.mkdir(home, "private")->ino;
    for (int i = 0; i < 1'100; ++i) {
        const Opened one = *reader.create_in(own, "scratch");
        REQUIRE(reader.write(one.handle, 0, Bytes(100, 1)).is_ok());
        REQUIRE(reader.unlink(own, "scratch").is_ok());
    }
    REQUIRE(reader.sync_all().is_ok());
    REQUIRE(used() == 110'000);
    reader.cut_off();
    cluster.run_for(kUntilDormant);
    CHECK(used() == 0);
    CHECK(reported()["lumeofs client evict " + session].ends_with(" in 1100 deleted files"));
}

}  // namespace
}  // namespace lumeofs::client_test
