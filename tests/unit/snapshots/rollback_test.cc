// SPDX-License-Identifier: Apache-2.0
// Snapshot rollback, as two mounts see it.
#include <cstdlib>

#include "common/base/inode_flags.h"
#include "tests/unit/snapshots/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

// Few names, so that they collide. Operations that the file system refuses do no harm.
void change_randomly(PathClient& client, Prng& random, int count) {
    const auto pick = [&random](uint64_t bound) { return random.next() % bound; };
    const auto any_path = [&] {
        for (std::string path = "/top";;) {
            path += fmt::format("/{}", static_cast<char>('a' + pick(3)));
            const Result<Attr> attr = client.at(path);
            if (!attr || !S_ISDIR(attr->mode) || pick(4) == 0) return path;
        }
    };
    const auto change = [&](const std::string& path) -> Status {
        const Result<Attr> attr = client.at(path);
        const uint64_t kind = pick(12), size = 1 + pick(pick(2) == 0 ? 3'000 : 20'000);
        if (!attr && kind < 6) return client.make_directory(path);
        if (!attr && kind == 6) {
            const InodeId dir = client.parent(path);
            const auto make = [&](auto done) {
                client.vfs->symlink(client.caller, dir, client.last(path), "/to" + path, done);
            };
            return client.wait<Attr>(make).status();
        }
        if (!attr) return client.put(path, pattern(random.next(), size));
        const bool is_file = S_ISREG(attr->mode);
        if (kind < 3) return client.move(path, any_path());
        if (kind < 5) return client.remove(path);
        if (kind < 7) return S_ISDIR(attr->mode) ? Status() : client.hard_link(path, any_path());
        if (S_ISLNK(attr->mode)) return {};
        if (kind == 7 && is_file)
            return client.put(path, pattern(size, size), pick(3) * kChunkSize);
        if (kind == 8 && is_file) return client.truncate(attr->ino, pick(2) * size).status();
        if (kind == 9)
            return client.set_xattr(attr->ino, fmt::format("user.{}", pick(3)), pattern(size, 9));
        if (kind == 10) return client.chattr(path, pick(4) == 0 ? InodeFlags::kImmutable : 0);
        return client.set_mode(attr->ino, 0700 + size % 0100, static_cast<uint32_t>(size % 5))
            .status();
    };
    for (int i = 0; i < count; ++i) ignore(change(any_path()), "many are invalid");
}

void make_files(PathClient& client, const std::string& dir, uint64_t seed) {
    for (uint64_t i = 0; i < 200; ++i)
        REQUIRE(client.put(fmt::format("{}/{:03}", dir, i), pattern(seed + i, 100)).is_ok());
}

void await_changes(SnapshotCluster& c, uint64_t count) {
    while (c.ask("GET", "/rollback").json["changes"].number() < count)
        c.cluster.run_for(50 * kMicrosecond);
    REQUIRE(c.ask("GET", "/rollback").json["state"].text() == "running");
}

TEST_CASE("rollback: a file gets the loss mark that it had, and also its old name") {
    SnapshotCluster c(1, 1);
    REQUIRE(c.a.put("/top/file", pattern(1, 9'000)).is_ok());
    REQUIRE(c.a.hard_link("/top/file", "/top/link").is_ok());
    const InodeId ino = c.b.ino("/top/file");
    const auto is_marked = [&] {
        return (c.cluster.committed(ino).flags & InodeFlags::kLostData) != 0;
    };
    c.snapshot("whole");
    c.cluster.traffic.rewrite = [&](wire::MutationT& mutation) {
        if (wire::SetAttrT* set = mutation.op.AsSetAttr())
            set->lost_at_version = c.cluster.committed(ino).version;
    };
    REQUIRE(c.b.set(ino, {}).is_ok());
    c.cluster.traffic.rewrite = nullptr;
    c.snapshot("marked");
    REQUIRE(c.a.remove("/top/link").is_ok());
    REQUIRE(c.a.sync_all().is_ok());
    c.roll_back("marked");
    CHECK((is_marked() && c.a.ino("/top/link") == ino));
    c.roll_back("whole");
    CHECK_FALSE(is_marked());
    c.roll_back("marked");
    CHECK(is_marked());
}

TEST_CASE("rollback: random trees come back, also after a leader kill, and it can be undone") {
    for (uint64_t seed = 1; seed <= short_or_long(3, 8); ++seed) {
        CAPTURE(seed);
        SnapshotCluster c(seed);
        Prng random(seed);
        change_randomly(c.a, random, 80);
        const Survey then = c.b.survey("/top");
        c.snapshot("then");
        change_randomly(c.a, random, 80);
        const Survey later = c.b.survey("/top");
        REQUIRE(later != then);
        const ChunkId last_chunk = c.state().last_chunk();
        c.begin_rollback("then");
        if (seed % 2 == 0) {
            await_changes(c, 1 + seed / 2);
            c.cluster.change_leader();
        }
        const Json result = c.rollback_result();
        REQUIRE(result["state"].text() == "done");
        CHECK(differences(then, c.a.survey("/top")) == "");
        CHECK(differences(then, c.b.survey("/top")) == "");
        c.roll_back(result["saved_as"].text());
        CHECK(differences(later, c.b.survey("/top")) == "");
        CHECK(c.state().last_chunk() == last_chunk);
    }
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: open and moved files keep their inodes") {
    REQUIRE(a.make_directory("/top/dir").is_ok());
    REQUIRE(a.put("/top/dir/large", pattern(1, 9'000)).is_ok());
    REQUIRE(a.put("/top/small", pattern(2, 50)).is_ok());
    const InodeId dir = a.ino("/top/dir"), large = a.ino("/top/dir/large");
    snapshot("then");
    REQUIRE(a.move("/top/dir/large", "/top/moved").is_ok());
    REQUIRE(a.move("/top/dir", "/top/old").is_ok());
    REQUIRE(a.make_directory("/top/dir").is_ok());
    const HandleId writer = a.open(a.ino("/top/small"))->handle;
    REQUIRE(a.write(writer, 0, pattern(3, 20'000)).is_ok());  // stays buffered
    REQUIRE(b.put("/top/moved", pattern(4, 9'000)).is_ok());
    const HandleId reader = b.open(large, 0)->handle;
    REQUIRE(*b.read(reader, 0, 30'000) == pattern(4, 9'000));

    const std::string saved = roll_back("then");
    CHECK(*b.read(reader, 0, 30'000) == pattern(1, 9'000));
    CHECK(*a.read(writer, 0, 30'000) == pattern(2, 50));
    CHECK(b.ino("/top/dir") == dir);
    CHECK(b.ino("/top/dir/large") == large);
    CHECK(b.get("/top/.snap/" + saved + "/small") == pattern(3, 20'000));
    REQUIRE(a.write(writer, 0, pattern(5, 9'000)).is_ok());
    CHECK(a.close(writer).is_ok());
    CHECK(b.get("/top/small") == pattern(5, 9'000));
    CHECK(b.get("/top/.snap/then/small") == pattern(2, 50));
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: files do not return into a more open directory") {
    const auto make_tree = [this](uint32_t mode, uint32_t owner) {
        for (const char* dir : {"/top/p", "/top/p/sub"}) REQUIRE(a.make_directory(dir).is_ok());
        REQUIRE(a.set_mode(a.ino("/top/p"), mode, owner).is_ok());
    };
    make_tree(0700, 1000);
    REQUIRE(a.put("/top/p/sub/f", pattern(1, 50)).is_ok());
    const Survey then = b.survey("/top");
    snapshot("then");
    for (const auto& [mode, owner] : {std::pair(0700U, 1001U), {0755U, 1000U}, {0700U, 1000U}}) {
        for (const char* path : {"/top/p/sub/f", "/top/p/sub", "/top/p"})
            REQUIRE(a.remove(path).is_ok());
        make_tree(mode, owner);
        const InodeId entered = b.ino("/top/p/sub");
        roll_back("then");
        const bool is_as_private = mode == 0700 && owner == 1000;
        CHECK(state().resolve(entered, "f").has_value() == is_as_private);
        CHECK(differences(then, b.survey("/top")) == "");
    }
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: a file that is written meanwhile is skipped") {
    make_files(a, "/top", 0);
    snapshot("then");
    make_files(a, "/top", 1);
    REQUIRE(a.put("/top/extra", pattern(1, 10)).is_ok());
    const HandleId writer = b.open(b.ino("/top/199"))->handle;
    begin_rollback("then");
    await_changes(*this, 1);
    REQUIRE(b.write(writer, 0, pattern(999, 100)).is_ok());  // stays buffered
    REQUIRE(b.put("/top/new", pattern(2, 10)).is_ok());

    const Json result = rollback_result();
    CHECK(result["state"].text() == "incomplete");
    CHECK(result["skipped_paths"].compact() == R"(["/top/199: changed during the rollback"])");
    CHECK(a.get("/top/199") == pattern(999, 100));
    CHECK(a.get("/top/198") == pattern(198, 100));
    CHECK(a.get("/top/new") == pattern(2, 10));
    CHECK(a.at("/top/extra").code() == Errc::noent);
    cluster.change_leader();
    CHECK(has_problem("SNAPSHOT_ROLLBACK"));
    roll_back("then");
    CHECK(a.get("/top/199") == pattern(199, 100));
    CHECK(!has_problem("SNAPSHOT_ROLLBACK"));
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: nothing outside the directory changes") {
    for (const char* dir : {"/top/one", "/top/one/dir", "/top/two"})
        REQUIRE(a.make_directory(dir).is_ok());
    REQUIRE(a.put("/top/one/file", pattern(1, 9'000)).is_ok());
    REQUIRE(a.put("/top/one/dir/inner", pattern(2, 10)).is_ok());
    const Survey then = b.survey("/top/one");
    snapshot("then");
    REQUIRE(a.move("/top/one/file", "/top/two/file").is_ok());
    REQUIRE(a.move("/top/one/dir", "/top/two/dir").is_ok());
    REQUIRE(a.put("/top/two/file", pattern(3, 10)).is_ok());
    const Survey outside = b.survey("/top/two");
    roll_back("then", "/top/one");
    CHECK(differences(then, b.survey("/top/one")) == "");
    CHECK(differences(outside, b.survey("/top/two")) == "");
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: an inode may need many commands") {
    for (uint64_t i = 0; i < 300; ++i)
        REQUIRE(a.put("/top/image", pattern(i, 10), (i + i / 100) * kChunkSize).is_ok());
    for (uint64_t i = 0; i < 1'100; ++i)
        REQUIRE(a.set_xattr(a.ino("/top/image"), fmt::format("user.{}", i), {1}).is_ok());
    const Survey then = b.survey("/top");
    snapshot("then");
    REQUIRE(a.remove("/top/image").is_ok());
    roll_back("then");
    REQUIRE(a.put("/top/image", pattern(7, 10), 100 * kChunkSize).is_ok());  // in a hole
    REQUIRE(a.put("/top/image", pattern(7, 10), 400 * kChunkSize).is_ok());
    roll_back("then");
    for (const std::string& name : snapshot_names())
        REQUIRE(ask("DELETE", "", {{"path", "/top"}, {"name", name}}).is_ok());
    REQUIRE(cluster.run_until([&] { return state().old_rows() == 0; }));
    CHECK(differences(then, b.survey("/top")) == "");
    // Chunks are freed in the background.
    REQUIRE(cluster.run_until([&] { return state().totals().chunks <= 300; }));
    CHECK(state().totals().chunks == 300);
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: a full quota has room for the old names") {
    make_files(a, "/top", 0);
    REQUIRE(cluster.admin({"PUT", "/quotas", {{"path", "/top"}, {"limit_inodes", "200"}}}).is_ok());
    const Survey then = b.survey("/top");
    snapshot("then");
    REQUIRE(a.remove("/top/000").is_ok());
    REQUIRE(a.put("/top/other", {1}).is_ok());
    roll_back("then");
    CHECK(differences(then, b.survey("/top")) == "");

    REQUIRE(a.remove("/top/000").is_ok());
    REQUIRE(cluster.admin({"PUT", "/quotas", {{"path", "/top"}, {"limit_inodes", "199"}}}).is_ok());
    begin_rollback("then");
    CHECK(rollback_result()["why"].text() == "/top/000: " + errc_text(Errc::dquot));
    CHECK(has_problem("SNAPSHOT_ROLLBACK"));
    CHECK(ask("DELETE", "/rollback").json["state"].text() == "cancelled");
    CHECK(!has_problem("SNAPSHOT_ROLLBACK"));
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: it stops without removing a file") {
    make_files(a, "/top", 0);
    snapshot("then");
    make_files(a, "/top", 1);
    begin_rollback("then");
    await_changes(*this, 1);
    std::string expected = "failed";
    SUBCASE("when its snapshot is deleted") {
        REQUIRE(ask("DELETE", "", {{"path", "/top"}, {"name", "then"}}).is_ok());
    }
    SUBCASE("when the volume becomes read-only") {
        REQUIRE(cluster.admin({"POST", "/synceronly", {{"enable", true}}}).is_ok());
        CHECK(ask("POST", "/rollback", {{"path", "/top"}, {"name", "then"}}).status == 409);
    }
    SUBCASE("when it is cancelled") {
        expected = ask("DELETE", "/rollback").is_ok() ? "cancelled" : "";
        cluster.change_leader();
        cluster.run_for(10 * kSecond);
    }
    CHECK(rollback_result()["state"].text() == expected);
    CHECK(b.entries(b.ino("/top")).size() == 200);
    CHECK(b.get("/top/199") == pattern(200, 100));
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: it stops removing when a snapshot is deleted") {
    constexpr size_t kDirectories = 30;
    const auto directory = [](size_t i) { return fmt::format("/top/{:02}", i); };
    for (size_t i = 0; i < kDirectories; ++i) {
        REQUIRE(a.make_directory(directory(i)).is_ok());
        REQUIRE(a.put(directory(i) + "/old", pattern(i, 10)).is_ok());
    }
    snapshot("then");
    for (size_t i = 0; i < kDirectories; ++i) REQUIRE(a.put(directory(i) + "/new", {1}).is_ok());
    begin_rollback("then");
    await_changes(*this, 1);
    std::string name = "then";
    SUBCASE("the one that it restores") {}
    SUBCASE("the one that undoes it") { name = ask("GET", "/rollback").json["saved_as"].text(); }
    REQUIRE(ask("DELETE", "", {{"path", "/top"}, {"name", name}}).is_ok());
    const Json result = rollback_result();
    CHECK(result["state"].text() == "failed");
    CHECK(result["why"].text() == "a snapshot that it needs was deleted");
    for (size_t i = 0; i < kDirectories; ++i) REQUIRE(b.at(directory(i) + "/old").is_ok());
    CHECK(b.at(directory(kDirectories - 1) + "/new").is_ok());
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: a stop leaves no file half restored") {
    make_files(a, "/top", 0);
    // This file needs several commands, so the stop comes in the middle of it.
    for (uint64_t i = 0; i < 1'100; ++i)
        REQUIRE(a.set_xattr(a.ino("/top/000"), fmt::format("user.{}", i), {1}).is_ok());
    const Survey then = b.survey("/top");
    snapshot("then");
    for (const std::string& name : a.entries(a.ino("/top")))
        REQUIRE(a.remove("/top/" + name).is_ok());
    std::string first = "000";
    SUBCASE("by an error") {
        first = "001";  // smaller files have filled the quota before 000 could get its name
        const Json quota = {{"path", "/top"}, {"limit_inodes", "10"}};
        REQUIRE(cluster.admin({"PUT", "/quotas", quota}).is_ok());
        begin_rollback("then");
        REQUIRE(rollback_result()["state"].text() == "failed");
    }
    SUBCASE("by the administrator") {
        begin_rollback("then");
        await_changes(*this, 1);
        REQUIRE(ask("DELETE", "/rollback").json["state"].text() == "cancelled");
        cluster.run_for(kSecond);
    }
    const std::vector<std::string> names = b.entries(b.ino("/top"));
    CHECK((names.size() >= 10 && names.size() < 200));
    CHECK(names.front() == first);
    for (const auto& entry : b.survey("/top")) {
        const std::string& path = entry.first;
        if (!path.empty()) CHECK_MESSAGE((entry.second == then.at(path)), path);
    }
    REQUIRE(cluster.admin({"DELETE", "/quotas", {{"path", "/top"}}}).is_ok());
    roll_back("then");
    CHECK(b.entries(b.ino("/top")).size() == 200);
}

void make_image(PathClient& client, uint64_t seed) {  // too many pieces for one command
    for (uint64_t i = 0; i < 300; ++i)
        REQUIRE(client.put("/top/image", pattern(seed + i, 10), i * kChunkSize).is_ok());
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: no command shows a name before its contents") {
    make_image(a, 0);
    REQUIRE(a.put("/top/small", pattern(1, 100)).is_ok());
    REQUIRE(a.make_directory("/top/dir").is_ok());
    REQUIRE(a.set_mode(a.ino("/top/dir"), 0751, 7).is_ok());
    const InodeId top = a.ino("/top");
    const auto shown = [&](const std::string& name) -> std::string {
        const std::optional<InodeId> ino = state().resolve(top, name);
        if (!ino) return "";
        const wire::AttrT attr = *state().inode(*ino);
        return fmt::format("{:o} {} {} {}", attr.mode, attr.gid, attr.size, attr.mtime);
    };
    const Survey then = b.survey("/top");
    snapshot("then");
    std::map<std::string, std::string> whole;
    for (const std::string& name : a.entries(top)) {
        whole[name] = shown(name);
        REQUIRE(a.remove("/top/" + name).is_ok());
    }
    REQUIRE(a.sync_all().is_ok());
    const uint64_t inodes = state().totals().inodes + whole.size();
    const auto is_filling = [&] { return !state().orphans({}, 1).empty(); };
    REQUIRE(cluster.run_until([&] { return !is_filling(); }));

    std::set<std::string> wrong;
    const auto watch_until = [&](const std::function<bool()>& done) {
        REQUIRE(cluster.run_until([&] {
            for (const auto& [name, attributes] : whole) {
                if (!shown(name).empty() && shown(name) != attributes) wrong.insert(name);
            }
            return done();
        }));
    };
    begin_rollback("then");
    SUBCASE("at full speed") {}
    SUBCASE("with commands that are slower than the freeing of orphans") {
        for (size_t i = 0; i < 3; ++i) cluster.servers().metad(i).sync_cost = 700 * kMillisecond;
    }
    SUBCASE("with a new leader in the middle of a file") {
        watch_until([&] { return is_filling() || !shown("image").empty(); });
        cluster.change_leader();
    }
    watch_until([&] { return !shown("image").empty() && !shown("small").empty(); });
    for (size_t i = 0; i < 3; ++i) cluster.servers().metad(i).sync_cost = 0;
    CHECK(rollback_result()["state"].text() == "done");
    CHECK(fmt::format("{}", fmt::join(wrong, " ")) == "");
    CHECK(differences(then, b.survey("/top")) == "");
    CHECK(cluster.run_until([&] { return state().totals().inodes == inodes; }));
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: a mix of two versions is marked as incomplete") {
    make_image(a, 0);
    const InodeId ino = a.ino("/top/image");
    const Survey then = b.survey("/top");
    snapshot("then");
    SUBCASE("it was overwritten") { make_image(a, 1); }
    SUBCASE("its end was cut off") {
        SetAttrs shorter;
        shorter.size = 290 * kChunkSize;
        REQUIRE(a.set(ino, shorter).is_ok());
    }
    REQUIRE(a.sync_all().is_ok());
    const auto is_marked = [&] {
        return (state().inode(ino)->flags & InodeFlags::kDataPending) != 0;
    };
    begin_rollback("then");
    CHECK(cluster.run_until(is_marked, kMinute));
    CHECK(rollback_result()["state"].text() == "done");
    CHECK_FALSE(is_marked());
    CHECK(differences(then, b.survey("/top")) == "");
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: recreated inodes get their last quota and policy") {
    const std::map<std::pair<std::string, std::string>, std::string> rules = {
        {{"/top/dir", "lumeofs.policy"}, "replica:2"},
        {{"/top/dir", "lumeofs.quota.bytes"}, "1M:2M"},
        {{"/top/dir", "lumeofs.quota.inodes"}, "2"},
        {{"/top/dir", "lumeofs.quota.grace"}, "2d"},
        {{"/top/dir", "lumeofs.trash"}, "0"},
        {{"/top/file", "lumeofs.policy"}, "replica:2"}};
    const auto rule = [&](const std::pair<std::string, std::string>& key) {
        const InodeId ino = b.ino(key.first);
        const auto value =
            b.wait<Bytes>([&](auto done) { b.vfs->getxattr(b.caller, ino, key.second, done); });
        return value ? std::string(as_text(*value)) : "none";
    };
    SUBCASE("that were freed") {}
    SUBCASE("that are in the trash") {
        REQUIRE(cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    }
    REQUIRE(a.make_directory("/top/dir").is_ok());
    for (const char* path : {"/top/dir/inner", "/top/file"})
        REQUIRE(a.put(path, pattern(1, 9'000)).is_ok());
    snapshot("then");
    std::map<std::pair<std::string, std::string>, std::string> before;
    for (const auto& [key, value] : rules) {
        REQUIRE(a.set_xattr(a.ino(key.first), key.second, {value.begin(), value.end()}).is_ok());
        before[key] = rule(key);
    }
    const Survey then = b.survey("/top/.snap/then");
    snapshot("later");
    for (const char* path : {"/top/dir/inner", "/top/dir", "/top/file"})
        REQUIRE(a.remove(path).is_ok());
    REQUIRE(a.sync_all().is_ok());
    REQUIRE(ask("DELETE", "", {{"path", "/top"}, {"name", "later"}}).is_ok());
    cluster.run_for(kMinute);
    CHECK(differences(then, a.survey("/top/.snap/then")) == "");

    roll_back("then");
    for (const auto& one : before) CHECK(rule(one.first) == one.second);
    CHECK(b.put("/top/dir/second", {1}).is_ok());
    CHECK(b.put("/top/dir/third", {1}).code() == Errc::dquot);
    for (const std::string& name : snapshot_names())
        REQUIRE(ask("DELETE", "", {{"path", "/top"}, {"name", name}}).is_ok());
    CHECK(cluster.run_until([&] { return state().old_rows() == 0; }));
}

TEST_CASE_FIXTURE(SnapshotCluster, "rollback: a new directory with snapshots is reported") {
    snapshot("then");
    REQUIRE(a.make_directory("/top/new").is_ok());
    snapshot("own", "/top/new");
    begin_rollback("then");
    const Json result = rollback_result();
    CHECK(result["state"].text() == "incomplete");
    CHECK(result["skipped_paths"].compact() == R"(["/top/new: has snapshots of its own"])");
    CHECK(b.at("/top/new/.snap/own").is_ok());
}

TEST_CASE_FIXTURE(SnapshotCluster, "a mount of a snapshot shows the original inode numbers") {
    REQUIRE(a.put("/top/file", {1}).is_ok());
    snapshot("then");
    CHECK(a.vfs->shown_number(a.ino("/top/.snap/then/file")) != a.ino("/top/file"));
    ClientOptions options;
    options.subdir = "/top/.snap/then";
    TestClient own(cluster, 3, options);
    own.start();
    const auto look_up = [&] {
        return own.wait<Attr>(
            [&](auto done) { own.vfs->lookup({}, own.vfs->root(), "file", done); });
    };
    const InodeId file = look_up()->ino;
    CHECK(own.vfs->shown_number(file) == a.ino("/top/file"));
    CHECK(own.vfs->shown_number(own.vfs->root()) == a.ino("/top"));
    // The kernel never looks up the root, which must outlast an idle time all the same.
    own.vfs->kernel_counts(file, 1);
    cluster.run_for(3 * kMinute);
    CHECK(look_up().is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
