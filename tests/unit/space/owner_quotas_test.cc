// SPDX-License-Identifier: Apache-2.0
// Quotas of users and groups as mounts and administrators meet them, in a whole cluster (I22).
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct OwnedCluster {
    static constexpr uint64_t kStep = 1 << 16;

    OwnedCluster() { anna.caller.uid = 1000, anna.caller.gid = 50; }

    Json ask(const char* method, const char* path, const Json& arguments = {}) {
        const ApiAnswer answer = cluster.admin({method, path, arguments});
        REQUIRE_MESSAGE(answer.is_ok(), answer.error_text());
        return answer.json;
    }
    void limit(const char* kind, uint32_t id, const char* what, const std::string& value) {
        ask("PUT", "/owner-quotas", {{kind, id}, {what, value}});
    }
    Json quota(const char* kind, uint32_t id) {
        return ask("GET", "/owner-quotas", {{kind, id}})["items"].items().at(0);
    }
    // Appends until a write is refused, or `most` steps are written. Returns their number.
    static uint64_t append(Namer& mount, const Opened& file, uint64_t most) {
        const uint64_t end = mount.getattr(file.attr.ino)->size;
        for (uint64_t steps = 0; steps < most; ++steps) {
            const auto written = mount.write(file.handle, end + steps * kStep, Bytes(kStep, 1));
            if (written.code() == Errc::dquot) return steps;
            REQUIRE(written.is_ok());
        }
        return most;
    }
    std::string warnings() {
        std::string titles;
        for (const Json& one : ask("GET", "/cluster/status")["problems"].items()) {
            if (one["code"].text() == "QUOTA_FULL") titles += one["title"].text() + "\n";
        }
        return titles;
    }
    static Bytes contents(Namer& mount, const std::string& path) {
        const Result<Attr> attr = mount.wait<Attr>(
            [&](auto done) { mount.vfs->resolve_path({}, kRootInode, path, false, done); });
        REQUIRE_MESSAGE(attr.is_ok(), path);
        const HandleId handle = mount.open(attr->ino, 0)->handle;
        Bytes bytes = *mount.read(handle, 0, attr->size + 1);
        REQUIRE(mount.close(handle).is_ok());
        return bytes;
    }

    Cluster cluster{1, 3};
    Namer anna{cluster, 1}, root{cluster, 2};
};

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: one mount passes neither a user's nor a group's") {
    const Opened early = *anna.create_in(kRootInode, "early");
    REQUIRE(append(anna, early, 3) == 3);
    limit("uid", 1000, "limit_bytes", "640K");
    limit("gid", 50, "limit_bytes", "1M");
    anna.caller.gid = 51;
    const Opened other_group = *anna.create_in(kRootInode, "other group");
    CHECK(append(anna, other_group, 4) == 4);
    CHECK(append(anna, early, 9) == 3);
    CHECK(anna.punch(other_group.handle, 0, 0, 5 * kStep).code() == Errc::dquot);
    anna.caller.uid = 1001, anna.caller.gid = 50;
    CHECK(append(anna, *anna.create_in(kRootInode, "other user"), 99) == 10);
    CHECK(append(root, *root.create_in(kRootInode, "unlimited"), 20) == 20);
    ask("DELETE", "/owner-quotas", {{"uid", 1000}});
    CHECK(append(anna, other_group, 9) == 9);
    CHECK(append(anna, early, 9) == 0);
}

TEST_CASE_FIXTURE(OwnedCluster,
                  "default quota: it binds each owner that lacks a limit, except root") {
    const Opened early = *anna.create_in(kRootInode, "early");
    REQUIRE(append(anna, early, 3) == 3);
    ask("PUT",
        "/owner-quotas",
        {{"uid", "default"}, {"limit_bytes", "320K"}, {"limit_inodes", "2"}});
    CHECK(append(anna, early, 9) == 2);
    CHECK(warnings() == "the quota of user 1000 is full: 320.0 KiB of 320.0 KiB used\n");
    CHECK(append(root, *root.create_in(kRootInode, "root's"), 9) == 9);
    limit("uid", 1000, "limit_bytes", "1M");
    CHECK(append(anna, early, 2) == 2);
    CHECK(anna.file(kRootInode, "second").is_ok());
    CHECK(anna.file(kRootInode, "third").code() == Errc::dquot);
    CHECK(quota("uid", 1000)["default"].flag());
    ask("DELETE", "/owner-quotas", {{"uid", 1000}});
    CHECK(append(anna, early, 9) == 0);
    anna.caller.uid = 1001;
    CHECK(append(anna, *anna.create_in(kRootInode, "another user"), 9) == 5);
    CHECK(cluster.admin({"PUT", "/owner-quotas", {{"gid", "default"}, {"limit_bytes", "1K:2K"}}})
              .status == 400);
    ask("DELETE", "/owner-quotas", {{"uid", "default"}});
    CHECK(append(anna, early, 9) == 9);
    CHECK(cluster.leading().state().check_invariants().empty());
}

TEST_CASE_FIXTURE(OwnedCluster,
                  "owner quota: statfs shows the caller the limit with the least room") {
    const auto room = [](Namer& mount) {
        const StatFs shown = *mount.wait<StatFs>(
            [&](auto done) { mount.vfs->statfs(mount.caller, kRootInode, done); });
        return std::pair(shown.total_bytes / kStep, shown.free_bytes / kStep);
    };
    limit("uid", 1000, "limit_bytes", "640K");
    REQUIRE(anna.file(kRootInode, "f", 2 * kStep).is_ok());
    REQUIRE(anna.sync_all().is_ok());
    CHECK(room(anna) == std::pair<uint64_t, uint64_t>(10, 8));
    ask("PUT", "/owner-quotas", {{"gid", "default"}, {"limit_bytes", "320K"}});
    CHECK(room(anna) == std::pair<uint64_t, uint64_t>(5, 3));
    CHECK(room(root).second > 1'000);
}

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: an open file that changes hands changes its quota") {
    limit("gid", 60, "limit_bytes", "256K");
    const Opened file = *anna.create_in(kRootInode, "f");
    SetAttrs chgrp;
    chgrp.gid = 60;
    REQUIRE(append(anna, file, 5) == 5);
    CHECK(anna.set(file.attr.ino, chgrp).code() == Errc::dquot);
    REQUIRE(anna.truncate(file.attr.ino, kStep, file.handle).is_ok());
    REQUIRE(anna.set(file.attr.ino, chgrp).is_ok());
    CHECK(append(anna, file, 9) == 3);
    chgrp.gid = 50;
    REQUIRE(anna.set(file.attr.ino, chgrp).is_ok());
    CHECK(append(anna, file, 9) == 9);
    CHECK(quota("gid", 60)["used_bytes"].number() == 0);
}

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: changes acknowledged before it was set are kept") {
    const InodeId dir = anna.mkdir(kRootInode, "d")->ino;
    REQUIRE(anna.file(dir, "first").is_ok());
    REQUIRE(anna.sync_all().is_ok());
    bool conflicts = false;
    SUBCASE("connected") {}
    SUBCASE("during an outage") { anna.cut_off(); }
    SUBCASE("during an outage, with a conflict") { anna.cut_off(), conflicts = true; }
    for (const char* name : {"a", "b", "c"}) REQUIRE(anna.file(dir, name, 20'000).is_ok());
    REQUIRE(anna.logged() > 0);
    limit("uid", 1000, "limit_inodes", "1");
    limit("uid", 1000, "limit_bytes", "1");
    if (conflicts) REQUIRE(root.file(dir, "c").is_ok());
    anna.join_again();
    REQUIRE(anna.turn([&] {
        const ClientStatus now = anna.vfs->status();
        return now.lease_valid && now.changes_logged + now.dirty_bytes + now.recovery_pending == 0;
    }));
    for (const char* path : {"d/a", "d/b", conflicts ? "lost+found-1000/d/c" : "d/c"})
        CHECK(contents(root, path) == pattern(20'000, 20'000));
    const size_t list = conflicts ? contents(root, "lost+found-1000/UNAPPLIED-CHANGES").size() : 0;
    CHECK(quota("uid", 1000)["used_bytes"].number() == 60'000 + list);
    CHECK(anna.sync_all().is_ok() == !conflicts);
    CHECK(anna.file(dir, "more").code() == Errc::dquot);
}

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: the data of an ended session is saved beyond it") {
    limit("uid", 1000, "limit_inodes", "1");
    limit("uid", 1000, "limit_bytes", "64K");
    const Opened file = *anna.create_in(kRootInode, "f");
    REQUIRE(append(anna, file, 1) == 1);
    anna.cut_off();
    REQUIRE(root.truncate(file.attr.ino, kStep).is_ok());
    anna.join_again();
    CHECK(anna.fsync(file.handle).code() == Errc::io);
    REQUIRE(anna.turn([&] { return anna.vfs->status().recovery_pending == 0; }));
    CHECK(contents(root, "lost+found-1000/f") == Bytes(kStep, 1));
}

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: a claim to save data counts only in lost+found") {
    limit("uid", 1000, "limit_inodes", "1");
    limit("uid", 1000, "limit_bytes", "64K");
    const InodeId file = *anna.file(kRootInode, "f");
    anna.caller.recovers = true;
    CHECK(anna.file(kRootInode, "more").code() == Errc::dquot);
    CHECK(anna.mkdir(kRootInode, "lost+found-7").code() == Errc::dquot);
    cluster.traffic.rewrite = [](wire::MutationT& mutation) {  // so that the length needs room
        if (auto* op = mutation.op.AsSetAttr()) op->sparse = false;
    };
    CHECK(anna.truncate(file, 2 * kStep).code() == Errc::dquot);
    const Result<Attr> own = anna.mkdir(kRootInode, "lost+found-1000");
    REQUIRE(own.is_ok());
    CHECK(anna.file(own->ino, "saved").is_ok());
}

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: only an owner near the limit waits for commits") {
    const auto is_logged = [this](const std::string& name) {
        cluster.run_for(3 * kSecond);
        REQUIRE(anna.mkdir(kRootInode, name).is_ok());
        return anna.logged() > 0;
    };
    ask("POST", "/owner-quotas/count");
    CHECK(is_logged("counted"));
    limit("gid", 7, "limit_inodes", "9");
    CHECK(is_logged("another is limited"));
    limit("gid", 50, "limit_inodes", "9");
    CHECK(!is_logged("limited"));
    ask("DELETE", "/owner-quotas", {{"gid", 50}});
    CHECK(is_logged("free"));
}

TEST_CASE_FIXTURE(OwnedCluster, "status names each quota that is full or has refused a write") {
    const InodeId dir = root.mkdir(kRootInode, "d")->ino;
    ask("PUT", "/quotas", {{"path", "/d"}, {"limit_inodes", "1"}});
    limit("uid", 1000, "limit_bytes", "100K");
    limit("gid", 50, "limit_bytes", "1M");
    CHECK(warnings().empty());
    const Opened file = *anna.create_in(dir, "f");
    REQUIRE(append(anna, file, 2) == 1);
    const std::string of_directory = "the quota of /d is full: 1 of 1 inode used\n";
    const std::string of_user =
        "the quota of user 1000 has refused a request: 64.0 KiB of 100.0 KiB used\n";
    CHECK(warnings() == of_directory + of_user);
    CHECK(quota("uid", 1000)["state"].text() == "refused");
    limit("uid", 1000, "limit_bytes", "1M");
    CHECK(warnings() == of_directory);
}

TEST_CASE_FIXTURE(OwnedCluster, "owner quota: the leader dies during the count, under load") {
    constexpr uint32_t kUsers = 900;  // several steps of the count
    const InodeId bulk = root.mkdir(kRootInode, "bulk")->ino;
    for (uint32_t i = 0; i < kUsers; ++i) {
        root.caller.uid = 2'000 + i;
        REQUIRE(root.mkdir(bulk, std::to_string(i)).is_ok());
    }
    root.caller.uid = 0;
    REQUIRE(root.sync_all().is_ok());
    uint64_t files = 0, bytes = 0;
    const auto save = [&] {
        const uint64_t size = 3'000 + 100 * files;
        const Result<InodeId> saved = anna.file(kRootInode, std::to_string(files), size);
        if (saved) ++files, bytes += size;
        return saved.code();
    };
    for (int i = 0; i < 10; ++i) REQUIRE(save() == Errc::ok);
    limit("uid", 1000, "limit_inodes", "40");
    for (int i = 0; i < 5; ++i) REQUIRE(save() == Errc::ok);
    const auto state = [this]() -> metad::StateMachine& { return cluster.leading().state(); };
    const InodeId midway = metad::Owner{metad::Owner::Kind::user, 2'300}.account();
    REQUIRE(cluster.run_until([&] { return state().sums_below(midway).dirs == 1; }));
    REQUIRE(state().accounting() == metad::Accounting::counting);
    cluster.change_leader();
    for (int i = 0; i < 10; ++i) REQUIRE(save() == Errc::ok);
    REQUIRE(cluster.run_until([&] { return state().accounting() == metad::Accounting::on; }));
    while (files <= 40 && save() == Errc::ok) continue;
    CHECK(files == 40);

    cluster.change_leader();
    CHECK(save() == Errc::dquot);
    for (uint64_t i = 0; i < files; ++i)
        CHECK(contents(root, std::to_string(i)) == pattern(3'000 + 100 * i, 3'000 + 100 * i));
    CHECK(quota("uid", 1000)["used_bytes"].number() == bytes);
    uint64_t inodes_of_users = 0;
    for (Json after = "0"; !after.is_null();) {
        const Json page = ask("GET", "/owner-quotas", {{"after", after}});
        for (const Json& one : page["items"].items())
            inodes_of_users += one["kind"].text() == "user" ? one["used_inodes"].number() : 0;
        after = page["next"];
    }
    CHECK(inodes_of_users == kUsers + files + 2);
    for (const std::string& broken : state().check_invariants()) FAIL_CHECK(broken);
}

}  // namespace
}  // namespace lumeofs::client_test
