// SPDX-License-Identifier: Apache-2.0
// Servers whose hosts shut down, and `lumeofs cluster stop`.
#include "client/mount.h"
#include "common/wire/command_session.h"
#include "metad/sessions/session_service.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

constexpr ShutdownLimits kLimits{.for_any_mount = kMinute, .total = 3 * kMinute};

struct ShutdownSite : Site {
    explicit ShutdownSite(size_t volumes = 0) : Site(3, 3, volumes) { run_for(10 * kSecond); }

    // Each server of this host exits when its wait is over.
    void shut_down_host(size_t i) {
        const auto exit = [this](sim::Process& server) {
            return [this, &server] { released.push_back(&server); };
        };
        servers().metad(i).metad->await_mounts(kLimits, exit(servers().metad(i)));
        servers().chunkd(i).chunkd->await_mounts(kLimits, exit(servers().chunkd(i)));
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
    bool waits_for(std::string_view text) {
        return get("/cluster/stop")["waiting_for"].compact().find(text) != std::string::npos;
    }
    void stop_and_drain() {
        set_stopped(true);
        REQUIRE(eventually([&] { return is_drained(); }));
    }
    // Looks so often that it sees a state that lasts only until the next commit.
    bool is_ever_drained(Nanos time) {
        for (const Nanos end = now() + time; now() < end; run_for(50 * kMillisecond)) {
            if (is_drained()) return true;
        }
        return false;
    }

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

TEST_CASE("shutdown: the servers outlast a slow service on a host that shuts down too") {
    ShutdownSite site(1);
    const auto staying = site.mount();
    const auto client = site.mount("v1");
    client->vfs->parts().is_host_stopping = true;
    for (size_t i = 0; i < 3; ++i) site.shut_down_host(i);
    REQUIRE(site.exits_after(kLimits.for_any_mount + 20 * kSecond) == 0);
    SUBCASE("which then writes") {
        REQUIRE(client->write(client->create("file")->handle, 0, pattern(1, 100'000)).is_ok());
        CHECK(client->status([&](auto done) { client->vfs->stop(20 * kSecond, done); }).is_ok());
        CHECK(site.exits_after(kLimits.for_any_mount + kSecond) == 6);
    }
    SUBCASE("but not one that never ends") {
        CHECK(site.exits_after(kLimits.total - kLimits.for_any_mount - 21 * kSecond) == 0);
        CHECK(site.exits_after(2 * kSecond) == 6);
    }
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

TEST_CASE("shutdown: an interrupted command delays a stop only until it is dormant") {
    ShutdownSite site;
    ClientOptions options;
    options.mount_path = wire::kCommandClient;
    TestClient command(site, site.last_client, options);
    command.start();
    REQUIRE(command.write(command.create("file")->handle, 0, pattern(1, 100'000)).is_ok());
    site.run_for(2 * kBeat);
    const SessionId id{command.vfs->status().session};
    command.cut_off();
    SUBCASE("under the same leader") {}
    SUBCASE("after a failover") { site.change_leader(); }
    site.run_for(kSessionTimeout + 10 * kSecond);
    CHECK(!site.reports("_DORMANT"));
    site.stop_and_drain();
    const metad::LeaderParts parts = *site.leading().service().leadership();
    CHECK(parts.sessions.dormant().end_if_dormant(*parts.leader.state.session(id), "").code() ==
          Errc::unavailable);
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

TEST_CASE("shutdown: a stop waits for a silent mount, whatever it has reported") {
    ShutdownSite site;
    const auto mount = site.mount();
    SUBCASE("idle") {}
    SUBCASE("with a write since its last renewal") {
        REQUIRE(mount->write(mount->create("file")->handle, 0, pattern(1, 100'000)).is_ok());
    }
    const std::string session = std::to_string(mount->vfs->status().session);
    mount->cut_off();
    site.set_stopped(true);
    CHECK_FALSE(site.is_ever_drained(45 * kSecond));
    CHECK(site.waits_for("session " + session + " does not respond"));
    REQUIRE(site.order({"DELETE", "/sessions/" + session}).is_ok());
    CHECK(site.eventually([&] { return site.is_drained(); }));
}

TEST_CASE("shutdown: data that waits for a recovery directory fails a sync and a stop") {
    ShutdownSite site;
    const auto writer = site.mount();
    const auto sync = [&] {
        return writer->status([&](auto done) { writer->vfs->sync_all({}, done); });
    };
    const HandleId file = writer->create("file")->handle;
    REQUIRE(writer->write(file, 0, pattern(1, 100'000)).is_ok());
    writer->cut_off();
    REQUIRE(site.eventually([&] {
        return site.order({"POST", "/synceronly", {{"enable", true}}}).is_ok();
    }));
    writer->join_again();
    REQUIRE(site.eventually([&] { return writer->vfs->status().recovery_pending > 0; }));
    CHECK(site.eventually([&] { return site.reports("a recovery directory"); }));
    writer->vfs->parts().losses().accept(0);
    for (int again = 0; again < 2; ++again) CHECK(sync().code() == Errc::io);
    site.set_stopped(true);
    CHECK_FALSE(site.is_ever_drained(5 * kSecond));
    CHECK(site.waits_for("holds 1 file to save in a recovery directory"));

    site.set_stopped(false);
    REQUIRE(site.order({"POST", "/synceronly", {{"enable", false}}}).is_ok());
    CHECK(site.eventually([&] { return sync().is_ok(); }));
    CHECK(writer->vfs->status().recovery_pending == 0);
    site.stop_and_drain();
}

TEST_CASE("shutdown: a stop names a loss until it is accepted") {
    ShutdownSite site;
    const auto other = site.mount();
    ClientOptions fencing;
    fencing.on_loss = OnLoss::mount;
    const auto writer = std::make_unique<TestClient>(site, site.last_client, fencing);
    writer->start();
    const InodeId ino = other->written("file", pattern(1, 100'000));
    const HandleId file = writer->open(ino, 1)->handle;
    REQUIRE(writer->write(file, 0, pattern(2, 100'000)).is_ok());
    writer->cut_off();
    REQUIRE(other->truncate(ino, 10).is_ok());
    writer->join_again();
    REQUIRE(site.eventually([&] {
        const ClientStatus status = writer->vfs->status();
        return !status.fences.empty() && status.recovery_pending == 0;
    }));
    site.set_stopped(true);
    CHECK_FALSE(site.is_ever_drained(5 * kSecond));
    CHECK(site.waits_for("has lost changes"));
    writer->vfs->parts().losses().accept(0);
    CHECK(site.eventually([&] { return site.is_drained(); }));
}

TEST_CASE("shutdown: a confirmation lasts until its mount is heard in a running cluster") {
    ShutdownSite site;
    const auto mount = site.mount();
    const Opened file = *mount->create("empty");
    site.stop_and_drain();
    mount->cut_off();
    for (size_t i = 0; i < 3; ++i) site.kill_metad(i);
    for (size_t i = 0; i < 3; ++i) site.start_metad(i);
    CHECK(site.eventually([&] { return site.is_drained(); }));
    site.set_stopped(false);
    site.run_for(kMinute);
    CHECK_FALSE(site.reports("unwritten"));
    CHECK_FALSE(site.reports("INCOMPLETE"));
    site.stop_and_drain();
    site.set_stopped(false);

    mount->join_again();
    REQUIRE(mount->write(file.handle, 0, pattern(1, 100'000)).is_ok());
    mount->cut_off();
    site.set_stopped(true);
    CHECK_FALSE(site.is_ever_drained(5 * kSecond));
}

TEST_CASE("shutdown: a reader passes an open that waits for the start") {
    ShutdownSite site;
    const auto mount = site.mount();
    const Bytes data = pattern(1, 100'000);
    const InodeId ino = mount->written("file", data);
    site.stop_and_drain();
    const auto opened = begin<Opened>([&](auto done) { mount->vfs->open({}, ino, 1, done); });
    site.run_for(kSecond);
    CHECK(*mount->read(mount->open(ino, 0)->handle, 0, data.size()) == data);
    CHECK_FALSE(opened->has_value());
    site.set_stopped(false);
    REQUIRE(site.run_until([&] { return opened->has_value(); }, kMinute));
    CHECK(mount->write((**opened)->handle, 0, data).is_ok());
}

// A file that is open for reading and writing. The test is the kernel.
struct WritablePages {
    WritablePages(Site& site, InodeId ino) : mount(site.mount()) {
        mount->vfs->set_kernel([this](InodeId, const auto&, const Task& done) { sweep(done); },
                               [](InodeId, const auto&, const Task& done) { done(); });
        handle = mount->open(ino)->handle;
    }
    // A program stores `next_store` into the page as soon as it is there.
    bool read(Bytes next_store = {}) {
        const auto read = mount->wait<ReadData>([&](Done<ReadData> done) {
            mount->vfs->read_pages({}, handle, {0, kBlockSize}, [&, done](Result<ReadData> data) {
                dirty = next_store;
                done(std::move(data));
            });
        });
        return read.is_ok() && read->size == kBlockSize;
    }
    void sweep(const Task& done) {
        if (!dirty.empty()) {
            const auto written = [this](const Result<uint64_t>& count) { stored = count.code(); };
            const Buffer page = Buffer::copy_of(std::exchange(dirty, {}));
            mount->vfs->write({}, handle, 0, page, written, Append::no, Sync::none, Way::of_page);
        }
        mount->loop.post(done);
    }

    std::unique_ptr<TestClient> mount;
    HandleId handle = 0;
    Bytes dirty;
    std::optional<Errc> stored;
};

TEST_CASE("shutdown: pages of a writable file are read, and stores into them overwrite nothing") {
    ShutdownSite site;
    const auto reader = site.mount();
    const InodeId ino = reader->written("file", pattern(1, 100'000));
    WritablePages first(site, ino), second(site, ino);
    site.stop_and_drain();
    CHECK(first.read());
    site.run_for(3 * kSecond);
    CHECK(site.is_drained());

    CHECK(first.read(pattern(2, kBlockSize)));
    CHECK(second.read(pattern(3, kBlockSize)));
    site.run_for(3 * kSecond);
    CHECK_FALSE((first.stored || second.stored));
    CHECK(site.waits_for("holds mapped pages of 1 file"));

    site.set_stopped(false);
    REQUIRE(site.eventually([&] { return first.stored && second.stored; }));
    const bool first_won = first.stored == Errc::ok;
    CHECK((first_won ? first : second).stored == Errc::ok);
    CHECK((first_won ? second : first).stored == Errc::io);
    CHECK(*reader->read(reader->open(ino, 0)->handle, 0, kBlockSize) ==
          pattern(first_won ? 2 : 3, kBlockSize));
}

}  // namespace
}  // namespace lumeofs::client_test
