// SPDX-License-Identifier: Apache-2.0
// Manager, snapshot and S3 keys, and root without management (K1 to K3).
#include <fcntl.h>

#include "common/wire/views.h"
#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

auth::Token token_in(const Json& line) {
    const Result<auth::Token> token = auth::parse_token(auth::without_metads(line.text()));
    REQUIRE(token.is_ok());
    return *token;
}

std::string column_of(const ApiAnswer& list, const char* field) {
    std::string text = list.error_text();
    for (const Json& item : list.json["items"].items()) text += item[field].text() + " ";
    return text;
}

void begin_rotation(Locked& cluster) {
    REQUIRE(cluster.order({"DELETE", "/tokens/admin"}).is_ok());  // nobody would renew it
    REQUIRE(cluster.order({"POST", "/keys/rotate"}).is_ok());
}

// /managed/data/file and /other, and a manager of /managed.
struct Managed {
    explicit Managed(size_t metads = 1) : c(1, metads) { become({{"name", "manager"}}); }

    void become(Json options) {
        manager.emplace(c, c.token(options.merge({{"export", "/managed"}, {"manage", true}})));
    }
    ApiAnswer ask(const std::string& method,
                  const std::string& path,
                  const Json& arguments = Json::object()) {
        return manager->api(manager->leader(), method, path, arguments);
    }
    ApiAnswer issue(const Json& options = Json::object()) {
        Json usual = {{"name", "pod"}, {"export", "/data"}, {"root", true}, {"reuse", true}};
        return ask("POST", "/tokens", usual.merge(options));
    }
    auth::Token issued(const Json& options = Json::object()) {
        return token_in(issue(options).json["token"]);
    }

    Locked c;
    const auth::Token owner_key = c.token({{"name", "owner"}, {"root", true}});
    std::unique_ptr<TestClient> owner = c.mount(owner_key);
    InodeId top = made_directory(*owner, kRootInode, "managed", 0777);
    InodeId other = made_directory(*owner, kRootInode, "other", 0777);
    InodeId data = made_directory(*owner, top, "data", 0777);
    InodeId file = made_file(*owner, data, "file", 0666, 100'000);
    std::optional<Intruder> manager;
};

TEST_CASE_FIXTURE(Managed, "scoped keys: a manager sees and changes only its subtree") {
    for (const char* path : {"/", "/other"}) {
        REQUIRE(c.order({"PUT", "/quotas", {{"path", path}, {"limit_bytes", "1G"}}}).is_ok());
        REQUIRE(c.order({"POST", "/snapshots", {{"path", path}, {"name", "s"}}}).is_ok());
    }
    const ApiRequest requests[] = {{"PUT", "/quotas", {{"limit_bytes", "1M"}}},
                                   {"PUT", "/policy", {{"policy", "replica:2"}}},
                                   {"PUT", "/trash/time", {{"keep", "1h"}}},
                                   {"POST", "/snapshots", {{"name", "own"}}},
                                   {"GET", "/dirstat"}};
    for (ApiRequest one : requests) {
        CAPTURE(one.path);
        CHECK(ask(one.method, one.path, one.arguments.set("path", "/data")).error_text() == "");
        CHECK(ask(one.method, one.path, one.arguments.set("path", "/other")).status == 404);
        CHECK(ask(one.method, one.path, one.arguments.set("path", "/../other")).status == 400);
    }
    CHECK(column_of(c.order({"GET", "/snapshots"}), "path") == "/ /other /managed/data ");
    for (const char* list : {"/quotas", "/snapshots"}) {
        CHECK(column_of(ask("GET", list), "path") == "/data ");
        CHECK(column_of(ask("GET", list, {{"path", "/data"}}), "path") == "/data ");
    }
    CHECK(column_of(ask("GET", "/snapshots", {{"path", "/"}, {"inherited", true}}), "id") == "");

    REQUIRE(c.order({"PUT", "/changes/keep", {{"keep", "1h"}}}).is_ok());
    CHECK(ask("PUT", "/changes/keep", {{"keep", "0"}}).status == 403);
    CHECK(ask("GET", "/changes/cursor").is_ok());
    CHECK(ask("GET", "/changes", {{"path", "/data"}}).is_ok());
    CHECK(ask("GET", "/changes", {{"path", "/../other"}}).status == 400);

    Intruder plain(c, owner_key);
    size_t further = 0;
    for (const Json& route : c.order({"GET", "/routes"}).json["items"].items()) {
        const std::string text = route.text(), method = text.substr(0, text.find(' '));
        const std::string rest = text.substr(method.size() + 1),
                          path = rest.substr(0, rest.find(' '));
        if (plain.api(plain.leader(), method, path).status == 403 &&
            ask(method, path).status != 403)
            ++further;
    }
    CHECK(further == 23);  // a new one must be confined, and tested here

    const Json rule = {{"network", "10.0.0.0/8"}, {"ro", true}, {"anyway", true}};
    REQUIRE(c.order({"PUT", "/exports", rule}).is_ok());
    c.run_for(kBeat);
    CHECK(ask("DELETE", "/quotas", {{"path", "/data"}}).status == 403);
    CHECK(issue().status == 403);
}

TEST_CASE("scoped keys: issuing is repeatable, also under the next leader, and only narrows") {
    Managed m(3);
    m.become({{"name", "bounded"}, {"net", "10.0.0.0/8"}, {"max_ops", 500}});
    const ApiAnswer first = m.issue();
    CHECK(first.status == 201);
    CHECK(first.json["export"].text() == "/managed/data");
    CHECK(first.json["networks"].text() == "10.0.0.0/8");
    CHECK(first.json["max_ops"].number() == 500);
    m.c.change_leader();
    m.c.run_for(5 * kSecond);
    CHECK(m.issue().json["token"].text() == first.json["token"].text());
    CHECK(m.issue({{"ro", true}}).status == 412);
    CHECK(m.issue({{"export", "/"}}).status == 412);
    CHECK(m.issue({{"reuse", false}}).status == 412);
    CHECK(m.issue({{"export", "/.."}}).status == 400);
    const std::pair<const char*, Json> wider[] = {{"role", "admin"},
                                                  {"role", "metrics"},
                                                  {"role", "metad"},
                                                  {"manage", true},
                                                  {"mirror", true},
                                                  {"gateway", true},
                                                  {"net", "0.0.0.0/0"},
                                                  {"max_ops", 501}};
    for (const auto& one : wider) {
        INFO(one.first, one.second.text());
        CHECK(m.ask("POST", "/tokens", {{"name", "wide"}, {one.first, one.second}}).status == 403);
    }
    m.become({{"name", "second"}});
    for (const std::string& key :
         {std::string("pod"), std::string("owner"), first.json["id"].text()}) {
        CHECK(m.ask("POST", "/tokens/" + key + "/reissue").status == 404);
        CHECK(m.ask("DELETE", "/tokens/" + key).status == 404);
    }
    CHECK(m.issue({{"name", "owner"}}).status == 201);
    CHECK(column_of(m.ask("GET", "/tokens"), "name") == "owner ");
}

TEST_CASE_FIXTURE(Managed, "scoped keys: a manager has only the mounts and jobs of its keys") {
    Intruder pod(c, issued()), stranger(c, owner_key);
    const auto start_job = [this](Intruder& client) {
        REQUIRE(client.enter() == Errc::ok);
        wire::StartTreeJobT job;
        job.kind = wire::TreeJobKind::chown;
        job.top = data.value;
        job.owner = std::make_unique<wire::SetAttrT>();
        job.owner->valid = static_cast<uint32_t>(wire::SetAttrBits::uid);
        const wire::MetaReplyT started = client.change(job);
        REQUIRE(errc_of(started) == Errc::ok);
        return std::to_string(started.changes);
    };
    const std::string own = start_job(pod), foreign = start_job(stranger);
    CHECK(column_of(ask("GET", "/jobs"), "id") == own + " ");
    CHECK(ask("DELETE", "/jobs/" + foreign).status == 404);
    CHECK(ask("DELETE", "/jobs/" + own).is_ok());
    CHECK(column_of(ask("GET", "/sessions"), "key") == "pod ");
    CHECK(column_of(ask("GET", "/sessions", {{"key", "owner"}}), "key") == "");
    CHECK(ask("DELETE", "/sessions/" + std::to_string(stranger.session)).status == 404);
    CHECK(ask("DELETE", "/sessions/" + std::to_string(pod.session)).is_ok());
    CHECK(errc_of(pod.ask(about<wire::GetAttrT>(file))) == Errc::no_session);
}

TEST_CASE_FIXTURE(Managed, "scoped keys: root without management changes owners, but no rules") {
    const auth::Token whole = c.token({{"name", "whole"}, {"root", true}, {"no_manage", true}});
    for (const auth::Token& key : {issued(), whole, owner_key}) {
        const Errc expected = key == owner_key ? Errc::ok : Errc::perm;
        Intruder root(c, key);
        REQUIRE(root.enter() == Errc::ok);
        auto chown = about<wire::SetAttrT>(file);
        chown.valid = static_cast<uint32_t>(wire::SetAttrBits::uid), chown.uid = 7;
        CHECK(errc_of(root.change(chown)) == Errc::ok);
        auto set = about<wire::SetXattrT>(data);
        auto remove = about<wire::RemoveXattrT>(data);
        set.name = remove.name = "lumeofs.quota.inodes", set.value = {'9'};
        CHECK(errc_of(root.change(set)) == expected);
        CHECK(errc_of(root.change(remove)) == expected);
        const auto snapshot = [&](auto op, const char* name) {
            op.dir = data.value, op.name = name;
            return errc_of(root.change(op));
        };
        wire::RenameSnapshotT rename;
        rename.new_name = "b";
        CHECK(snapshot(wire::MakeSnapshotT(), "a") == expected);
        CHECK(snapshot(rename, "a") == expected);
        CHECK(snapshot(wire::RemoveSnapshotT(), "b") == expected);
        root.tell(wire::CloseSessionT());
    }
}

TEST_CASE_FIXTURE(Managed, "scoped keys: a snapshot's key opens only that tree at that time") {
    const auto take = [this](const char* name) {
        return ask("POST", "/snapshots", {{"path", "/"}, {"name", name}}).json["id"].number();
    };
    const uint64_t own = take("s"), later = take("later");
    for (const char* path : {"/.snap", "/.snap/none", "/.snap/s/data/file", "/.snap/s/.snap/later"})
        CHECK(issue({{"export", path}}).status == 404);
    const auth::Token key = issued({{"export", "/.snap/s/data"}});
    Intruder reader(c, key);
    REQUIRE(reader.enter() == Errc::ok);
    CHECK(errc_of(reader.ask(about<wire::GetAttrT>(data), own)) == Errc::ok);
    for (const uint64_t view : {wire::kLiveView, later, wire::kSnapshotsView, wire::kTrashedView})
        CHECK(errc_of(reader.ask(about<wire::GetAttrT>(data), view)) == Errc::stale);
    CHECK(errc_of(reader.ask(about<wire::GetAttrT>(top), own)) == Errc::stale);
    CHECK(errc_of(reader.tell(about<wire::OpenT>(file))) == Errc::stale);
    CHECK(errc_of(reader.change(about<wire::SetAttrT>(file))) == Errc::rofs);

    const auto mount = c.mount(key);
    const auto found = mount->wait<Attr>(
        [&](auto done) { mount->vfs->lookup(mount->caller, mount->vfs->root(), "file", done); });
    REQUIRE(found.is_ok());
    CHECK(mount->read(mount->open(found->ino, O_RDONLY)->handle, 0, 1 << 20)->size() == 100'000);
    for (const std::string path : {"/managed", "/managed/data", "/other"}) {
        const Json rule = {{"network", "10.0.0.0/8"}, {"path", path}, {"anyway", true}};
        REQUIRE(c.order({"PUT", "/exports", rule}).is_ok());
        c.run_for(kBeat);
        CHECK(Intruder(c, key).enter() == (path == "/other" ? Errc::acces : Errc::ok));
    }
}

TEST_CASE_FIXTURE(Managed, "scoped keys: issued keys end with the last key of their manager") {
    become({{"name", "brief"}, {"expires", "30s"}});
    const auth::Token key = issued();
    const auto is_admitted = [&] { return Intruder(c, key).enter() == Errc::ok; };
    c.run_for(31 * kSecond);
    CHECK(!is_admitted());
    const Json next = c.order({"POST", "/tokens/brief/replace", {{"expires", "never"}}}).json;
    REQUIRE(c.order({"DELETE", "/tokens/brief.old"}).is_ok());
    manager.emplace(c, token_in(next["token"]));
    CHECK((issued() == key));
    Intruder pod(c, key);
    REQUIRE(pod.enter() == Errc::ok);
    auto layout = about<wire::GetLayoutT>(file);
    layout.count = 1;
    const wire::MetaReplyT chunks = pod.ask(layout);
    const auto read = [&] { return pod.read(chunks.grants.at(0)->members[0], *chunks.grants[0]); };
    CHECK(read() == Errc::ok);
    REQUIRE(c.order({"DELETE", "/tokens/brief"}).is_ok());
    CHECK(!issue({{"name", "late"}}).is_ok());
    CHECK(!is_admitted());
    c.run_for(3 * kBeat);
    CHECK(read() != Errc::ok);
    CHECK(!c.lives(pod.session));
}

TEST_CASE_FIXTURE(Managed, "scoped keys: retirement waits for the stored copies") {
    const auto mounted = c.mount(issued({{"name", "mounted"}}));
    const auto own_mount = c.mount(manager->keys->current());
    const auth::Token old = issued();
    begin_rotation(c);
    c.run_for(45 * kSecond);
    const auto behind = [this] { return c.order({"GET", "/keys"}).json["behind"].items().size(); };
    const auth::Token renewed = token_in(ask("POST", "/login/renew").json["key"]);
    const auth::Token fresh = token_in(ask("POST", "/tokens/pod/reissue").json["token"]);
    CHECK(behind() == 3);
    CHECK(column_of(ask("GET", "/tokens"), "needs_reissue") == "true true ");
    manager.emplace(c, renewed);
    CHECK(ask("POST", "/login/renew").is_ok());
    CHECK(ask("POST", "/tokens/pod/reissue", {{"stored", 3}}).status == 400);
    CHECK(ask("POST", "/tokens/pod/reissue", {{"stored", 2}}).is_ok());
    CHECK(behind() == 1);
    CHECK(ask("POST", "/tokens/mounted/reissue", {{"stored", 2}}).is_ok());
    CHECK(c.order({"POST", "/keys/retire"}).error_text() == "");
    CHECK(Intruder(c, old).enter() != Errc::ok);
    CHECK(Intruder(c, fresh).enter() == Errc::ok);
}

TEST_CASE("scoped keys: a mount does not renew a key that is marked as stored") {
    Locked c;
    const auto mounted = c.mount(c.token({{"name", "static"}, {"stored", true}}));
    CHECK(!c.order({"POST", "/tokens", {{"name", "static"}, {"reuse", true}}}).is_ok());
    begin_rotation(c);
    c.run_for(45 * kSecond);
    const std::string refusal = c.order({"POST", "/keys/retire"}).error_text();
    CHECK(refusal.find("(\"static\") (`lumeofs token reissue") != std::string::npos);
    CHECK(c.order({"POST", "/tokens/static/reissue", {{"stored", 2}}}).is_ok());
    CHECK(c.order({"POST", "/keys/retire"}).error_text() == "");
}

TEST_CASE_FIXTURE(Managed, "scoped keys: an issued key is forgotten a month after its revocation") {
    const auth::Token old = issued();
    REQUIRE(ask("DELETE", "/tokens/pod").is_ok());
    c.servers().metad(0).skew.wall_offset += 31 * kDay;
    c.run_for(5 * kBeat);
    issued({{"name", "recent"}});
    REQUIRE(ask("DELETE", "/tokens/recent").is_ok());
    issued({{"name", "new"}});
    CHECK(column_of(c.order({"GET", "/tokens"}), "name").ends_with("manager recent new "));
    CHECK(Intruder(c, old).enter() == Errc::acces);
}

TEST_CASE("scoped keys: a gateway obtains only S3 keys, in the valid generations") {
    Locked c;
    const Json app = c.order({"POST", "/tokens", {{"name", "app"}, {"s3", true}}}).json;
    const std::string first = app["access_key_id"].text();
    std::optional<Intruder> gateway(std::in_place, c, token_in(app["token"]));
    const auto find = [&](const std::string& id) {
        return gateway->api(gateway->leader(), "GET", "/login/s3/" + id);
    };
    CHECK(find(first).status == 403);
    gateway.emplace(c, c.token({{"name", "gateway"}, {"gateway", true}}));
    CHECK(gateway->enter() == Errc::acces);
    CHECK(column_of(gateway->api(gateway->leader(), "GET", "/login/s3"), "name") == "app ");
    CHECK(find("LFS1G1").status == 404);
    Prng random(1);
    for (int i = 0; i < 200; ++i) {
        std::string id = first;
        id.replace(random.next() % id.size(),
                   random.next() % 3,
                   random.next() % 3,
                   "019GL+- "[random.next() % 8]);
        CAPTURE(id);
        CHECK(find(id).status == (id == first ? 200 : 404));
    }
    begin_rotation(c);
    const auto reissue = [&c](const std::string& name) {
        return c.order({"POST", "/tokens/" + name + "/reissue", {{"stored", 2}}}).json;
    };
    gateway.emplace(c, token_in(reissue("gateway")["token"]));
    c.run_for(10 * kSecond);
    CHECK(c.order({"POST", "/keys/retire"}).status == 409);
    const Json second = reissue("app");
    CHECK(second["secret_access_key"].text() != app["secret_access_key"].text());
    for (const Json& pair : {app, second}) {
        const Json found = find(pair["access_key_id"].text()).json;
        CHECK(found["secret_access_key"].text() == pair["secret_access_key"].text());
        CHECK((token_in(found["key"]) == token_in(second["token"])));
    }
    CHECK(c.order({"POST", "/keys/retire"}).error_text() == "");
    CHECK(find(first).status == 404);
    REQUIRE(c.order({"DELETE", "/tokens/app"}).is_ok());
    CHECK(find(second["access_key_id"].text()).status == 404);
}

}  // namespace
}  // namespace lumeofs::client_test
