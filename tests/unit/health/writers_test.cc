// SPDX-License-Identifier: Apache-2.0
// Status, metrics and events about changes that clients have acknowledged but not stored.
#include "common/base/inode_flags.h"
#include "common/wire/codec.h"
#include "metad/namespace/records/sessions.h"
#include "tests/unit/client/wall_clocks.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

struct WriterSite : Site {
    WriterSite() : Site(1, 3) {
        network.inspect = [this, next = network.inspect](auto from, auto to, Frame& frame) {
            if (amend_renewal && frame.kind == FrameKind::request &&
                frame.method == static_cast<uint16_t>(Method::session)) {
                wire::SessionRequestT request = *wire::decode<wire::SessionRequest>(frame.body);
                if (wire::RenewT* renewal = request.op.AsRenew()) amend_renewal(*renewal);
                frame.body = wire::encode<wire::SessionRequest>(request);
            }
            return next(from, to, frame);
        };
    }

    std::unique_ptr<TestClient> mount_at(const std::string& path) {
        ClientOptions options;
        options.host = "web1";
        options.mount_path = path;
        options.deferred = [] { return Deferred{true, true}; };
        auto mounted = std::make_unique<TestClient>(*this, last_client, options);
        mounted->start();
        run_for(2 * kBeat);
        return mounted;
    }
    void hide_chunkds() {
        for (size_t i = 0; i < kChunkds; ++i) network.block(writer->id, servers().chunkd(i).id);
    }
    // The connection stays open.
    void partition() {
        network.block(writer->id, 1);
        network.block(1, writer->id);
    }
    void restart_leader() {
        kill_metad(0);
        start_metad(0);
        run_for(8 * kSecond);
    }
    void await_dormancy() { run_for(kSessionTimeout + 5 * kSecond); }
    void buffer_write() {
        REQUIRE(writer->write(writer->create("file")->handle, 0, pattern(1, 100'000)).is_ok());
    }
    InodeId make_directory(InodeId parent, const std::string& name) {
        return writer
            ->wait<Attr>([&](auto done) { writer->vfs->mkdir({}, parent, name, 0755, done); })
            ->ino;
    }
    InodeId close_new_file(InodeId parent, const std::string& name, uint64_t size) {
        const Opened file = *writer->wait<Opened>(
            [&](auto done) { writer->vfs->create({}, parent, name, 0644, 2, done); });
        if (size > 0) REQUIRE(writer->write(file.handle, 0, pattern(1, size)).is_ok());
        REQUIRE(writer->close(file.handle).is_ok());
        return file.attr.ino;
    }
    // /job/result is closed and has its name, but its data cannot be stored.
    InodeId publish_without_data() {
        hide_chunkds();
        const InodeId ino = close_new_file(make_directory(kRootInode, "job"), "result", 100'000);
        run_for(3 * kSecond);
        REQUIRE((committed(ino).flags & InodeFlags::kDataPending) != 0);
        return ino;
    }

    // As a mount sends it after a loss.
    Result<Attr> mark(InodeId ino, uint64_t version) {
        traffic.rewrite = [version](wire::MutationT& mutation) {
            if (wire::SetAttrT* set = mutation.op.AsSetAttr()) set->lost_at_version = version;
        };
        Result<Attr> attr =
            writer->wait<Attr>([&](auto done) { writer->vfs->setattr({}, ino, 0, {}, done); });
        traffic.rewrite = nullptr;
        return attr;
    }

    Json problem(std::string_view code) {
        for (const Json& one : status()["problems"].items()) {
            if (one["code"].text() == code) return one;
        }
        return {};
    }
    std::string health() { return status()["health"].text(); }
    Json first_session() { return get("/sessions")["items"].items().at(0); }
    std::string metric(const std::string& name) {
        for (const Json& one : get("/metrics")["items"].items()) {
            if (one["name"].text() == "lumeofs_" + name) return one["value"].text();
        }
        return "absent";
    }
    ptrdiff_t events(std::string_view code) {
        return std::ranges::count_if(get("/events")["items"].items(),
                                     [&](const Json& one) { return one["code"].text() == code; });
    }
    size_t dormancy_rows() {
        const metad::Records records = leading().state().records();
        return metad::record::DormantSession::load_all(records).size() +
               metad::record::WriterNote::load_all(records).size();
    }

    std::function<void(wire::RenewT&)> amend_renewal;
    std::unique_ptr<TestClient> writer = mount_at("/mnt");
};

TEST_CASE_FIXTURE(WriterSite, "the wait for a silent client's directory counts as a recall") {
    const auto other = mount_at("/other");
    const InodeId dir = make_directory(kRootInode, "dir");
    for (const char* name : {"a", "b", "c", "d", "e"}) close_new_file(dir, name, 0);
    partition();
    ignore(other->wait<Attr>([&](auto done) { other->vfs->lookup({}, dir, "x", done); }).status(),
           "only its time matters");
    const Json slow = get("/stats/slow-requests")["items"].items().at(0);
    INFO(slow.compact());
    CHECK(slow["parts"]["recall_ms"].real() > 1'000);
    CHECK(slow["parts"]["queue_ms"].real() < 100);
}

}  // namespace

TEST_CASE_FIXTURE(WriterSite, "writers: a client that reaches no chunkd is named until it does") {
    publish_without_data();
    CHECK(health() == "healthy");
    run_for(12 * kSecond);
    CHECK(health() == "degraded");
    const std::string title = problem("WRITEBACK_STUCK")["title"].text();
    CAPTURE(title);
    CHECK(title.starts_with("the write-back of web1:/mnt "));
    CHECK(title.ends_with("it waits for " + first_session()["stalled_on"].text()));
    CHECK(first_session()["unwritten_bytes"].number() >= 100'000);
    CHECK(metric("stuck_writers") == "1");
    network.heal();
    REQUIRE(eventually([&] { return health() == "healthy"; }));
    CHECK(events("WRITEBACK_STUCK") == 2);
    CHECK(events("FILES_INCOMPLETE") == 0);
}

TEST_CASE_FIXTURE(WriterSite, "writers: a client's report is escaped and bounded") {
    amend_renewal = [](wire::RenewT& renewal) {
        renewal.stalled_ns = INT64_MAX;
        renewal.stalled_on = "a\nb" + std::string(10'000, 'c');
    };
    run_for(2 * kBeat);
    const std::string title = problem("WRITEBACK_STUCK")["title"].text();
    CHECK(title.find("365 days; it waits for a\\x0abc") != std::string::npos);
    CHECK(title.size() < 250);
}

TEST_CASE_FIXTURE(WriterSite, "writers: a dormant writer is reported under every leader") {
    SUBCASE("with data") {
        buffer_write();
        partition();
    }
    SUBCASE("with names only") {
        const InodeId top = make_directory(kRootInode, "top");
        make_directory(top, "first");
        partition();
        make_directory(top, "second");
    }
    SUBCASE("whose connection times out just after the leader has stalled") {
        const InodeId top = make_directory(kRootInode, "top");
        make_directory(top, "first");
        partition();
        make_directory(top, "second");
        run_for(kSessionTimeout - 3 * kSecond);
        pause_metad(0);
        run_for(950 * kMillisecond);  // too short to lose the leadership
        resume_metad(0);
        run_for(2 * kSecond);
        writer->cut_off();
    }
    await_dormancy();
    CHECK(problem("WRITER_DORMANT")["title"].text().starts_with("web1:/mnt "));
    restart_leader();
    CHECK(problem("WRITER_DORMANT")["title"].text().starts_with("web1:/mnt "));
    CHECK(metric("dormant_writers") == "1");
    CHECK(first_session()["state"].text() == "dormant");
    writer->join_again();
    CHECK(eventually([&] { return health() == "healthy" && dormancy_rows() == 0; }));
}

TEST_CASE_FIXTURE(WriterSite, "writers: a killed writer is reported until it is replaced") {
    hide_chunkds();
    buffer_write();
    run_for(2 * kBeat);
    writer.reset();
    const auto neighbour = mount_at("/other");
    await_dormancy();
    REQUIRE(reports("WRITER_DORMANT"));
    const Json page = order({"GET", "/sessions", {{"limit", 1}}}).json;
    CHECK(page["items"].items().at(0)["state"].text() == "dormant");
    CHECK(order({"GET", "/sessions", {{"after", page["next"]}}}).json["items"].items().size() == 1);
    SUBCASE("by a new mount") { writer = mount_at("/mnt"); }
    SUBCASE("by eviction") {
        REQUIRE(order({"DELETE", "/sessions/" + first_session()["id"].text()}).is_ok());
    }
    CHECK_FALSE(reports("_DORMANT"));
    restart_leader();
    CHECK_FALSE(reports("_DORMANT"));
}

TEST_CASE_FIXTURE(WriterSite, "writers: a killed idle client leaves the cluster healthy") {
    writer->written("file", pattern(1, 100'000));
    run_for(15 * kSecond);
    writer.reset();
    bool is_unknown = false;
    SUBCASE("alone") {}
    SUBCASE("together with the leader") {
        is_unknown = true;
        restart_leader();
    }
    await_dormancy();
    CHECK(reports("CLIENT_DORMANT") == is_unknown);
    restart_leader();
    CHECK(first_session()["state"].text() == "dormant");
    CHECK(reports("CLIENT_DORMANT") == is_unknown);
    CHECK(health() == "healthy");
}

TEST_CASE_FIXTURE(WriterSite, "writers: an incomplete file is listed under every leader") {
    const InodeId ino = publish_without_data();
    writer.reset();
    writer = mount_at("/mnt");
    // These fill the first page of the scan.
    const InodeId newer = make_directory(kRootInode, "newer");
    for (int i = 0; i < 1'100; ++i) close_new_file(newer, std::to_string(i), 0);
    await_dormancy();
    CHECK(problem("FILES_INCOMPLETE")["subjects"].compact() == R"(["/job/result"])");
    restart_leader();
    CHECK(problem("FILES_INCOMPLETE")["subjects"].compact() == R"(["/job/result"])");
    CHECK(metric("incomplete_files") == "1");
    SUBCASE("until it is truncated") { REQUIRE(writer->truncate(ino, 0).is_ok()); }
    SUBCASE("until it is deleted") {
        const InodeId job = writer->lookup("job")->ino;
        REQUIRE(writer->status([&](auto done) { writer->vfs->unlink({}, job, "result", done); })
                    .is_ok());
    }
    CHECK(health() == "healthy");
}

TEST_CASE_FIXTURE(WriterSite, "writers: a dormant writer's file is incomplete until it returns") {
    publish_without_data();
    partition();
    await_dormancy();
    CHECK(reports("/job/result"));
    network.heal();
    CHECK(eventually([&] { return health() == "healthy"; }));
}

TEST_CASE_FIXTURE(WriterSite, "writers: a file whose lease ends without a fence is incomplete") {
    const InodeId ino = publish_without_data();
    CHECK_FALSE(reports("FILES_INCOMPLETE"));
    forget_lease(first_session()["id"].number(), ino);
    run_for(2 * kBeat);
    CHECK(reports("/job/result"));
}

TEST_CASE_FIXTURE(WriterSite, "writers: the scan for incomplete files takes 1% of the loop") {
    const InodeId ino = publish_without_data();
    const InodeId newer = make_directory(kRootInode, "newer");
    for (int i = 0; i < 1'100; ++i) close_new_file(newer, std::to_string(i), 0);
    run_for(5 * kBeat);
    // Each of the five pages before that file now takes about 8 ms.
    servers().metad(0).step_cost = 3 * kMillisecond / 4;
    SUBCASE("in a pass") {
        forget_lease(first_session()["id"].number(), ino);
        run_for(3 * kSecond);
        CHECK_FALSE(reports("/job/result"));
        run_for(5 * kSecond);
    }
    SUBCASE("except for the newest inodes after a fence") {
        const uint64_t fence = leading().state().last_fence();
        partition();
        REQUIRE(run_until([&] { return leading().state().last_fence() != fence; }));
        run_for(2 * kSecond);
    }
    CHECK(reports("/job/result"));
}

TEST_CASE_FIXTURE(WriterSite, "writers: a loss in a crash is reported for one hour in all") {
    amend_renewal = [](wire::RenewT& renewal) { renewal.lost_in_crash = 3; };
    run_for(3 * kBeat);
    CHECK(problem("CHANGES_LOST")["count"].number() == 3);
    CHECK(metric("crash_lost_inodes") == "3");
    CHECK(events("CHANGES_LOST") == 1);
    REQUIRE(order({"POST", "/mutes/CHANGES_LOST", {{"for", "1m"}}}).is_ok());
    CHECK(health() == "healthy");
    for (size_t i = 0; i < kChunkds; ++i) servers().chunkd(i).skew.wall_offset += 59 * kMinute;
    skip_time(*this, 59 * kMinute);
    restart_leader();
    CHECK(reports("CHANGES_LOST"));
    run_for(kMinute);
    CHECK(health() == "healthy");
}

TEST_CASE_FIXTURE(WriterSite, "writers: a fence is reported with its remedy while it stands") {
    writer = mount_at("/mnt/my data");
    wire::LossFenceT fence;
    fence.uid = 1000;
    fence.group = "/batch.service";
    fence.inodes = {writer->written("result", pattern(1, 10)).value, 999'999};
    fence.count = 2;
    fence.stops_removal = true;
    amend_renewal = [&](wire::RenewT& renewal) {
        renewal.lost_in_crash = 2;
        renewal.fences.push_back(std::make_unique<wire::LossFenceT>(fence));
    };
    run_for(3 * kBeat);
    CHECK_FALSE(reports("lumeofs mute"));
    for (size_t i = 0; i < kChunkds; ++i) servers().chunkd(i).skew.wall_offset += 2 * kHour;
    skip_time(*this, 2 * kHour);
    restart_leader();
    const Json said = problem("CHANGES_LOST");
    CHECK(said["title"].text() ==
          "user 1000 in /batch.service has lost changes to 2 files or directories on "
          "web1:/mnt/my data");
    CHECK(said["impact"].text() ==
          "On that mount, removals, truncations, renames and links by this user fail with EIO.");
    REQUIRE(said["subjects"].items().size() == 2);
    CHECK(said["subjects"].items()[0].text() == "/result");
    CHECK(said["next"].items().at(0)["command"].text() ==
          "lumeofs sync --accept-loss '/mnt/my data'");
    amend_renewal = nullptr;
    run_for(3 * kBeat);
    CHECK(health() == "healthy");
}

TEST_CASE_FIXTURE(WriterSite, "writers: a client's report of fences is bounded and escaped") {
    wire::LossFenceT fence;
    fence.group = "/a\n\x1b[2J" + std::string(1'000, 'x');
    fence.inodes.assign(100, kRootInode.value);
    fence.count = UINT64_MAX;
    amend_renewal = [&](wire::RenewT& renewal) {
        for (fence.uid = 0; fence.uid < 30; ++fence.uid)
            renewal.fences.push_back(std::make_unique<wire::LossFenceT>(fence));
    };
    run_for(3 * kBeat);
    CHECK(status()["problems"].items().size() == 10);
    CHECK(reports("(and 6 more like it)"));
    const Json said = problem("CHANGES_LOST");
    CHECK(said["title"].text().find("/a\\x0a\\x1b[2J") != std::string::npos);
    CHECK(said["title"].text().size() < 400);
    CHECK(said["subjects"].items().size() == 11);
    amend_renewal = nullptr;
}

TEST_CASE_FIXTURE(WriterSite, "writers: a marked file is listed at once, and under every leader") {
    const InodeId ino = writer->written("old", pattern(1, 10));
    const InodeId newer = make_directory(kRootInode, "newer");
    for (int i = 0; i < 1'100; ++i) close_new_file(newer, std::to_string(i), 0);
    run_for(5 * kBeat);
    REQUIRE(mark(ino, committed(ino).version).is_ok());
    CHECK(order({"GET", "/file", {{"path", "/old"}}}).json["lost_data"].flag());
    CHECK(problem("FILES_INCOMPLETE")["subjects"].compact() == R"(["/old"])");
    CHECK(reports("touch FILE"));
    restart_leader();
    CHECK(problem("FILES_INCOMPLETE")["subjects"].compact() == R"(["/old"])");
    SetAttrs touch;
    touch.mtime_now = true;
    REQUIRE(writer->wait<Attr>([&](auto done) { writer->vfs->setattr({}, ino, 0, touch, done); }));
    CHECK(health() == "healthy");
}

TEST_CASE("writers: a mount reports a file that it has not marked yet") {
    WriterSite site;
    const InodeId ino = site.writer->written("old", pattern(1, 10));
    site.run_for(5 * kBeat);
    CHECK_FALSE(site.reports("FILES_INCOMPLETE"));
    site.amend_renewal = [&](wire::RenewT& renewal) {
        renewal.marked = {ino.value, kRootInode.value, 999'999};
    };
    site.run_for(3 * kBeat);
    CHECK(site.problem("FILES_INCOMPLETE")["subjects"].compact() == R"(["/old"])");
    site.amend_renewal = nullptr;
    site.run_for(3 * kBeat);
    CHECK_FALSE(site.reports("FILES_INCOMPLETE"));
}

}  // namespace lumeofs::client_test
