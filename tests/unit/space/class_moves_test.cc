// SPDX-License-Identifier: Apache-2.0
// Placement by storage class and the leader's background moves, in a whole cluster.
#include "client/remote/data_clone.h"
#include "metad/chunks/repair/balancer.h"
#include "metad/chunks/repair/replica_growth.h"
#include "metad/chunks/repair/spreader.h"
#include "metad/namespace/records/upkeep.h"
#include "metad/replica.h"
#include "tests/support/world/space_bound.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// Each chunkd has a hard disk, and the first `with_flash` also have an SSD.
struct Tiers : Cluster {
    Tiers(size_t servers_in_all, size_t with_flash, size_t metad_count = 1)
        : Cluster({.metads = metad_count,
                   .chunkds = servers_in_all,
                   .clients = 0,
                   .alike = true,
                   .with_flash = with_flash},
                  2) {
        polling = {3 * kMinute, kSecond / 10};
        mount.start();
        run_for(3 * kSecond);
    }
    ~Tiers() { CHECK(state().check_invariants() == std::vector<std::string>()); }

    metad::StateMachine& state() { return leading().state(); }
    metad::Leader& leader_memory() { return *leading().replica(0)->service().leader(); }
    void set_policy(const std::string& text, InodeId ino = kRootInode) {
        const auto set = [&](StatusDone done) {
            mount.vfs->setxattr({}, ino, "lumeofs.policy", as_view(text), 0, done);
        };
        REQUIRE(mount.status(set).to_string() == Status().to_string());
    }
    void write(InodeId ino, uint64_t size) {
        const Bytes bytes = pattern(++writes, size);
        const HandleId handle = mount.open(ino)->handle;
        REQUIRE(mount.write(handle, 0, bytes).is_ok());
        REQUIRE(mount.fsync(handle).is_ok());
        REQUIRE(mount.close(handle).is_ok());
        files[ino].resize(std::max(files[ino].size(), bytes.size()));
        std::ranges::copy(bytes, files[ino].begin());
    }
    InodeId add_file(uint64_t size = 100'000) {
        const InodeId ino = mount.written(std::to_string(files.size()), {1});
        write(ino, size);
        return ino;
    }
    void limit_flash(uint64_t bytes) {
        for (size_t i = 0; i < servers().shape().with_flash; ++i)
            servers().chunkd(i).disk->model("/flash").capacity = bytes;
    }

    // One letter for the disk of each copy, sorted: "hss".
    std::string disks(const metad::ChunkRow& row) {
        std::string letters;
        for (const NodeId node : row.holders()) {
            const auto& server = servers().of(node.value)->chunkd;
            if (server)
                letters += server->store()
                               ->class_of(row.stripe ? row.stripe->id : row.id)
                               .text()
                               .substr(0, 1);
        }
        std::ranges::sort(letters);
        return letters;
    }
    std::string disks(InodeId ino) { return disks(state().chunk_at(ino, 0).value()); }
    // The distinct results for all written chunks.
    std::string disks() {
        std::set<std::string> found;
        for (const metad::ChunkRow& row : state().chunks({}, 10'000)) {
            if (row.reached.sequence != 0) found.insert(disks(row));
        }
        return fmt::format("{}", fmt::join(found, " "));
    }
    void await(const std::string& letters) {
        eventually([&] { return disks() == letters; });
        REQUIRE(disks() == letters);
    }
    void check_settled() {
        CHECK(eventually([&] { return state().due_counts().empty() && !state().can_walk(); }));
        TestClient reader(*this, 99);
        reader.start();
        for (const auto& file : files) {
            const auto read =
                reader.read(reader.open(file.first, 0)->handle, 0, file.second.size());
            CHECK((read && *read == file.second));
        }
    }

    TestClient mount{*this};
    std::map<InodeId, Bytes> files;
    uint64_t writes = 0;
};

TEST_CASE("classes: new chunks, spares and repaired replicas start on their class") {
    Tiers c(6, 4);
    for (const std::string name : {"hdd", "ssd"}) {
        c.set_policy("replica:3@" + name);
        for (int i = 0; i < 12; ++i) CHECK(c.disks(c.add_file()) == std::string(3, name[0]));
    }
    c.await("sss");
    REQUIRE(c.eventually([&] { return c.state().due_counts().empty(); }));
    c.run_for(70 * kSecond);  // the former members delete their replicas
    const uint64_t moved = c.leader_memory().chunkds.class_moves.moved_bytes;
    c.kill_chunkd(0);
    c.await("sss");
    c.check_settled();
    CHECK(c.leader_memory().chunkds.class_moves.moved_bytes == moved);
}

TEST_CASE("classes: a changed policy moves shared chunks, also across an election") {
    Tiers c(5, 3, 3);
    c.set_policy("replica:3@hdd");
    for (int i = 0; i < 4; ++i) c.add_file(1 << 20);
    for (const char* name : {"a", "b"}) {
        REQUIRE(c.admin({"POST", "/snapshots", {{"path", "/"}, {"name", name}}}).is_ok());
        for (const auto& file : c.files) c.write(file.first, 4096);
    }
    const uint64_t before = live_bytes(c.servers(), c.state());
    c.set_policy("replica:3@ssd");
    REQUIRE(c.eventually([&] { return c.leader_memory().chunkds.class_moves.due > 0; }));
    SUBCASE("one leader") {}
    SUBCASE("two leaders") { c.change_leader(); }
    CHECK(c.eventually([&] {
        REQUIRE(c.state().totals().under_replicated == 0);
        return c.disks() == "sss";
    }));
    c.check_settled();
    CHECK(live_bytes(c.servers(), c.state()) <= before + before / 10);
}

TEST_CASE("classes: moves keep to the repair budget") {
    Tiers c(3, 3);
    c.set_policy("replica:3@hdd");
    for (int i = 0; i < 10; ++i) c.add_file(1 << 20);
    REQUIRE(c.admin({"PUT", "/cluster/config/recovery_rate_mbps", {{"value", "1"}}}).is_ok());
    const Nanos start = c.now();
    c.set_policy("replica:3@ssd");
    c.await("sss");
    CHECK(c.now() - start > 8 * kSecond);
    c.check_settled();
    CHECK(c.leader_memory().chunkds.class_moves.moved_bytes == 30u << 20);
    c.run_for(kSecond);
    CHECK(c.leader_memory().chunkds.class_moves.moved == 0);
}

TEST_CASE("classes: moves show in the status at once, and are events only if they last") {
    Tiers c(3, 3);
    const auto shows_moves = [&c](const char* path) {
        return c.admin({"GET", path}).json.compact().find("CLASS_MOVING") != std::string::npos;
    };
    c.set_policy("replica:3@hdd");
    for (int i = 0; i < 10; ++i) c.add_file(1 << 20);
    REQUIRE(c.admin({"PUT", "/cluster/config/recovery_rate_mbps", {{"value", "1"}}}).is_ok());
    c.set_policy("replica:3@ssd");
    CHECK(c.eventually([&] { return shows_moves("/cluster/status"); }, 5 * kSecond));
    c.await("sss");
    CHECK(!shows_moves("/events"));
    for (int i = 0; i < 70; ++i) c.add_file(1 << 20);
    c.set_policy("replica:3@hdd");
    c.run_for(70 * kSecond);
    CHECK(shows_moves("/events"));
}

TEST_CASE("classes: idle data goes to the cold stage, and returns when it is written") {
    Tiers c(4, 4);
    c.leader_memory().settings.coded_min_bytes = 1 << 20;
    std::string cold = "replica:2", large_disks = "hh", small_disks = "hh";
    SUBCASE("as replicas") {}
    SUBCASE("as shards") { cold = "ec:2+2", large_disks = "hhhh", small_disks = "hhh"; }
    c.set_policy("replica:3@ssd,cold=5s," + cold + "@hdd");
    const InodeId large = c.add_file(1 << 20), small = c.add_file();
    for (int round = 0; round < 2; ++round) {
        c.run_for(3 * kSecond);
        CHECK(c.disks() == "sss");
        CHECK(c.eventually(
            [&] { return c.disks(large) == large_disks && c.disks(small) == small_disks; }));
        CHECK(c.eventually([&] { return c.state().due_counts().empty(); }));
        for (const InodeId ino : {large, small}) c.write(ino, 100);
    }
    c.check_settled();
}

TEST_CASE("classes: coded chunks and those of deleted files follow, too") {
    Tiers c(5, 3);
    c.set_policy("ec:2+1@hdd,cold=0");
    for (int i = 0; i < 3; ++i) {
        const InodeId ino = c.add_file(1 << 20);
        REQUIRE(c.eventually([&] { return c.state().chunk_at(ino, 0)->is_coded(); }));
    }
    CHECK(c.disks() == "hhh");
    c.set_policy("ec:2+1@ssd,cold=0");
    c.await("sss");
    c.set_policy("replica:3@ssd,cold=20s,replica:3@hdd");
    c.files.erase(c.add_file());
    REQUIRE(c.admin({"POST", "/snapshots", {{"path", "/"}, {"name", "s"}}}).is_ok());
    REQUIRE(c.mount.status([&](StatusDone done) { c.mount.vfs->unlink({}, kRootInode, "3", done); })
                .is_ok());
    c.await("hhh");
    c.check_settled();
}

TEST_CASE("classes: redundancy comes first, and the data returns") {
    Tiers c(4, 3);
    c.set_policy("replica:3@ssd");
    std::function<void()> recover;
    SUBCASE("the class is full") {
        c.limit_flash(1);
        c.run_for(5 * kSecond);
        CHECK(c.disks(c.add_file()) == "hhh");
        recover = [&] { c.limit_flash(0); };
    }
    SUBCASE("the class has too few servers") {
        c.add_file();
        c.kill_chunkd(0);
        c.await("hss");
        recover = [&] { c.start_chunkd(0); };
    }
    REQUIRE(
        c.eventually([&] { return c.leader_memory().chunkds.class_moves.waiting.contains(kSsd); }));
    CHECK(c.leader_memory().chunkds.class_moves.due == 0);
    recover();
    c.await("sss");
    c.check_settled();
}

TEST_CASE("classes: flash that fills up sends its coldest chunks on early") {
    Tiers c(3, 3);
    c.set_policy("replica:3@ssd,cold=7d,replica:3@hdd");
    std::vector<InodeId> by_age;
    while (by_age.size() < 16) by_age.push_back(c.add_file(2 << 20));
    c.run_for(5 * kSecond);
    c.write(by_age[0], 100);
    c.run_for(kMinute);
    REQUIRE(c.disks() == "sss");
    c.limit_flash(1);
    c.run_for(kMinute);
    CHECK(c.disks(by_age[1]) == "hhh");
    CHECK(c.disks(by_age[0]) == "sss");
    CHECK(c.disks(by_age[8]) == "sss");
}

TEST_CASE("classes: the trash leaves flash that fills up, and a restored file returns") {
    Tiers c(3, 3);
    c.set_policy("replica:3@ssd");
    REQUIRE(c.admin({"PUT", "/cluster/config/trash_days", {{"value", "1"}}}).is_ok());
    const InodeId deleted = c.add_file(2 << 20);
    while (c.files.size() < 16) c.add_file(2 << 20);
    const ChunkId chunk = c.state().chunk_at(deleted, 0)->id;
    const auto disks = [&] { return c.disks(c.state().chunk(chunk).value()); };
    c.run_for(70 * kSecond);
    REQUIRE(c.mount.status([&](StatusDone done) { c.mount.vfs->unlink({}, kRootInode, "0", done); })
                .is_ok());
    c.run_for(30 * kSecond);
    CHECK(disks() == "sss");
    c.limit_flash(1);
    CHECK(c.eventually([&] { return disks() == "hhh"; }));
    c.limit_flash(0);
    c.run_for(20 * kSecond);
    CHECK(disks() == "hhh");
    REQUIRE(c.admin({"POST", "/trash/restore", {{"path", "/0"}}}).error_text() == "");
    c.await("sss");
    c.check_settled();
}

TEST_CASE("classes: a displaced chunk returns although its report is lost") {
    Tiers c(3, 3, 3);
    c.set_policy("replica:3@ssd");
    const InodeId ino = c.add_file();
    c.check_settled();
    c.servers().chunkd(0).disk->model("/flash").capacity = 1;
    c.run_for(3 * kSecond);
    const ChunkId chunk = c.state().chunk_at(ino, 0)->id;
    const auto is_displaced = [&] {
        return c.servers().chunkd(0).chunkd->store()->class_of(chunk) == kHdd;
    };
    // The store is asked directly, because a client's write might queue the chunk by itself.
    c.servers().chunkd(0).chunkd->store()->prepare(
        {chunk, 1 << 20, 32 << 20, store::Access::Use::write}, [] {});
    REQUIRE(c.run_until(is_displaced, kMinute));
    SUBCASE("the chunkd crashes") {
        c.kill_metads();
        c.run_for(2 * kSecond);
        c.kill_chunkd(0);
        c.start_chunkd(0);
        for (size_t i = 0; i < 3; ++i) c.start_metad(i);
    }
    SUBCASE("the leader crashes when the report arrives") {
        const Nanos displaced_at = c.now();
        const metad::LiveNode& node =
            c.leader_memory().chunkds.nodes.at(NodeId{Cluster::chunkd_id(0)});
        REQUIRE(c.run_until([&] { return node.last_beat > displaced_at; }));
        c.change_leader();
    }
    CHECK(
        c.eventually([&] { return c.leader_memory().chunkds.class_moves.waiting.contains(kSsd); }));
    c.limit_flash(0);
    c.await("sss");
    c.check_settled();
    CHECK(c.servers().chunkd(0).chunkd->store()->take_displaced(0, 9).empty());
}

TEST_CASE("classes: chunks on servers with only their class are not reported as moving") {
    Tiers c(4, 1);
    c.kill_chunkd(0);
    c.run_for(20 * kSecond);
    const InodeId ino = c.add_file();
    c.set_policy("replica:3@hdd");
    const metad::ClassMoves& moves = c.leader_memory().chunkds.class_moves;
    CHECK(!c.run_until([&] { return moves.due > 0; }, 10 * kSecond));
    CHECK(c.state().chunk_at(ino, 0)->storage_class == kHdd);
    c.check_settled();
}

TEST_CASE("classes: the metrics count the waiting chunks of other volumes") {
    Cluster c(
        {.metads = 1, .chunkds = 3, .clients = 0, .alike = true, .volumes = 1, .with_flash = 1}, 2);
    c.run_for(20 * kSecond);
    ClientOptions options;
    options.volume = "v1";
    TestClient mount(c, 7, options);
    REQUIRE(mount.status([&](StatusDone done) { mount.vfs->start(done); }).is_ok());
    const auto set = [&](StatusDone done) {
        mount.vfs->setxattr({}, kRootInode, "lumeofs.policy", as_view("replica:3@ssd"), 0, done);
    };
    REQUIRE(mount.status(set).is_ok());
    mount.written("file", pattern(1, 100'000));
    c.run_for(30 * kSecond);
    const Json metrics = c.servers().order({"GET", "/metrics"}).json;
    std::set<std::string> waiting;
    for (const Json& one : metrics["items"].items()) {
        if (one["name"].text() == "lumeofs_class_waiting_chunks")
            waiting.insert(one["value"].text());
    }
    CHECK(waiting == std::set<std::string>{"0", "1"});
}

// As RemoteFs::Inside.
struct BlockingCalls {
    static Status check_interrupt() { return {}; }
    template <typename Answer, typename Call, typename... Args>
    Answer call(Call method, const Args&... args) {
        std::optional<Answer> answer;
        std::invoke(method, *mount.vfs, Caller(), args..., [&](Answer got) {
            answer.emplace(std::move(got));
        });
        REQUIRE(mount.turn([&] { return answer.has_value(); }));
        return *answer;
    }

    TestClient& mount;
};

TEST_CASE("classes: a clone keeps its holes, also under another policy") {
    Tiers c(3, 3);
    BlockingCalls calls{c.mount};
    const InodeId dir = calls.call<Result<Attr>>(&Vfs::mkdir, kRootInode, "d", 0755u)->ino;
    const uint64_t size = 3 * kChunkSize;
    uint64_t shared = 0;
    SUBCASE("shared") { shared = size; }
    SUBCASE("copied") { c.set_policy("replica:3@ssd", dir); }
    const Opened from = *c.mount.create("from");
    const Opened to = *calls.call<Result<Opened>>(&Vfs::create, dir, "to", 0644u, 2u);
    const Bytes data = pattern(1, 2 * kBlockSize);
    for (const uint64_t at : {size / 4, size / 2})
        REQUIRE(c.mount.write(from.handle, at, data).is_ok());
    REQUIRE(c.mount.fsync(from.handle).is_ok());
    const Attr source = *c.mount.truncate(from.attr.ino, size);
    CHECK(*client::DataClone(calls, from.handle, to).run(source) == size);
    REQUIRE(c.mount.fsync(to.handle).is_ok());
    CHECK(c.mount.vfs->status().bytes_shared == shared);
    CHECK(c.mount.getattr(to.attr.ino)->size == size);
    CHECK(c.mount.getattr(to.attr.ino)->allocated == 2 * data.size());
    for (const uint64_t at : {size / 4, size / 2})
        CHECK(*c.mount.read(to.handle, at, data.size()) == data);
}

// The first and the last of four chunkds share a zone.
struct ThreeZones : Tiers {
    ThreeZones() : Tiers(4, 0, 3) {
        for (size_t i = 0; i < 4; ++i) {
            kill_chunkd(i);
            servers().chunkd(i).configure = [i](chunkd::ChunkdConfig& config) {
                config.zone = std::to_string(i % 3);
            };
            start_chunkd(i);
        }
        run_for(10 * kSecond);
        while (files.size() < 30) add_file(20'000);
    }
    uint64_t rows_of(const Task& work) {
        const uint64_t before = state().rows_read();
        work();
        return state().rows_read() - before;
    }
    // Both start a job as a new leader does.
    uint64_t rows_of_zone_check() {
        metad::Spreader spreader(leader_memory().chunkds);
        const auto move = [](const metad::ChunkRow&, NodeId, NodeId) { return true; };
        return rows_of([&] { spreader.step(move, true); });
    }
    uint64_t rows_of_replica_pass() {
        const metad::ChunkPolicies policies(state());
        metad::ReplicaGrowth growth(leader_memory().chunkds, policies);
        const uint64_t rows = rows_of([&] { growth.go_on(); });
        run_for(kSecond);  // for its proposal
        return rows;
    }
    size_t chunks_wanting(uint32_t replicas) {
        return static_cast<size_t>(std::ranges::count_if(files, [&](const auto& file) {
            return state().chunk_at(file.first, 0)->wanted == replicas;
        }));
    }
    void set_replicas(const std::string& value) {
        REQUIRE(
            admin({"PUT", "/cluster/config/default_replicas", {{"value", value}}}).error_text() ==
            "");
        run_for(10 * kSecond);
    }
};

TEST_CASE_FIXTURE(ThreeZones, "background work: the zone check reads only crowded chunks (I40)") {
    run_for(10 * kSecond);
    const uint64_t without_chunks = rows_of_zone_check();
    CHECK(without_chunks == 1);  // the index's counts
    kill_chunkd(1);
    REQUIRE(eventually([&] { return state().crowding().spreadable >= files.size(); }));
    change_leader();
    run_for(10 * kSecond);
    CHECK(rows_of_zone_check() > files.size());
    start_chunkd(1);
    CHECK(eventually([&] { return state().crowding().spreadable == 0; }));
    change_leader();
    add_file();
    run_for(20 * kSecond);
    CHECK(rows_of_zone_check() == without_chunks);
    for (const auto& file : files)
        CHECK(std::ranges::count(state().chunk_at(file.first, 0)->members, NodeId{12}) == 1);
    check_settled();
}

TEST_CASE_FIXTURE(ThreeZones, "background work: a new number of replicas takes one pass in all") {
    for (const uint32_t replicas : {4u, 3u, 4u}) {
        set_replicas(std::to_string(replicas));
        CHECK(chunks_wanting(replicas) == files.size());
        change_leader();
        add_file();
        CHECK(rows_of_replica_pass() == 0);
    }
    // A leader that died after ten chunks, of which none may be read again.
    wire::ApplyWantedT undo;
    for (const auto& file : files) undo.chunks.push_back(state().chunk_at(file.first, 0)->id.value);
    std::ranges::sort(undo.chunks);
    undo.wanted.resize(undo.chunks.size(), 3);
    const auto pass = [&] { return metad::record::ReplicaPass::load(state().records()).value(); };
    const metad::record::ReplicaPass begun{pass().goal, ChunkId{undo.chunks[9]}};
    metad::propose(leader_memory(), undo, [](bool) {});
    leader_memory().propose(begun.save());
    REQUIRE(run_until([&] { return pass().position == begun.position; }));
    change_leader();
    run_for(10 * kSecond);
    CHECK(chunks_wanting(3) == 10);
    CHECK(pass().position == metad::record::ReplicaPass::kComplete);
}

TEST_CASE_FIXTURE(ThreeZones,
                  "background work: a rebalance reads no chunks once no move can help") {
    leader_memory().settings.counted_chunks_max = 0;
    const auto report = [&](const std::vector<uint64_t>& gib) {
        for (size_t i = 0; i < gib.size(); ++i) {
            metad::LiveNode& node = leader_memory().chunkds.nodes.at(NodeId{chunkd_id(i)});
            node.used_bytes = gib[i] << 30;
            node.total_bytes = uint64_t{100} << 30;
        }
    };
    const auto reads = [&](const std::vector<uint64_t>& first, const std::vector<uint64_t>& then) {
        metad::Balancer balancer(leader_memory().chunkds);
        report(first);
        balancer.next_page(true);
        report(then);
        return rows_of([&] { balancer.next_page(true); }) > 0;
    };
    bool can_cross_zones = false;
    SUBCASE("one replica in each zone") {}
    SUBCASE("a chunk with fewer replicas") {
        can_cross_zones = true;
        set_policy("replica:2", files.begin()->first);
    }
    run_for(kMinute);
    REQUIRE(admin({"POST", "/rebalance/start"}).is_ok());
    CHECK(reads({8, 8, 8, 0}, {8, 8, 8, 0}));
    CHECK(!reads({8, 8, 8, 0}, {6, 6, 6, 6}));  // by the moves of another volume
    CHECK(reads({4, 8, 8, 4}, {4, 8, 8, 4}) == can_cross_zones);
}

TEST_CASE("background work: chunks that wait to become cold cost an idle leader nothing") {
    Tiers c(3, 3, 3);
    c.set_policy("replica:3@ssd,cold=7d,ec:2+1@hdd");
    const auto idle_rows_with = [&](size_t files) {
        while (c.files.size() < files) c.add_file(20'000);
        c.change_leader();
        c.run_for(30 * kSecond);
        CHECK(c.state().due_counts() == metad::DueCounts{{{metad::Due::cooling, kSsd}, files}});
        const uint64_t before = c.state().rows_read();
        c.run_for(10 * kSecond);
        return c.state().rows_read() - before;
    };
    const uint64_t few = idle_rows_with(10);
    CHECK(idle_rows_with(100) < few + 50);
}

TEST_CASE("background work: a large volume is rebalanced by the servers' totals") {
    Tiers c(4, 0);
    c.kill_chunkd(3);
    c.run_for(20 * kSecond);
    for (int i = 0; i < 60; ++i) c.add_file(64 << 10);
    c.start_chunkd(3);
    c.run_for(kMinute);
    c.leader_memory().settings.counted_chunks_max = 0;
    REQUIRE(c.admin({"POST", "/rebalance/start"}).is_ok());
    const auto moved = [&] { return c.state().chunks_of_node(NodeId{14}, {}, 100).size(); };
    CHECK(c.eventually([&] { return moved() > 0; }, kSecond));
    c.run_for(5 * kMinute);
    CHECK(c.admin({"GET", "/rebalance/status"}).json["state"].text() == "done");
    CHECK(moved() >= 43);
    CHECK(c.leader_memory().chunkds.pace.tally({metad::Purpose::rebalance}).done <= 47);
    c.check_settled();
}

}  // namespace
}  // namespace lumeofs::client_test
