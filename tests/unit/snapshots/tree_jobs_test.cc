// SPDX-License-Identifier: Apache-2.0
// Recursive removal, chown and clone by the leader, as two mounts see them.
#include "client/mount.h"
#include "common/base/inode_flags.h"
#include "metad/server.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/acl_bytes.h"
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

using JobKind = wire::TreeJobKind;

struct JobCluster : SnapshotCluster {
    template <typename Op>
    Result<uint64_t> order(Op op) {
        wire::MutationOpUnion any;
        any.Set(std::move(op));
        return b.wait<uint64_t>([&](Done<uint64_t> done) {
            b.vfs->parts().meta().mutate(Change::plain, user, any, [done](const MetaAnswer& got) {
                done(got.status.is_ok() ? Result<uint64_t>(got.reply.changes) : got.status);
            });
        });
    }
    // Of /top. A chown sets the group 7, and a clone is called "copy".
    wire::StartTreeJobT request(JobKind kind, const std::string& parent = "/") {
        wire::StartTreeJobT op;
        op.kind = kind;
        op.path = "/top";
        op.top = b.ino("/top").value;
        op.parent = b.ino(parent).value;
        op.name = kind == JobKind::clone ? "copy" : "top";
        op.owner = std::make_unique<wire::SetAttrT>();
        op.owner->valid = static_cast<uint32_t>(wire::SetAttrBits::gid);
        op.owner->gid = 7;
        return op;
    }
    void start(JobKind kind, const std::string& parent = "/") {
        id = order(request(kind, parent)).value();
    }
    wire::TreeJobT job() { return state().tree_jobs(id).at(0); }
    void await_progress(uint64_t done) {
        while (job().done < done && job().ended_ns == 0) cluster.run_for(50 * kMicrosecond);
        REQUIRE(job().done < job().total);
        REQUIRE(job().ended_ns == 0);
    }
    // The state, and then the cause or the skipped entries.
    std::string outcome() {
        for (int i = 0; i < 6'000 && job().ended_ns == 0; ++i) cluster.run_for(20 * kMillisecond);
        CHECK(state().check_invariants() == std::vector<std::string>());
        const Json last = cluster.admin({"GET", "/jobs"}).json["items"].items().back();
        std::set<std::string> parts;
        for (const Json& one : last["skipped_paths"].items()) parts.insert("; " + one.text());
        if (!last["why"].is_null()) parts.insert("; " + last["why"].text());
        return fmt::format("{}{}", last["state"].text(), fmt::join(parts, ""));
    }
    std::string run(JobKind kind, const std::string& parent = "/") {
        start(kind, parent);
        return outcome();
    }
    void fill(const std::string& path, int files) {
        const InodeId dir = a.mkdir(a.parent(path), a.last(path))->ino;
        for (int i = 0; i < files; ++i) REQUIRE(a.file(dir, std::to_string(i), 10).is_ok());
    }
    void give(const std::string& path, uint32_t uid, uint32_t mode) {
        SetAttrs attrs;
        attrs.uid = uid;
        attrs.mode = mode;
        REQUIRE(a.set(a.ino(path), attrs).is_ok());
    }
    void configure(const char* method, const char* route, const Json& arguments = {}) {
        const ApiAnswer answer = cluster.admin({method, route, arguments});
        REQUIRE(answer.error_text() == "");
    }

    Caller user;
    uint64_t id = 0;
};

TEST_CASE_FIXTURE(JobCluster, "tree job: a removal is batched, coherent, and fills the trash") {
    configure("PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}});
    for (int i = 0; i < 30; ++i) fill(fmt::format("/top/d{}", i), 5);
    REQUIRE(a.hard_link("/top/d0/0", "/top/d0/twin").is_ok());
    const Survey before = b.survey("/top");
    const InodeId dir = b.ino("/top/d3");
    const HandleId open = b.open(b.ino("/top/d0/0"), 0)->handle;
    CHECK(run(JobKind::remove) == "done");
    CHECK(job().done == 182);
    CHECK(state().reign().last_command - id < 15);
    CHECK(a.at("/top").code() == Errc::noent);
    CHECK(!b.find(dir, "1").is_ok());
    CHECK(*b.read(open, 0, 100) == pattern(10, 10));
    for (Json ask = {{"path", "/top"}};;) {
        const Json next = cluster.admin({"POST", "/trash/restore", ask}).json["next"];
        if (next.is_null()) break;
        ask.set("after", next);
    }
    CHECK(differences(before, b.survey("/top")) == "");
}

TEST_CASE_FIXTURE(JobCluster, "tree job: modes, ACLs, the sticky bit and flags hold") {
    for (const char* name : {"acl", "closed", "flag", "readable", "sticky"})
        fill(std::string("/top/") + name, 1);
    give("/", 0, 0777);
    give("/top", 5, 0755);
    give("/top/closed", 0, 0744);
    give("/top/flag", 5, 0755);
    give("/top/sticky", 0, 01777);
    REQUIRE(a.set_xattr(a.ino("/top/acl"), std::string(kAclName), sim::acl_bytes(0770, 7)).is_ok());
    REQUIRE(a.chattr("/top/flag/0", InodeFlags::kImmutable).is_ok());
    user = {.uid = 5, .gid = 7, .check = true};
    CHECK(run(JobKind::remove) ==
          "incomplete; /top/closed: Permission denied; /top/flag/0: it is immutable; "
          "/top/readable/0: Permission denied; /top/sticky/0: Operation not permitted");
    CHECK(b.at("/top/acl").code() == Errc::noent);
    CHECK(run(JobKind::chown).starts_with("incomplete"));
    CHECK(job().done == 2);
    CHECK(b.at("/top/flag")->gid == 7);
    CHECK(b.at("/top/sticky/0")->gid == 0);
    CHECK(order(request(JobKind::clone)).code() == Errc::opnotsupp);
    CHECK(order(wire::TreeBatchT()).code() == Errc::perm);
    wire::CancelTreeJobT cancel;
    cancel.job = id;
    CHECK(order(cancel).is_ok());
    user.uid = 6;
    CHECK(order(cancel).code() == Errc::noent);
}

TEST_CASE_FIXTURE(JobCluster, "tree job: chown sees uncommitted changes, and clears set-ID bits") {
    fill("/top/d", 2);
    REQUIRE(a.set_mode(a.ino("/top/d/0"), 06755).is_ok());
    REQUIRE(a.set_mode(a.ino("/top/d/1"), 0644, 7).is_ok());
    const Opened open = a.open(a.ino("/top/d/1")).value();
    REQUIRE(a.fsync(open.handle).is_ok());
    REQUIRE(a.write(open.handle, 0, pattern(1, 20)).is_ok());
    REQUIRE(a.set_mode(open.attr.ino, 0644, 8).is_ok());
    fill("/top/d/new", 1);
    CHECK(run(JobKind::chown) == "done");
    for (const char* path : {"/top", "/top/d/0", "/top/d/1", "/top/d/new/0"})
        CHECK(a.at(path)->gid == 7);
    CHECK((a.at("/top/d/0")->mode & 07777) == 0755);
}

TEST_CASE_FIXTURE(JobCluster, "tree job: each kind resumes after a leader change") {
    fill("/top/one", 200);
    fill("/top/two", 200);
    for (const std::string name : {"0", "199"}) {
        REQUIRE(a.hard_link("/top/one/" + name, "/top/two/link" + name).is_ok());
        REQUIRE(a.hard_link("/top/two/" + name, "/top/one/link" + name).is_ok());
    }
    const auto interrupted = [this](JobKind kind) {
        start(kind);
        await_progress(20);
        cluster.change_leader();
        return outcome();
    };
    REQUIRE(a.status([&](auto done) { a.vfs->sync_all(a.caller, done); }).is_ok());
    CHECK(interrupted(JobKind::chown) == "done");
    CHECK(job().done == 403);
    CHECK(interrupted(JobKind::clone) == "done");
    CHECK(job().bytes == 4'000);
    CHECK(differences(b.survey("/top"), b.survey("/copy")) == "");
    CHECK(interrupted(JobKind::remove) == "done");
    CHECK(job().done == 407);
    CHECK(b.entries(kRootInode) == std::vector<std::string>{"copy"});
    CHECK(snapshot_names().empty());
}

TEST_CASE_FIXTURE(JobCluster, "tree job: a clone shares chunks, also of inodes beyond one batch") {
    fill("/top/d", 2);
    const Opened large = a.create_in(a.ino("/top"), "large").value();
    for (uint64_t i = 0; i < kMaxChunksPerClone + 4; ++i)
        REQUIRE(a.write(large.handle, (i + 1 + i / 9) * kChunkSize, pattern(i, 9)).is_ok());
    REQUIRE(a.close(large.handle).is_ok());
    for (int i = 0; i < 900; ++i)
        REQUIRE(a.set_xattr(a.ino("/top"), fmt::format("user.{}", i), pattern(1, 2)).is_ok());
    for (const char* dir : {"/", "/top/d"})
        REQUIRE(
            a.set_xattr(a.ino(dir), std::string(kDefaultAclName), sim::acl_bytes(0770, 5)).is_ok());
    const Survey before = b.survey("/top");
    const ChunkId last_chunk = state().last_chunk();
    CHECK(run(JobKind::clone) == "done");
    CHECK(state().last_chunk() == last_chunk);
    REQUIRE(a.put("/top/large", pattern(99, 99), kChunkSize).is_ok());
    CHECK(differences(before, b.survey("/copy")) == "");
}

TEST_CASE_FIXTURE(JobCluster, "tree job: a clone that stops leaves nothing behind") {
    configure("PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}});
    fill("/top/d", 300);
    REQUIRE(a.put("/top/d/large", pattern(1, 20'000)).is_ok());
    REQUIRE(a.make_directory("/to").is_ok());
    const auto check_clean = [this] {
        CHECK(b.entries(b.ino("/to")).empty());
        CHECK(snapshot_names().empty());
        CHECK(state().in_trash().inodes() == 0);
    };
    for (const char* limit : {"limit_inodes", "limit_bytes"}) {
        configure("PUT", "/quotas", {{"path", "/to"}, {limit, "50"}});
        CHECK(run(JobKind::clone, "/to").ends_with(errc_text(Errc::dquot)));
        check_clean();
        configure("DELETE", "/quotas", {{"path", "/to"}});
    }
    start(JobKind::clone, "/to");
    await_progress(1);
    configure("DELETE", fmt::format("/jobs/{}", id).c_str());
    cluster.change_leader();
    CHECK(outcome() == "cancelled");
    check_clean();
    start(JobKind::clone, "/to");
    await_progress(1);
    configure("DELETE", "/snapshots", {{"path", "/top"}, {"name", snapshot_names().at(0)}});
    CHECK(outcome().ends_with("its snapshot was deleted"));
    check_clean();
    // The fence is lifted before the removal, during its refusal, and after the job's end.
    for (const Nanos fenced : {50 * kMillisecond, 170 * kMillisecond, 5 * kSecond}) {
        start(JobKind::clone, "/to");
        await_progress(1);
        configure("POST", "/synceronly", {{"enable", true}});
        cluster.run_for(fenced);
        if (fenced > kSecond) CHECK(outcome().find("will be removed") != std::string::npos);
        CHECK(b.entries(b.ino("/to")).size() == 1);
        configure("POST", "/synceronly", {{"enable", false}});
        CHECK(outcome() == std::string("failed; ") + errc_text(Errc::rofs));
        check_clean();
    }
    configure("PUT", "/policy", {{"path", "/to"}, {"policy", "replica:2"}});
    CHECK(run(JobKind::clone, "/to").starts_with("declined"));
    check_clean();
}

TEST_CASE_FIXTURE(JobCluster,
                  "tree job: a batch that is under way spares what has been withdrawn") {
    for (const char* dir : {"/top/x", "/top/x/y"}) fill(dir, 0);
    fill("/top/x/y/z", 1);
    const InodeId file = a.ino("/top/x/y/z/0");
    REQUIRE(run(JobKind::chown) == "done");  // it ends the first mount's leases
    REQUIRE(b.set_mode(kRootInode, 0777).is_ok());
    REQUIRE(a.open(file).is_ok());
    const wire::StartTreeJobT removal = request(JobKind::remove);
    a.cut_off();  // the batch waits for the file's lease
    id = order(removal).value();
    cluster.run_for(100 * kMillisecond);
    std::string expected;
    SUBCASE("a directory moves out") {
        REQUIRE(b.move("/top/x/y", "/saved").is_ok());
        expected = "done";
    }
    SUBCASE("the top is renamed") {
        REQUIRE(b.move("/top", "/saved").is_ok());
        expected = "failed; the directory was moved or removed";
    }
    SUBCASE("the job is cancelled") {
        configure("DELETE", fmt::format("/jobs/{}", id).c_str());
        expected = "cancelled";
    }
    SUBCASE("the metadata gets a new generation, as in a restore") {
        const metad::ClusterRow row = state().cluster();
        wire::ApplyBootstrapT again;
        again.cluster_id_high = row.cluster_id_high;
        again.cluster_id_low = row.cluster_id_low;
        again.generation = row.generation + 1;
        again.default_replicas = row.default_replicas;
        again.min_write_replicas = row.min_write_replicas;
        wire::CommandOpUnion op;
        op.Set(again);
        cluster.leading().service().leader()->propose(std::move(op), [](const auto&) {});
        expected = "failed; the metadata was restored from an older state";
    }
    cluster.run_for(100 * kMillisecond);
    REQUIRE(job().done == 0);
    a.join_again();
    CHECK(outcome() == expected);
    CHECK(state().place_of(file).has_value());
}

TEST_CASE_FIXTURE(JobCluster, "tree job: a user has four, which end when the export does") {
    fill("/top/d", 3);
    const wire::StartTreeJobT removal = request(JobKind::remove);
    a.cut_off();
    for (int i = 0; i < 4; ++i) id = order(removal).value();
    CHECK(order(removal).code() == Errc::again);
    configure("PUT", "/exports", {{"network", "10.0.0.0/8"}, {"path", "/"}, {"anyway", true}});
    a.join_again();
    CHECK(outcome().starts_with("failed; nothing is exported"));
    CHECK(job().done == 0);
}

}  // namespace
}  // namespace lumeofs::client_test
