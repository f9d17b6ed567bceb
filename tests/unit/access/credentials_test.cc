// SPDX-License-Identifier: Apache-2.0
// Keys from their making to their end (I25, I28), and who may ask what.
#include <sstream>

#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

std::string refusal_of(Locked& c, const auth::Token& key) {
    return Intruder(c, key).api(c.metads()[0], "GET", "/cluster/status").error_text();
}

TEST_CASE("only a key in force, of this cluster, from its network logs in") {
    Locked c;
    const auth::Token good = c.token({{"name", "good"}, {"net", "10.9.0.0/16,10.0.0.0/24"}});
    CHECK(refusal_of(c, good) == "");
    const std::function<void(auth::Token&)> forgeries[] = {
        [](auto& key) { key.role = Role::admin; },
        [](auto& key) { key.role = Role::chunkd; },
        [](auto& key) { key.role = Role::metad; },
        [](auto& key) { key.id = auth::kFirstAdmin; },
        [](auto& key) { key.id = 0; },
        [](auto& key) { ++key.generation; },
        [](auto& key) { ++key.cluster_id_low; },
        [](auto& key) { key.secret = auth::Secret::random(); }};
    for (const auto& forge : forgeries) {
        auth::Token forged = good;
        forge(forged);
        CHECK(refusal_of(c, forged) != "");
    }
    CHECK(refusal_of(c, c.token({{"name", "far"}, {"net", "10.9.0.0/16"}}))
              .find("is allowed only from 10.9.0.0/16,") != std::string::npos);
    const auth::Token brief = c.token({{"name", "brief"}, {"expires", "1m"}});
    CHECK(refusal_of(c, brief) == "");
    c.run_for(kMinute);
    CHECK(refusal_of(c, brief).find("expired on") != std::string::npos);
    REQUIRE(c.order({"DELETE", "/tokens/good"}).is_ok());
    CHECK(refusal_of(c, good).find("was revoked on") != std::string::npos);
}

TEST_CASE("older metadata makes no key a second time") {
    Locked c;
    const auto put_back = c.metads_of_now();
    const auth::Token guest = c.token({{"name", "guest"}, {"ro", true}});
    c.run_for(kMinute);
    put_back();
    CHECK(c.token({{"name", "root"}, {"root", true}}).secret != guest.secret);
    CHECK(refusal_of(c, guest) != "");
}

TEST_CASE("a token to join with is used up") {
    Locked c;
    Intruder host(c, c.token({{"role", "chunkd"}}));
    CHECK(host.api(host.leader(), "POST", "/login/join").is_ok());
    CHECK(!host.api(host.leader(), "POST", "/login/join").is_ok());
}

TEST_CASE("only an administrator gives orders, and only he and a monitor look") {
    Locked c;
    const Json routes = c.order({"GET", "/routes"}).json["items"];
    REQUIRE(routes.items().size() > 60);
    const std::set<std::string> of_mounts = {"GET /cluster/status", "GET /raft/members"};
    for (const std::string role : {"client", "metrics", "chunkd"}) {
        Intruder i(c, c.token({{"name", role}, {"role", role}}));
        for (const Json& route : routes.items()) {
            std::string method, path;
            std::istringstream(route.text()) >> method >> path;
            INFO(role << " " << route.text());
            const bool is_allowed =
                route.text() == "GET /raft/leader" ||
                (role == "metrics" && !ApiRequest{method, path}.needs_more_than_view()) ||
                (role == "client" && of_mounts.contains(route.text()));
            CHECK((i.api(i.leader(), method, path).status != 403) == is_allowed);
        }
        for (const char* path : {"/login/hold", "/login/check"})
            CHECK(i.api(i.leader(), "POST", path).status == 403);
    }
}

// It overwrites its file again and again, with the number of the round.
struct Scribbler {
    static constexpr uint64_t kSize = 100'000;

    Scribbler(Locked& c, const auth::Token& key) : client(c.mount(key)) {
        ino = made_file(*client, kRootInode, "file", 0666, kSize);
        handle = client->open(ino)->handle;
        next();
    }
    void next() {
        const auto synced = [this](const Status& status) {
            if (!status.is_ok()) return void(end = status);
            ++rounds;
            client->loop.after(20 * kMillisecond, [this] { next(); });
        };
        const Buffer bytes = Buffer::copy_of(pattern(rounds + 2, kSize));
        client->vfs->write({}, handle, 0, bytes, [this, synced](const Result<uint64_t>& written) {
            written ? client->vfs->fsync({}, handle, false, synced) : synced(written.status());
        });
    }

    uint64_t rounds = 0;
    std::optional<Status> end;
    InodeId ino;
    HandleId handle = 0;
    std::unique_ptr<TestClient> client;
};

TEST_CASE("a key is revoked under writes, while each daemon in turn dies at each step") {
    for (uint64_t run = 0; run < 7 * 6; ++run) {
        INFO(run);
        Locked c(run, 3);
        const auto reader = c.mount(c.token({{"name", "reader"}}));
        const auth::Token key = c.token({{"name", "writer"}, {"root", true}});
        Scribbler writer(c, key);
        c.run_for(kSecond / 4);
        sim::Process& victim = *c.servers().processes()[run % 7];
        const Nanos step = static_cast<Nanos>(run / 7 * (run / 7)) * kMillisecond;
        c.world.at(c.now() + kMillisecond + step, [&] { c.servers().crash(victim, true); });
        c.world.at(c.now() + kSecond, [&] { c.servers().start(victim); });
        REQUIRE(c.order({"DELETE", "/tokens/" + std::to_string(key.id)}).error_text() == "");
        const Nanos revoked = c.now();
        const HandleId handle = reader->open(writer.ino, 0)->handle;
        const Bytes first = *reader->read(handle, 0, Scribbler::kSize);
        const uint64_t rounds = writer.rounds;
        REQUIRE(c.run_until([&] { return writer.end.has_value(); }));
        CHECK(c.now() - revoked < 5 * kSecond);
        CHECK(writer.rounds == rounds);
        CHECK(writer.client->lookup("other").code() == Errc::acces);
        c.run_for(kMinute);
        const auto later = c.mount(c.token({{"name", "later"}}));
        CHECK(*later->read(later->open(writer.ino, 0)->handle, 0, Scribbler::kSize) == first);
    }
}

TEST_CASE("tickets and capabilities of a revoked key end at once") {
    Locked c;
    const auto owner = c.mount(c.token({{"name", "owner"}, {"root", true}}));
    auto layout = about<wire::GetLayoutT>(made_file(*owner, kRootInode, "a", 0644, 100'000));
    layout.count = 1;
    Intruder i(c, c.token({{"name", "i"}}));
    REQUIRE(i.enter() == Errc::ok);
    const wire::ChunkGrantT grant = *i.ask(layout).grants.at(0);
    REQUIRE(i.read(grant.members[0], grant) == Errc::ok);
    REQUIRE(c.order({"DELETE", "/tokens/i"}).is_ok());
    CHECK(errc_of(i.ask(layout)) == Errc::acces);
    c.run_for(kBeat);
    for (uint64_t member : grant.members) CHECK(i.read(member, grant) == Errc::acces);
}

TEST_CASE("a rotation locks nobody out, and a retired key is worth nothing") {
    Locked c(1, 3);
    const auth::Token old = c.token({{"name", "writer"}, {"root", true}});
    Scribbler writer(c, old);
    c.kill_chunkd(0);
    c.kill_metad((c.leader() + 1) % 3);
    CHECK(c.order({"POST", "/keys/rotate"}).error_code() == "busy");
    c.start_metad((c.leader() + 1) % 3);
    c.run_for(5 * kSecond);
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    c.run_for(5 * kSecond);
    CHECK(c.order({"POST", "/keys/retire"}).error_text().find("chunkd-11") != std::string::npos);
    c.start_chunkd(0);
    c.run_for(5 * kSecond);
    CHECK(c.order({"POST", "/keys/retire"}).error_text().find("\"admin\"") != std::string::npos);
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(c.order({"POST", "/keys/retire"}).is_ok());
    c.run_for(5 * kSecond);
    CHECK(refusal_of(c, old) != "");
    for (const auto& process : c.servers().processes()) {
        CHECK(process->key_file.size() == 1);
        c.servers().crash(*process, true);
        c.servers().start(*process);
    }
    const uint64_t rounds = writer.rounds;
    CHECK(c.run_until([&] { return writer.rounds > rounds + 2; }, kMinute));
    CHECK(!writer.end);
}

TEST_CASE("tokens from before a rotation are named before their copies are locked out") {
    Locked c;
    const auto mount = c.mount(c.token({{"name", "shared"}}));
    c.token({{"name", "in-a-drawer"}});
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    c.run_for(5 * kSecond);
    c.token({{"name", "young"}});
    const Json copied = c.order({"GET", "/keys"}).json["maybe_copied"];
    REQUIRE(copied.items().size() == 1);
    CHECK(copied.items()[0].text().ends_with("(\"shared\")"));
    CHECK(c.order({"POST", "/keys/retire"}).error_text().find("in-a-drawer") != std::string::npos);
    REQUIRE(c.order({"DELETE", "/tokens/in-a-drawer"}).is_ok());
    CHECK(c.order({"POST", "/keys/retire"}).json["maybe_copied"].compact() == copied.compact());
}

TEST_CASE("a powered-off mount delays the retirement of a key only if it was writing") {
    Locked c;
    const auth::Token shared = c.token({{"name", "shared"}, {"root", true}});
    const auto running = c.mount(shared), off = c.mount(shared);
    bool writes = false;
    SUBCASE("idle") {}
    SUBCASE("writing") {
        writes = true;
        REQUIRE(off->write(off->create("f")->handle, 0, {1}).is_ok());
    }
    c.network.block(off->id, 1);
    c.network.block(1, off->id);
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    c.run_for(10 * kSecond);
    CHECK(c.order({"POST", "/keys/retire"}).error_code() == "busy");
    c.run_for(kSessionTimeout);
    if (writes) {
        const std::string id = std::to_string(off->vfs->status().session);
        CHECK(c.order({"POST", "/keys/retire"}).error_text().find("client evict " + id) !=
              std::string::npos);
        REQUIRE(c.order({"DELETE", "/sessions/" + id}).is_ok());
        c.run_for(2 * kBeat);
    }
    CHECK(c.order({"POST", "/keys/retire"}).is_ok());
}

TEST_CASE("a metad with the key from before a rotation is told as that") {
    Locked c(1, 3);
    const size_t late = (c.leader() + 1) % 3;
    sim::Process& metad = c.servers().metad(late);
    const auth::Tokens old = metad.key_file;
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    c.run_for(5 * kSecond);
    const auto come_back_with = [&](const auth::Tokens& key) {
        metad.key_file = key;
        c.empty_metad(late);
        c.run_for(5 * kSecond);
        const ApiAnswer taken =
            c.order({"POST", fmt::format("/raft/members/{}/readmit", late + 1)});
        c.run_for(30 * kSecond);
        return taken;
    };
    const auto problems = [&] { return c.order({"GET", "/cluster/status"}).json.compact(); };
    REQUIRE(come_back_with(old).error_text() == "");
    CHECK(problems().find("cluster.key predates") != std::string::npos);
    CHECK(problems().find("scp /etc/lumeofs/cluster.key") != std::string::npos);
    CHECK(problems().find("METAD_FILLING") == std::string::npos);
    REQUIRE(come_back_with(c.servers().metad(c.leader()).key_file).is_ok());
    CHECK(problems().find("METAD_") == std::string::npos);
    REQUIRE(c.order({"POST", "/keys/retire"}).is_ok());
    c.run_for(5 * kSecond);
    CHECK(come_back_with(old).error_text().find("cluster.key may predate") != std::string::npos);
}

TEST_CASE("a key does no more in a second than it may") {
    Locked c;
    Intruder i(c, c.token({{"name", "i"}, {"max_ops", 10}}));
    REQUIRE(i.enter() == Errc::ok);
    int served = 0;
    for (const Nanos end = c.now() + kSecond; c.now() < end;)
        served += i.ask(about<wire::GetAttrT>(kRootInode)).errc == 0;
    CHECK((served >= 10 && served <= 21));
}

TEST_CASE("the audit says who has ordered what, and holds no secret") {
    Locked c;
    Intruder anna(c, c.token({{"name", "anna"}, {"role", "admin"}}));
    anna.api(anna.leader(), "DELETE", "/tokens/nobody");
    c.run_for(kSecond);
    const Json audit = c.order({"GET", "/audit"}).json;
    const Json last = audit["items"].items().back();
    CHECK(last["who"].text().find("anna") != std::string::npos);
    CHECK(last["order"].text() + " " + last["result"].text() == "DELETE /tokens/nobody not_found");
    CHECK(audit.compact().find("lfs1.") == std::string::npos);
}

TEST_CASE("a session reports as marked only files that it may write") {
    Locked c;
    const auth::Token owner = c.token({{"name", "owner"}, {"root", true}});
    wire::RenewT renewal;
    renewal.marked = {c.mount(owner)->written("precious", pattern(1, 10)).value};
    for (const bool may_write : {false, true}) {
        Intruder client(c, may_write ? owner : c.token({{"name", "guest"}}));
        REQUIRE(client.enter() == Errc::ok);
        REQUIRE(client.tell(renewal).errc == 0);
        c.run_for(2 * kBeat);
        CHECK(c.reports("/precious") == may_write);
    }
}

}  // namespace
}  // namespace lumeofs::client_test
