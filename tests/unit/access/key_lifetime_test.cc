// SPDX-License-Identifier: Apache-2.0
// Keys that expire, are extended or replaced, or outlive their servers.
#include "common/auth/certificate.h"
#include "metad/namespace/records/cluster.h"
#include "metad/service/metad_service.h"
#include "metad/sessions/session_service.h"
#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

bool mentions(const std::string& text, std::string_view part) {
    return text.find(part) != std::string::npos;
}

TEST_CASE("key lifetime: an expiry is announced, and an extension revives the mount") {
    Locked c;
    c.token({{"name", "unused"}, {"expires", "1m"}});
    const auto client = c.mount(c.token({{"name", "web"}, {"root", true}, {"expires", "1m"}}));
    const auto extend = [&c](const char* time) {
        return c.order({"POST", "/tokens/web/extend", {{"expires", time}}}).status;
    };
    CHECK(c.reports("KEY_SHORT_LIVED"));
    c.run_for(45 * kSecond);
    CHECK(c.reports("KEY_EXPIRING"));
    CHECK(!c.reports("unused"));
    SUBCASE("in time") {}
    SUBCASE("late") {
        c.run_for(30 * kSecond);
        CHECK(c.reports("KEY_EXPIRED"));
        CHECK(client->create("a").code() == Errc::acces);
    }
    REQUIRE(extend("90d") == 200);
    c.run_for(30 * kSecond);
    CHECK(!c.reports("KEY_"));
    made_file(*client, kRootInode, "a", 0600, 1 << 20);
    CHECK(extend("1d") == 409);
    CHECK(extend("never") == 200);
    REQUIRE(c.order({"DELETE", "/tokens/web"}).is_ok());
    CHECK(extend("never") == 404);
}

TEST_CASE("key lifetime: a session moves only between a key and its replacement") {
    Locked c(1, 3);
    Intruder before(c, c.token({{"name", "web"}, {"ro", true}}));
    Intruder other(c, c.token({{"name", "other"}, {"ro", true}}));
    REQUIRE(before.enter() == Errc::ok);
    const Json made = c.order({"POST", "/tokens/web/replace"}).json;
    const ApiRequest repetition{"POST", "/tokens/" + made["replaces"].text() + "/replace"};
    CHECK(c.order(repetition).json["token"].text() == made["token"].text());
    CHECK(made["access"].text() == "ro");
    Intruder after(c, *auth::parse_token(auth::without_metads(made["token"].text())));
    other.session = after.session = before.session;
    uint64_t number = 1;
    const auto attach = [&](Intruder& client) {
        const auto next = [&number](wire::AttachT& op) { op.number = ++number; };
        client.tell(with<wire::AttachT>(next));
        c.run_for(kBeat);
        return errc_of(client.tell(with<wire::AttachT>(next)));
    };
    CHECK(attach(other) == Errc::no_session);
    CHECK(attach(after) == Errc::ok);
    CHECK(attach(before) == Errc::ok);
    CHECK(attach(after) == Errc::ok);
    SUBCASE("the old key is still connected") {}
    SUBCASE("after a failover") { c.change_leader(); }
    REQUIRE(c.order({"DELETE", "/tokens/web.old"}).is_ok());
    CHECK(errc_of(before.tell(wire::CloseSessionT())) != Errc::ok);
    CHECK(attach(after) == Errc::ok);
    CHECK(attach(before) == Errc::acces);
    REQUIRE(c.order({"DELETE", "/tokens/web"}).is_ok());
    c.run_for(2 * kBeat);
    CHECK(!c.lives(after.session));
}

TEST_CASE("key lifetime: a dormant client that may have changes blocks the retirement") {
    Locked c(1, 3);
    const auth::Token shared = c.token({{"name", "shared"}, {"root", true}});
    ClientOptions options;
    options.deferred = [] { return Deferred{.names = true}; };
    const auto running = c.mount(shared), off = c.mount(shared, options);
    const InodeId own = made_directory(*off, kRootInode, "own", 0700);
    const auto mkdir = [&](const char* name) {
        return off->wait<Attr>(
            [&](Done<Attr> done) { off->vfs->mkdir(off->caller, own, name, 0700, done); });
    };
    REQUIRE(mkdir("first").is_ok());
    for (sim::ProcessId metad = 1; metad <= 3; ++metad) {
        c.network.block(off->id, metad);
        c.network.block(metad, off->id);
    }
    REQUIRE(mkdir("pending").is_ok());
    SUBCASE("only names are pending") {}
    SUBCASE("the leader changes at once") { c.change_leader(); }
    SUBCASE("the leader changes later") {
        c.run_for(kSessionTimeout + 10 * kSecond);
        c.change_leader();
    }
    c.run_for(kSessionTimeout + 10 * kSecond);
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    c.run_for(10 * kSecond);
    const std::string id = std::to_string(off->vfs->status().session);
    CHECK(mentions(c.order({"POST", "/keys/retire"}).error_text(), "client evict " + id));
    REQUIRE(c.order({"DELETE", "/sessions/" + id}).is_ok());
    CHECK(c.order({"POST", "/keys/retire"}).is_ok());
}

TEST_CASE("key lifetime: a chain of certificates expires with its earliest member") {
    const auth::Token key = Locked().token({{"name", "any"}});
    const auth::Certificate authority = *auth::derive_authority(key);
    const auth::Certificate soon = *auth::issue_certificate(authority, {"a"}, 2);
    auth::Certificate chain = *auth::issue_certificate(authority, {"b"}, 90);
    REQUIRE(auth::expiry_of(chain) > auth::expiry_of(soon));
    chain.certificate += chain.key + soon.certificate + authority.certificate;
    CHECK(auth::expiry_of(chain) == auth::expiry_of(soon));
}

TEST_CASE("a dormant client with names pending in an empty volume is not ended for a mirror") {
    Locked c;
    ClientOptions options;
    options.deferred = [] { return Deferred{.names = true, .sole_writer = true}; };
    const auto off = c.mount(c.token({{"name", "web"}, {"root", true}}), options);
    const auto mkdir = [&] {
        return off->wait<Attr>(
            [&](Done<Attr> done) { off->vfs->mkdir(off->caller, kRootInode, "d", 0700, done); });
    };
    for (int i = 0; i < 20; ++i) {  // this earns the lease of the root
        REQUIRE(mkdir().is_ok());
        REQUIRE(off->status([&](auto done) { off->vfs->rmdir(off->caller, kRootInode, "d", done); })
                    .is_ok());
    }
    c.run_for(200 * kMillisecond);
    off->cut_off();
    REQUIRE(mkdir().is_ok());
    const SessionId id{off->vfs->status().session};
    c.run_for(kSessionTimeout + 10 * kSecond);
    const metad::LeaderParts parts = *c.leading().service().leadership();
    REQUIRE(parts.leader.state.totals().inodes == 1);
    CHECK(parts.sessions.dormant().end_if_dormant(*parts.leader.state.session(id), "").code() ==
          Errc::notempty);
}

TEST_CASE("key lifetime: removed servers are reported until their keys have ended") {
    Locked c(1, 3);
    const size_t gone = (c.leader() + 1) % 3;
    const auto rotate_and_wait = [&c] {
        REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
        c.run_for(10 * kSecond);
    };
    REQUIRE(c.order({"DELETE", "/tokens/admin"}).is_ok());
    c.kill_chunkd(3);
    rotate_and_wait();
    REQUIRE(c.order({"DELETE", "/nodes/chunkd-14", {{"lost", true}}}).is_ok());
    CHECK(mentions(c.order({"GET", "/tokens"}).json.compact(), R"("state":"removed")"));
    REQUIRE(c.order({"DELETE", "/raft/members/" + std::to_string(gone + 1)}).is_ok());
    c.run_for(10 * kSecond);
    const std::string trouble = c.admin({"GET", "/raft/status"}, gone).json["trouble"].text();
    CHECK_MESSAGE(mentions(trouble, "this metad was removed"), trouble);
    CHECK(!c.reports("FORMER_METAD_HAS_KEY"));  // all simulated metads share a host
    metad::Leader& leader = *c.leading().service().leader();
    auto former = metad::record::FormerMetad::load_all(leader.records()).at(0);
    former.host = "another";
    leader.loop.post([&] { leader.propose(former.save()); });
    REQUIRE(c.order({"POST", "/keys/retire"}).is_ok());
    CHECK(c.reports("FORMER_METAD_HAS_KEY"));
    rotate_and_wait();
    CHECK(c.reports("FORMER_METAD_HAS_KEY"));
    REQUIRE(c.order({"POST", "/keys/retire"}).is_ok());
    CHECK(!c.reports("FORMER_METAD_HAS_KEY"));
}

TEST_CASE("key lifetime: a forced retirement waits for running holders, and for no others") {
    Locked c;
    const auto client = c.mount(c.token({{"name", "web"}, {"root", true}}));
    Intruder idle(c, c.token({{"name", "laptop"}}));
    const ApiRequest force{"POST", "/keys/retire", {{"anyway", true}}};
    c.kill_chunkd(3);
    c.run_for(kMinute);
    Intruder stubborn(c, c.token({{"name", "stubborn"}}));
    REQUIRE(stubborn.enter() == Errc::ok);
    REQUIRE(c.order({"POST", "/keys/rotate"}).is_ok());
    CHECK(c.order(force).error_code() == "busy");
    REQUIRE(c.order({"DELETE", "/tokens/stubborn"}).is_ok());
    c.run_for(10 * kSecond);
    CHECK(mentions(c.order({"POST", "/keys/retire"}).error_text(), "laptop"));
    const ApiAnswer forced = c.order(force);
    REQUIRE_MESSAGE(forced.json["oldest"].number() == 2, forced.error_text());
    c.run_for(10 * kSecond);
    made_file(*client, kRootInode, "a", 0600, 1 << 20);
    CHECK(idle.api(idle.leader(), "GET", "/cluster/status").status == 401);
}

TEST_CASE("key lifetime: an administrator vouches for the disks of one former metad host") {
    Locked c;
    metad::Leader& leader = *c.leading().service().leader();
    leader.loop.post([&leader] {
        leader.propose(metad::record::FormerMetad{NodeId{7}, "wiped", 1}.save());
        leader.propose(metad::record::FormerMetad{NodeId{8}, "wiped", 1}.save());
        leader.propose(metad::record::FormerMetad{NodeId{9}, "stolen", 1}.save());
    });
    c.run_for(kSecond);
    const Json keys = c.order({"DELETE", "/keys/former-metads/wiped"}).json;
    REQUIRE(keys["former_metads"].items().size() == 1);
    CHECK(keys["former_metads"].items()[0]["host"].text() == "stolen");
    CHECK(keys["current"].number() == 1);
}

TEST_CASE("export rules beyond the limit of the table are refused with their cause") {
    Locked c;
    metad::ExportRules rules;
    for (int i = 0; i < 140; ++i)
        rules.push_back({"10.9.9." + std::to_string(i), "/" + std::string(4'000, 'a')});
    c.leading().service().set_exports(rules);
    const ApiAnswer answer = c.order({"PUT", "/exports", {{"network", "*"}, {"anyway", true}}});
    CHECK_MESSAGE(mentions(answer.error_text(), "141 export rules exceed the limit of 512"),
                  answer.error_text());
}

TEST_CASE("key lifetime: a restarted metad does not call a recent key unknown") {
    Locked c(1, 3);
    const size_t late = (c.leader() + 1) % 3;
    c.kill_metad(late);
    Intruder client(c, c.token({{"name", "recent"}}));
    for (const size_t i : {1U, 2U}) c.kill_metad((late + i) % 3);
    c.start_metad(late);
    c.run_for(kSecond);
    const std::string refusal = client.api(c.metads()[late], "GET", "/raft/leader").error_text();
    CHECK_MESSAGE(mentions(refusal, "until it has caught up"), refusal);
}

}  // namespace
}  // namespace lumeofs::client_test
