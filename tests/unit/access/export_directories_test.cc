// SPDX-License-Identifier: Apache-2.0
// X2: an election changes nothing about a mount's access, whatever happens to its rule's directory.
#include "metad/namespace/state_machine.h"
#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

// The rule for all clients exports /top/proj.
struct ExportedProject : Locked {
    ExportedProject() : Locked(1, 3) {}

    static Json rule(const std::string& path) {
        return {{"network", "10.0.0.0/8"}, {"path", path}, {"squash", "none"}};
    }
    void export_by_command() { REQUIRE(order({"PUT", "/exports", rule("/top/proj")}).is_ok()); }
    void export_by_files(const metad::ExportRules& rules = {{"10.0.0.0/8", "/top/proj"}}) {
        for (size_t i = 0; i < 3; ++i) servers().metad(i).metad->set_exports(rules);
        run_for(15 * kSecond);
    }
    void settle() {
        REQUIRE(owner->status([&](StatusDone done) { owner->vfs->sync_all({}, done); }).is_ok());
        run_for(3 * kSecond);
    }
    void move(InodeId from, const std::string& name, InodeId to, const std::string& new_name) {
        const auto call = [&](StatusDone done) {
            owner->vfs->rename({}, from, name, to, new_name, 0, std::move(done));
        };
        REQUIRE(owner->status(call).is_ok());
        settle();
    }
    void remove_project() {
        const auto call = [&](StatusDone done) { owner->vfs->rmdir({}, top, "proj", done); };
        REQUIRE(owner->status(call).is_ok());
        settle();
    }
    void elect() {
        const size_t next = (leader() + 1) % 3;
        REQUIRE(order({"POST", "/raft/transfer-leadership", {{"to", next + 1}}}).is_ok());
        run_for(8 * kSecond);
    }
    // Errc::timeout: it waits.
    Errc create_in(TestClient& client, InodeId directory) {
        const auto result = std::make_shared<Errc>(Errc::timeout);
        const auto made = [&client, result](const Result<Attr>& attr) {
            if (!attr) *result = attr.code();
            if (attr) client.vfs->sync_all({}, [result](const Status& s) { *result = s.code(); });
        };
        client.vfs->mkdir({}, directory, fmt::format("made-{}", ++created), 0755, made);
        run_until([result] { return *result != Errc::timeout; }, 15 * kSecond);
        return *result;
    }
    Json listed() { return order({"GET", "/exports"}).json["items"].items().at(0); }

    // An administrator's key is exempt from the rules.
    std::unique_ptr<TestClient> owner = mount(token({{"name", "anna"}, {"role", "admin"}}));
    const auth::Token key = token({{"name", "web"}, {"root", true}});
    InodeId top = made_directory(*owner, kRootInode, "top", 0777);
    InodeId project = made_directory(*owner, top, "proj", 0777);
    size_t created = 0;
};

TEST_CASE_FIXTURE(ExportedProject, "export directories: a rule follows a rename") {
    std::string path = "/top/old";
    bool replaces = false;
    SUBCASE("set by command") { export_by_command(); }
    SUBCASE("from the files") { export_by_files(); }
    SUBCASE("a new directory takes the name") {
        export_by_command();
        replaces = true;
    }
    SUBCASE("of an ancestor") {
        export_by_command();
        path = "/other/proj";
    }
    const auto client = mount(key);
    REQUIRE(client->vfs->root() == project);
    path == "/top/old" ? move(top, "proj", top, "old")
                       : move(kRootInode, "top", kRootInode, "other");
    if (replaces) made_directory(*owner, top, "proj", 0777);
    CHECK(create_in(*client, project) == Errc::ok);
    elect();
    REQUIRE(create_in(*client, project) == Errc::ok);
    CHECK(listed()["state"].text() == "moved");
    CHECK(listed()["current_path"].text() == path);
    CHECK(reports("EXPORT_MOVED"));
    CHECK(!reports("CONFIG_"));
    if (replaces) CHECK(order({"PUT", "/exports", rule("/top/proj")}).status == 409);
    REQUIRE(order({"PUT", "/exports", rule(path)}).is_ok());
    CHECK(!reports("EXPORT_"));
    CHECK(create_in(*client, project) == Errc::ok);
}

TEST_CASE_FIXTURE(ExportedProject,
                  "export directories: a reset, not an edit, resolves paths anew") {
    export_by_files();
    move(top, "proj", top, "old");
    const InodeId successor = made_directory(*owner, top, "proj", 0777);
    export_by_files({{"10.0.0.0/8", "/top/proj"}, {"192.168.0.0/16"}});
    const auto client = mount(key);
    CHECK(client->vfs->root() == project);
    CHECK(order({"POST", "/exports/reset"}).status == 409);
    REQUIRE(order({"POST", "/exports/reset", {{"anyway", true}}}).is_ok());
    CHECK(mount(key)->vfs->root() == successor);
}

TEST_CASE_FIXTURE(ExportedProject,
                  "export directories: a removed one is reported, and may return") {
    REQUIRE(order({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    REQUIRE(order({"POST", "/snapshots", {{"path", "/top"}, {"name", "s"}}}).is_ok());
    export_by_command();
    const auto client = mount(key);
    run_for(15 * kSecond);
    remove_project();
    const Errc before = create_in(*client, project);
    CHECK((before == Errc::noent || before == Errc::stale));
    elect();
    REQUIRE(create_in(*client, project) == before);
    CHECK(reports("the directory /top/proj of the export for 10.0.0.0/8 is missing"));
    CHECK(reports("1 mount cannot work"));
    CHECK(listed()["state"].text() == "missing");
    SUBCASE("from the trash") {
        REQUIRE(order({"POST", "/trash/restore", {{"path", "/top/proj"}}}).is_ok());
        run_for(3 * kSecond);
        CHECK(create_in(*client, project) == Errc::ok);
    }
    SUBCASE("by a rollback, as a new directory that the rule then follows") {
        REQUIRE(order({"POST", "/snapshots/rollback", {{"path", "/top"}, {"name", "s"}}}).is_ok());
        run_for(15 * kSecond);
        const auto next = mount(key);
        move(top, "proj", top, "old");
        elect();
        CHECK(create_in(*next, next->vfs->root()) == Errc::ok);
    }
    CHECK(!reports("EXPORT_MISSING"));
}

TEST_CASE_FIXTURE(ExportedProject,
                  "export directories: status names the mounts that wait for one") {
    const auto client = mount(key);
    export_by_files({{"10.0.0.0/8", "/top/later"}});
    elect();
    run_for(2 * kSessionTimeout);
    CHECK(reports("the directory /top/later of the export for 10.0.0.0/8 is missing"));
    CHECK(reports("1 mount cannot work"));
    CHECK(!reports("client evict"));
    const InodeId later = made_directory(*owner, top, "later", 0777);
    CHECK(create_in(*client, later) == Errc::ok);
    CHECK(!reports("EXPORT_"));
}

TEST_CASE_FIXTURE(ExportedProject, "export directories: a key that leaves its rule's waits") {
    const InodeId inner = made_directory(*owner, project, "inner", 0777);
    export_by_command();
    const auto client =
        mount(token({{"name", "in"}, {"export", "/top/proj/inner"}, {"root", true}}));
    REQUIRE(create_in(*client, inner) == Errc::ok);
    const InodeId file = made_file(*client, inner, "file", 0666);
    const HandleId handle = client->open(file)->handle;
    const Bytes unsynced = pattern(2, 100'000);
    const uint64_t session = client->vfs->status().session;
    REQUIRE(client->write(handle, 0, unsynced).is_ok());
    move(project, "inner", top, "inner");
    CHECK(create_in(*client, inner) == Errc::timeout);
    elect();
    run_for(2 * kSessionTimeout);
    CHECK(!leading().state().resolve(inner, fmt::format("made-{}", created)));
    CHECK(reports("gives access to /top/inner, but the export for 10.0.0.0/8 only to /top/proj"));
    CHECK(reports("1 mount cannot work"));
    CHECK(!reports("client evict"));
    SUBCASE("until it returns") { move(top, "inner", project, "inner"); }
    SUBCASE("until the rule includes it") {
        REQUIRE(order({"PUT", "/exports", rule("/top").set("anyway", true)}).is_ok());
    }
    REQUIRE(client->fsync(handle).is_ok());
    CHECK(client->vfs->status().session == session);
    CHECK((*owner->read(owner->open(file, 0)->handle, 0, 200'000) == unsynced));
    CHECK(!reports("EXPORT_"));
}

TEST_CASE_FIXTURE(ExportedProject,
                  "export directories: a rule follows a volume and its directory") {
    REQUIRE(order({"POST", "/volumes", {{"name", "v"}}}).is_ok());
    run_for(15 * kSecond);
    ClientOptions in_volume;
    in_volume.volume = "v";
    owner = mount(token({{"name", "bert"}, {"role", "admin"}}), in_volume);
    project = made_directory(*owner, kRootInode, "proj", 0777);
    SUBCASE("set by command") {
        REQUIRE(order({"PUT", "/exports", rule("/proj").set("volume", "v")}).is_ok());
        run_for(3 * kSecond);
    }
    SUBCASE("from the files") {
        export_by_files({{"10.0.0.0/8", "/proj", false, wire::Squash::nobody, "v"}});
        run_for(10 * kSecond);
    }
    const auto client = mount(key, in_volume);
    move(kRootInode, "proj", kRootInode, "old");
    REQUIRE(order({"POST", "/volumes/v/rename", {{"to", "w"}}}).is_ok());
    for (size_t i = 0; i < 3; ++i) {  // one of them leads the volume
        pause_metad(i);
        run_for(5 * kSecond);
        resume_metad(i);
        run_for(10 * kSecond);
    }
    REQUIRE(create_in(*client, project) == Errc::ok);
    CHECK(listed()["volume"].text() == "w");
    CHECK(listed()["current_path"].text() == "/old");
    CHECK(reports("volume w: the export for 10.0.0.0/8 has followed its directory"));
}

TEST_CASE_FIXTURE(ExportedProject, "export directories: a file may keep a volume's former name") {
    const auto for_volume = [](const std::string& volume, const std::string& clients) {
        return metad::ExportRule{clients, "/", false, wire::Squash::nobody, volume};
    };
    const metad::ExportRule written = for_volume("v", "10.0.0.0/8"), other = {"192.168.0.0/16"};
    REQUIRE(order({"POST", "/volumes", {{"name", "v"}}}).is_ok());
    run_for(15 * kSecond);
    export_by_files({written});
    run_for(10 * kSecond);
    ClientOptions in_volume;
    in_volume.volume = "v";
    const auto client = mount(key, in_volume);
    const uint64_t session = client->vfs->status().session;
    REQUIRE(order({"POST", "/volumes/v/rename", {{"to", "w"}}}).is_ok());
    run_for(10 * kSecond);
    SUBCASE("its rule keeps the volume until a reset") {
        export_by_files({written, other});
        CHECK(listed()["volume"].text() == "w");
        CHECK(reports("CONFIG_DIFFERS"));
        CHECK(order({"POST", "/exports/reset"}).status == 409);
    }
    SUBCASE("a corrected rule frees the name") {
        export_by_files({written, for_volume("w", "10.0.0.0/8")});
        CHECK(listed()["volume"].text() == "v");
    }
    SUBCASE("the mounts of a changed rule wait") {
        export_by_files({for_volume("v", "10.0.0.0/9")});
        CHECK(create_in(*client, kRootInode) == Errc::timeout);
        CHECK(reports("volume w: no export rule admits a running mount"));
        export_by_files({for_volume("w", "10.0.0.0/9")});
    }
    CHECK(create_in(*client, kRootInode) == Errc::ok);
    CHECK(client->vfs->status().session == session);
}

TEST_CASE_FIXTURE(ExportedProject,
                  "export directories: a rule that can open nothing is not quiet") {
    export_by_files({{"10.0.0.0/8", "/", false, wire::Squash::nobody, "absent"}});
    CHECK(reports("names absent, which is not a volume"));
    CHECK(listed()["state"].text() == "missing");
    REQUIRE(order({"POST", "/snapshots", {{"path", "/top"}, {"name", "s"}}}).is_ok());
    CHECK(order({"PUT", "/exports", rule("/top/.snap/s")}).status == 400);
}

}  // namespace
}  // namespace lumeofs::client_test
