// SPDX-License-Identifier: Apache-2.0
// The sessions of S3 gateways (I45), each time beside a mount that does the same.
#include "common/wire/gateway_session.h"
#include "metad/server.h"
#include "metad/service/metad_service.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

ClientOptions options_for(std::string_view mount_path) {
    ClientOptions options;
    options.mount_path = mount_path;
    return options;
}

struct GatewayAndMount {
    metad::StateMachine& state() { return cluster.leading().state(); }
    bool reports(std::string_view code) {
        const ApiAnswer status = cluster.admin({"GET", "/cluster/status"});
        REQUIRE(status.is_ok());
        return status.json["problems"].compact().find(code) != std::string::npos;
    }
    // Opens sessions that no client uses, until there are so many.
    void fill_sessions(uint64_t count) {
        for (uint64_t number = state().totals().sessions; number < count; ++number) {
            wire::ApplyOpenSessionT open;
            open.client_id_low = number;
            wire::CommandOpUnion op;
            op.Set(std::move(open));
            cluster.leading().service().leader()->propose(std::move(op), [](const auto&) {});
            if (number % 256 == 0) cluster.run_for(20 * kMillisecond);
        }
        REQUIRE(cluster.run_until([&] { return state().totals().sessions == count; }, kSecond));
    }

    Cluster cluster{1, 3};
    Namer gateway{cluster, 1, options_for(wire::kGatewayClient)};
    Namer mount{cluster, 2, options_for("/mnt")};
};

TEST_CASE_FIXTURE(GatewayAndMount, "gateway sessions: a fenced one ends, and saves nothing") {
    bool is_gateway = true, changes_leader = false;
    std::optional<Namer> http;
    SUBCASE("under one leader") {}
    SUBCASE("and so does one of the HTTP file API") {
        http.emplace(cluster, 3, options_for(wire::kHttpClient));
    }
    SUBCASE("under a leader that has never heard from it") { changes_leader = true; }
    SUBCASE("unlike that of a mount") { is_gateway = false; }
    Namer& disposable = http ? *http : gateway;
    Namer &silent = is_gateway ? disposable : mount, &other = is_gateway ? mount : gateway;
    const uint64_t session = silent.vfs->status().session;

    // Like a PUT and a part in progress: an unnamed and a named file, each with unsynced data.
    const Opened put = *silent.create("", 1 | OpenMode::kNameless), part = *silent.create("part");
    const Bytes synced = data_of_size(kLarge);
    for (const HandleId handle : {put.handle, part.handle}) {
        REQUIRE(silent.write(handle, 0, synced).is_ok());
        REQUIRE(silent.fsync(handle).is_ok());
    }
    silent.cut_off();
    for (const HandleId handle : {put.handle, part.handle})
        REQUIRE(silent.write(handle, kLarge, data_of_size(5'000)).is_ok());
    if (changes_leader) cluster.change_leader();
    cluster.run_for(kSessionTimeout + 10 * kSecond);

    CHECK(state().session(SessionId{session}).has_value() == !is_gateway);
    CHECK(state().inode(put.attr.ino).has_value() == !is_gateway);
    CHECK(reports("_DORMANT") == !is_gateway);  // of a writer or of any client
    if (!is_gateway) return;
    const Opened kept = *other.open(part.attr.ino, 0);
    CHECK(*other.read(kept.handle, 0, 2 * kLarge) == synced);

    silent.join_again();
    CHECK(!silent.fsync(put.handle).is_ok());
    CHECK(!silent.fsync(part.handle).is_ok());
    REQUIRE(silent.file(kRootInode, "next", 10).is_ok());
    CHECK(silent.vfs->status().session != session);
    cluster.run_for(10 * kSecond);
    CHECK(other.names() == std::set<std::string>{"next", "part"});
    CHECK(cluster.committed(part.attr.ino).size == kLarge);
    CHECK(!reports("FILES_RECOVERED"));
}

TEST_CASE_FIXTURE(GatewayAndMount, "gateway sessions: they wait rather than take a mount's room") {
    constexpr uint64_t kForGateways = uint64_t{kMaxSessions} / 4 * 3;
    const auto start = [this](TestClient& client) {
        auto result = std::make_shared<std::optional<Status>>();
        client.vfs->start([result](const Status& status) { *result = status; });
        cluster.run_until([&] { return result->has_value(); }, 2 * kSecond);
        return result;
    };
    fill_sessions(kForGateways - 1);
    TestClient last(cluster, 3, options_for(wire::kGatewayClient));
    CHECK(start(last)->value_or(Status(Errc::timedout)).is_ok());

    TestClient waiting(cluster, 4, options_for(wire::kGatewayClient));
    const auto started = start(waiting);
    CHECK(!started->has_value());
    ClientOptions soft = options_for(wire::kGatewayClient);
    soft.soft = true;
    soft.timeo = kSecond / 2;
    TestClient impatient(cluster, 6, soft);
    CHECK(start(impatient)->value_or(Status()).code() == Errc::timedout);  // ServiceUnavailable
    ignore(impatient.status([&](auto done) { impatient.vfs->stop(kSecond, done); }), "it has none");
    TestClient another_mount(cluster, 5, options_for("/mnt"));
    CHECK(start(another_mount)->value_or(Status(Errc::timedout)).is_ok());
    CHECK(gateway.file(kRootInode, "served", 10).is_ok());

    for (TestClient* leaving : {&another_mount, &last}) {
        CHECK(!started->has_value());
        REQUIRE(leaving->status([&](auto done) { leaving->vfs->stop(kSecond, done); }).is_ok());
        cluster.run_for(2 * kSecond);
    }
    CHECK(started->value_or(Status(Errc::timedout)).is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
