// SPDX-License-Identifier: Apache-2.0
// Servers whose hosts shut down, and `lumeofs cluster stop`.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

struct ShutdownSite : Site {
    explicit ShutdownSite(size_t volumes = 0) : Site(3, 3, volumes) { run_for(10 * kSecond); }

    // Each server of this host exits when its wait is over.
    void shut_down_host(size_t i) {
        const auto exit = [this](sim::Process& server) {
            return [this, &server] { released.push_back(&server); };
        };
        servers().metad(i).metad->await_mounts(kMinute, exit(servers().metad(i)));
        servers().chunkd(i).chunkd->await_mounts(kMinute, exit(servers().chunkd(i)));
    }
    size_t exits_after(Nanos time) {
        for (const Nanos end = now() + time; now() < end;) {
            run_for(10 * kMillisecond);
            for (; exited < released.size(); ++exited) servers().crash(*released[exited], true);
        }
        return exited;
    }
    void set_stopped(bool enable) {
        REQUIRE(order({"POST", "/cluster/stop", {{"enable", enable}}}).is_ok());
    }
    bool is_drained() { return get("/cluster/stop")["state"].text() == "stopped"; }

    std::vector<sim::Process*> released;
    size_t exited = 0;
};

TEST_CASE("shutdown: a dispensable host does not wait for mounts") {
    ShutdownSite site;
    const auto client = site.mount();
    client->written("file", pattern(1, 100'000));
    site.run_for(3 * kSecond);
    site.shut_down_host(site.leader());
    CHECK(site.exits_after(kSecond / 2) == 2);
}

TEST_CASE("shutdown: hosts that stop together serve until the last unmount") {
    for (const Nanos gap : {Nanos{0}, 20 * kMillisecond, 2 * kSecond}) {
        CAPTURE(gap);
        ShutdownSite site(1);
        const auto client = site.mount("v1");
        const size_t first = site.leader();
        for (size_t i = 0; i < 3; ++i) {
            site.shut_down_host((first + i) % 3);
            site.exits_after(gap);
        }
        REQUIRE(site.exits_after(20 * kSecond) <= 2);
        REQUIRE(client->write(client->create("file")->handle, 0, pattern(1, 100'000)).is_ok());
        CHECK(client->status([&](auto done) { client->vfs->stop(20 * kSecond, done); }).is_ok());
        CHECK(site.exits_after(2 * kSecond) == 6);
    }
}

TEST_CASE("shutdown: a mount that stays delays the servers only up to the limit") {
    ShutdownSite site;
    const auto client = site.mount();
    for (size_t i = 0; i < 3; ++i) site.shut_down_host(i);
    CHECK(site.exits_after(kMinute - kSecond) == 0);
    CHECK(site.exits_after(2 * kSecond) == 6);
}

TEST_CASE("shutdown: nobody waits once the majority is gone") {
    ShutdownSite site;
    const auto client = site.mount();
    site.kill_metad(0);
    site.kill_metad(1);
    site.shut_down_host(2);
    CHECK(site.exits_after(10 * kSecond) == 2);
}

TEST_CASE("shutdown: a stopped cluster has all writes, and takes no more until it is started") {
    for (const char* volume : {"", "v1"}) {
        ShutdownSite site(1);
        const auto writer = site.mount(volume);
        const Bytes data = pattern(1, 100'000);
        const InodeId closed = writer->written("closed", data);
        const Opened file = *writer->create("open");
        REQUIRE(writer->write(file.handle, 0, data).is_ok());
        site.set_stopped(true);
        REQUIRE(site.eventually([&] { return site.is_drained(); }));
        CHECK(writer->vfs->status().dirty_bytes == 0);

        const auto written = begin<uint64_t>([&](auto done) {
            writer->vfs->write({}, file.handle, data.size(), Buffer::copy_of(data), done);
        });
        SetAttrs cut;
        cut.size = 0;
        const auto truncated =
            begin<Attr>([&](auto done) { writer->vfs->setattr({}, closed, 0, cut, done); });
        for (size_t i = 0; i < 3; ++i) site.shut_down_host(i);
        REQUIRE(site.exits_after(2 * kSecond) == 6);

        for (size_t i = 0; i < 3; ++i) site.start_metad(i);
        for (size_t i = 0; i < 2; ++i) site.start_chunkd(i);
        site.run_for(45 * kSecond);
        CHECK(site.reports("CLUSTER_STOPPED"));
        CHECK(!site.get("/cluster/status")["can_write"].flag());
        CHECK(site.get("/nodes/chunkd-13")["state"].text() == "maintenance");
        const auto reader = site.mount(volume);
        for (const InodeId ino : {closed, file.attr.ino})
            CHECK(*reader->read(reader->open(ino, 0)->handle, 0, 2 * data.size()) == data);
        CHECK(!written->has_value());
        CHECK(!truncated->has_value());

        site.start_chunkd(2);
        site.set_stopped(false);
        REQUIRE(site.run_until([&] { return *written && *truncated; }, kMinute));
        CHECK((*written)->is_ok());
        CHECK((*truncated)->is_ok());
        CHECK(writer->fsync(file.handle).is_ok());
    }
}

TEST_CASE("shutdown: a stop is incomplete while a writer is unreachable") {
    ShutdownSite site;
    const auto writer = site.mount();
    const Opened file = *writer->create("file");
    REQUIRE(writer->write(file.handle, 0, pattern(1, 100'000)).is_ok());
    site.run_for(2 * kBeat);
    writer->cut_off();
    SUBCASE("under the same leader") {}
    SUBCASE("after a failover") { site.change_leader(); }
    site.set_stopped(true);
    for (int minutes = 0; minutes < 2; ++minutes)
        CHECK(!site.eventually([&] { return site.is_drained(); }));
    writer->join_again();
    site.set_stopped(false);
    CHECK(writer->fsync(file.handle).is_ok());
    CHECK(site.committed(file.attr.ino).size == 100'000);
}

}  // namespace
}  // namespace lumeofs::client_test
