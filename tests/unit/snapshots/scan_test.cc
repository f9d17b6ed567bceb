// SPDX-License-Identifier: Apache-2.0
// The changes between snapshots, and the largest directories, against what a mount shows.
#include "metad/replica.h"
#include "tests/unit/snapshots/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

std::vector<Json> all_pages(SnapshotCluster& t, const char* route, Json arguments) {
    std::vector<Json> items;
    for (;;) {
        const ApiAnswer page = t.cluster.admin({"GET", route, arguments});
        REQUIRE_MESSAGE(page.is_ok(), page.json.compact());
        for (const Json& one : page.json["items"].items()) items.push_back(one);
        if (page.json["next"].is_null()) return items;
        REQUIRE(page.json["next"].text().size() < 4'000);
        arguments.set("after", page.json["next"]);
    }
}

std::vector<Json> changes_of(SnapshotCluster& t, const char* from, const char* to, uint64_t limit) {
    Json arguments = {{"path", "/top"}, {"from", from}, {"limit", limit}};
    if (to != nullptr) arguments.set("to", to);
    return all_pages(t, "/snapshots/diff", arguments);
}

// By path: the inode and all that a change can be reported for.
using TreeState = std::map<std::string, std::string>;
void read_tree(PathClient& client, const std::string& path, TreeState* all) {
    Attr attr = client.at(path).value();
    attr.nlink = 0;
    (*all)[path] = attr.ino.to_string() + " " + client.describe(attr);
    if (!S_ISDIR(attr.mode)) return;
    for (const std::string& name : client.entries(attr.ino))
        read_tree(client, fmt::format("{}/{}", path, name), all);
}

void change_tree_randomly(PathClient& client, Prng& random) {
    const auto any_path = [&] {
        std::string path = random.below(6) == 0 ? "/outside" : "/top";
        do {
            path += fmt::format("/{}", random.below(4));
        } while (client.at(path) && S_ISDIR(client.at(path)->mode) && random.below(4) != 0);
        return path;
    };
    const std::string path = any_path();
    const Result<Attr> old = client.at(path);
    const Bytes data = pattern(random.below(1 << 30), 40);
    const uint64_t kind = random.below(7);
    const Status status = !old && kind < 3    ? client.make_directory(path)
                          : !old || kind == 0 ? client.put(path, data, random.below(2) * kChunkSize)
                          : kind < 3          ? client.move(path, any_path())
                          : kind == 3         ? client.hard_link(path, any_path())
                          : kind == 4         ? client.set_xattr(old->ino, "user.a", data)
                                              : client.remove(path);
    ignore(status, "a random change may be impossible");
}

// Each old name is removed or becomes one new name, and exactly the changed ones are listed.
void check_changes(TreeState before, const TreeState& after, const std::vector<Json>& changes) {
    std::map<std::string, Json> listed;
    for (const Json& one : changes) {
        INFO(one.compact());
        const std::string path = one["path"].text();
        if (one["change"].text() == "removed") {
            REQUIRE(before.erase(path) == 1);
        } else {
            REQUIRE(after.contains(path));
            REQUIRE(listed.emplace(path, one).second);
        }
    }
    std::map<std::string, std::string> origins;
    for (const auto& one : after) {
        const std::string& path = one.first;
        const Json change = listed[path];
        INFO(path, " ", change.compact());
        if (change["change"].text() == "added") continue;
        const std::string in_place =
            origins[path.substr(0, path.rfind('/'))] + "/" + PathClient::last(path);
        CHECK(change["old_path"].text() != in_place);
        const auto old = before.extract(
            origins[path] = change["old_path"].is_null() ? in_place : change["old_path"].text());
        REQUIRE(!old.empty());
        CHECK((old.mapped() == one.second) == change["fields"].items().empty());
    }
    CHECK(before.empty());
}

}  // namespace

TEST_CASE("snapshot diff: the changes turn one random tree into the other") {
    for (uint64_t seed = 1; seed <= short_or_long(4, 8); ++seed) {
        CAPTURE(seed);
        SnapshotCluster t(seed, 1);
        Prng random(seed);
        REQUIRE(t.a.make_directory("/outside").is_ok());
        TreeState first, second;
        for (int i = 0; i < 70; ++i) change_tree_randomly(t.a, random);
        t.snapshot("first", seed % 2 == 0 ? "/" : "/top");
        read_tree(t.b, "/top", &first);
        CHECK(changes_of(t, "first", nullptr, 9).empty());
        for (uint64_t i = 0; i < 8 * seed; ++i) change_tree_randomly(t.a, random);
        const std::vector<Json> until_now = changes_of(t, "first", nullptr, 1'000);
        t.snapshot("second");
        read_tree(t.b, "/top", &second);
        for (int i = 0; i < 20; ++i) change_tree_randomly(t.a, random);
        check_changes(first, second, until_now);
        CHECK(Json(changes_of(t, "first", "second", 1)).compact() == Json(until_now).compact());
        check_changes(second, first, changes_of(t, "second", "first", 3));
    }
}

TEST_CASE("snapshot diff and rollback: the rows that they read follow the changes") {
    SnapshotCluster t(1, 1);
    constexpr uint64_t kDirectories = 20, kFiles = 200;
    for (uint64_t i = 0; i < kDirectories; ++i) {
        const InodeId dir = t.a.mkdir(t.a.ino("/top"), std::to_string(i))->ino;
        const InodeId deep = t.a.mkdir(dir, "deep")->ino;
        for (uint64_t k = 0; k < (i < 2 ? 1 : kFiles); ++k)
            REQUIRE(t.a.file(deep, std::to_string(k)).is_ok());
    }
    REQUIRE(t.a.hard_link("/top/0/deep/0", "/top/1/deep/link").is_ok());
    t.snapshot("first");
    t.snapshot("between");
    REQUIRE(t.a.put("/top/0/deep/0", pattern(1, 10)).is_ok());
    t.snapshot("second");
    REQUIRE(t.ask("DELETE", "", {{"path", "/top"}, {"name", "between"}}).is_ok());
    const auto rows_for = [&t](const Task& work) {
        const uint64_t before = t.state().rows_read();
        work();
        return t.state().rows_read() - before;
    };
    CHECK(rows_for([&] { CHECK(changes_of(t, "first", "second", 1).size() == 2); }) < 1'000);
    CHECK(rows_for([&] { CHECK(changes_of(t, "first", nullptr, 9).size() == 2); }) < 1'000);
    const auto roll_back = [&] {
        t.begin_rollback("first");
        while (t.ask("GET", "/rollback").json["state"].text() == "running")
            t.cluster.run_for(kSecond / 10);
    };
    CHECK(rows_for(roll_back) < kDirectories * kFiles);
    CHECK(t.b.get("/top/1/deep/link").empty());
}

TEST_CASE("snapshot diff: an overwrite is found although size and mtime are the same") {
    SnapshotCluster t(1, 1);
    const Opened file = t.a.create_in(t.a.ino("/top"), "large").value();
    for (uint64_t i = 0; i < 260; ++i) REQUIRE(t.a.write(file.handle, i * kChunkSize, {1}).is_ok());
    REQUIRE(t.a.close(file.handle).is_ok());
    t.snapshot("old");
    SetAttrs times;
    times.mtime = t.a.at("/top/large")->mtime;
    REQUIRE(t.a.set(file.attr.ino, times).is_ok());
    CHECK(changes_of(t, "old", nullptr, 9).empty());
    REQUIRE(t.a.put("/top/large", {2}, 258 * kChunkSize).is_ok());
    REQUIRE(t.a.set(file.attr.ino, times).is_ok());
    const std::vector<Json> changes = changes_of(t, "old", nullptr, 9);
    REQUIRE(changes.size() == 1);
    CHECK(changes[0]["fields"].compact() == R"(["data"])");
}

TEST_CASE("snapshot diff: the position in a deep tree stays short and survives the leader") {
    SnapshotCluster t;
    t.snapshot("old");
    InodeId dir = t.a.ino("/top");
    for (int depth = 0; depth < 130; ++depth) {
        const InodeId above = std::exchange(dir, t.a.mkdir(dir, "d")->ino);
        REQUIRE(t.a.file(above, "f").is_ok());
    }
    Json arguments = {{"path", "/top"}, {"from", "old"}, {"limit", 120}};
    const Json first = t.ask("GET", "/diff", arguments).json;
    t.cluster.change_leader();
    arguments.merge({{"after", first["next"]}, {"limit", 25}});
    CHECK(first["items"].items().size() == 120);
    CHECK(all_pages(t, "/snapshots/diff", arguments).size() == 261 - 120);
    REQUIRE(t.ask("DELETE", "", {{"path", "/top"}, {"name", "old"}}).is_ok());
    CHECK(t.ask("GET", "/diff", arguments).status == 404);
    t.snapshot("old");
    CHECK(t.ask("GET", "/diff", arguments).status == 400);
}

TEST_CASE_FIXTURE(SnapshotCluster, "tree scans: a coded policy counts the files too small for it") {
    cluster.leading().replica(0)->service().leader()->settings.coded_min_bytes = 100'000;
    const auto set_policy = [this](const char* path, const char* policy) {
        REQUIRE(cluster.admin({"PUT", "/policy", {{"path", path}, {"policy", policy}}}).is_ok());
    };
    const auto too_small = [this](const char* path) {
        return cluster.admin({"GET", "/policy", {{"path", path}}}).json["too_small"];
    };
    for (const char* dir : {"/top/many", "/top/replicated"}) REQUIRE(a.make_directory(dir).is_ok());
    for (int i = 0; i < 100; ++i)
        REQUIRE(a.put(fmt::format("/top/many/{}", i), pattern(1, 5'000)).is_ok());
    REQUIRE(a.hard_link("/top/many/0", "/top/link").is_ok());
    REQUIRE(a.put("/top/inline", pattern(1, 100)).is_ok());
    REQUIRE(a.put("/top/large", pattern(1, 100'000)).is_ok());
    REQUIRE(a.put("/top/replicated/small", pattern(1, 5'000)).is_ok());
    REQUIRE(a.sync_all().is_ok());
    set_policy("/top", "ec:2+1");
    set_policy("/top/replicated", "replica:3");
    const Json count = too_small("/top");
    CHECK(count["files"].number() == 100);
    CHECK(count["bytes"].number() == 500'000);
    CHECK(count["examined_files"].number() == 103);
    CHECK(count["complete"].flag());
    CHECK(too_small("/top/many/7")["bytes"].number() == 5'000);
    CHECK(too_small("/top/replicated").is_null());
}

TEST_CASE("tree scans: any cursor is refused or continues") {
    SnapshotCluster t(1, 1);
    t.snapshot("old");
    REQUIRE(t.a.make_directory("/top/dir").is_ok());
    const std::string head =
        fmt::format("{}-{}-0-", t.a.ino("/top").value, t.state().snapshots(0, 1)[0].id);
    Prng random(1);
    std::set<int> statuses;
    for (int i = 0; i < 300; ++i) {
        std::string rest = std::to_string(random.below(3));
        for (uint64_t n = random.below(8); n > 0; --n)
            rest += fmt::format("-{}", random.below(random.below(9) == 0 ? UINT64_MAX : 4));
        statuses.insert(
            t.ask("GET", "/diff", {{"path", "/top"}, {"from", "old"}, {"after", head + rest}})
                .status);
        statuses.insert(t.cluster.admin({"GET", "/dirstat/largest", {{"after", rest}}}).status);
    }
    CHECK(statuses == std::set{200, 400});
}

TEST_CASE("tree scans: the largest directories are those of a full count") {
    SnapshotCluster t(1, 1);
    Prng random(1);
    std::vector<std::string> dirs{"/top"};
    std::map<std::string, uint64_t> bytes;
    for (int i = 0; i < 150; ++i) {
        dirs.push_back(fmt::format("{}/{}", dirs[i % 2 == 0 ? 0 : random.below(dirs.size())], i));
        const uint64_t size = 1 + random.below(3'000);
        REQUIRE(t.a.make_directory(dirs.back()).is_ok());
        REQUIRE(t.a.put(dirs.back() + "/file", Bytes(size)).is_ok());
        for (std::string up = dirs.back(); up != "/top"; up.resize(up.rfind('/')))
            bytes[up] += size;
    }
    REQUIRE(t.a.sync_all().is_ok());
    std::string above;  // long paths make several pages
    for (int i = 0; i < 15; ++i)
        REQUIRE(t.a.make_directory(above.append("/").append(250, 'x')).is_ok());
    REQUIRE(t.a.move("/top", above + "/top").is_ok());
    for (const int depth : {1, 99}) {
        std::vector<uint64_t> expected, found;
        for (const auto& [path, size] : bytes) {
            if (std::ranges::count(path, '/') <= depth + 1) expected.push_back(size);
        }
        std::ranges::sort(expected, std::greater());
        expected.resize(75);
        for (const Json& one :
             all_pages(t,
                       "/dirstat/largest",
                       {{"path", above + "/top"}, {"count", 75}, {"depth", depth}})) {
            CHECK(one["bytes"].number() == bytes[one["path"].text().substr(above.size())]);
            found.push_back(one["bytes"].number());
        }
        CHECK(found == expected);
    }
}

}  // namespace lumeofs::client_test
