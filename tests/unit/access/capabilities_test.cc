// SPDX-License-Identifier: Apache-2.0
// I26 and I29: what a chunkd does for one who has logged in.
#include "common/auth/capability.h"
#include "tests/unit/access/fixture.h"
#include "tests/unit/client/wall_clocks.h"

namespace lumeofs::client_test {
namespace {

struct TwoFiles {
    static constexpr uint64_t kSize = 200'000;

    wire::ChunkGrantT grant_to_read() {
        auto layout = about<wire::GetLayoutT>(ours);
        layout.count = 1;
        return *i.ask(layout).grants.at(0);
    }
    wire::ChunkGrantT grant_to_write() {
        auto open = about<wire::OpenT>(ours);
        open.flags = 3;
        REQUIRE(i.tell(open).errc == 0);
        auto lease = about<wire::AcquireLeaseT>(ours);
        lease.mode = wire::LeaseMode::write;
        lease.transient = true;  // the owner may not have released the file yet
        REQUIRE(i.tell(lease).errc == 0);
        auto allocate = about<wire::AllocateT>(ours);
        allocate.count = 1;
        allocate.truncate_generation = c.committed(ours).truncate_generation;
        return *i.change(allocate).grants.at(0);
    }
    bool is_unchanged(InodeId ino) {
        const auto reader = c.mount(key);
        return *reader->read(reader->open(ino, 0)->handle, 0, kSize) == pattern(1, kSize);
    }

    Locked c;
    const auth::Token key = c.token({{"name", "owner"}, {"root", true}});
    std::unique_ptr<TestClient> owner = c.mount(key);
    const InodeId ours = made_file(*owner, kRootInode, "ours", 0666, kSize);
    const InodeId theirs = made_file(*owner, kRootInode, "theirs", 0600, kSize);
    Intruder i{c, c.token({{"name", "i"}})};
};

TEST_CASE_FIXTURE(TwoFiles, "a capability with any field changed opens nothing") {
    REQUIRE(i.enter() == Errc::ok);
    const wire::ChunkGrantT good = grant_to_write();
    const wire::ChunkGrantT other = c.chunks(theirs).at(0);
    const std::map<std::string, std::function<void(wire::ChunkGrantT&)>> forgeries = {
        {"none", [](auto& g) { g.capability.reset(); }},
        {"chunk", [&](auto& g) { g.chunk = other.chunk; }},
        {"credential", [&](auto& g) { g.capability->credential = key.id; }},
        {"writer", [](auto& g) { ++g.capability->writer; }},
        {"read limit", [](auto& g) { ++g.capability->read_limit; }},
        {"write limit", [](auto& g) { ++g.capability->write_limit; }},
        {"time", [](auto& g) { ++g.capability->until_ns; }},
        {"no seals", [](auto& g) { g.capability->seals.clear(); }},
        {"low half",
         [](auto& g) {
             for (auto& seal : g.capability->seals)
                 seal = {seal.node(), seal.low() ^ 1, seal.high()};
         }},
        {"high half",
         [](auto& g) {
             for (auto& seal : g.capability->seals) seal = {seal.node(), seal.low(), ~seal.high()};
         }},
        {"seal of another chunkd",
         [](auto& g) {
             const auto all = g.capability->seals;
             for (size_t n = 0; n < all.size(); ++n) {
                 const wire::Seal& next = all[(n + 1) % all.size()];
                 g.capability->seals[n] = {all[n].node(), next.low(), next.high()};
             }
         }},
        {"stripe of another chunk", [&](auto& g) {
             g.stripe = std::make_unique<wire::StripeT>();
             g.stripe->chunk = other.chunk;
         }}};
    for (const auto& forgery : forgeries) {
        INFO(forgery.first);
        wire::ChunkGrantT forged = good;
        forgery.second(forged);
        for (uint64_t member : good.members) CHECK(i.read(member, forged) == Errc::no_capability);
        CHECK(i.write(forged) == Errc::no_capability);
    }
    CHECK(i.read(good.members[0], good) == Errc::ok);
    CHECK(i.write(good, kSize) == Errc::ok);
    CHECK(i.write(good, good.write_limit) == Errc::no_capability);
    CHECK(i.write(good, UINT64_MAX) == Errc::no_capability);
    CHECK(is_unchanged(theirs));
}

TEST_CASE_FIXTURE(TwoFiles, "a capability is for one session, for what it says, and for a minute") {
    REQUIRE(i.enter() == Errc::ok);
    const wire::ChunkGrantT grant = grant_to_read();
    const uint64_t primary = grant.members[0];
    CHECK(i.read(primary, grant) == Errc::ok);
    CHECK(i.write(grant) == Errc::no_capability);
    Intruder thief(c, c.token({{"name", "thief"}}));
    REQUIRE(thief.enter() == Errc::ok);
    CHECK(thief.read(primary, grant) == Errc::no_capability);
    thief.writer = i.writer;
    CHECK(thief.read(primary, grant) == Errc::no_capability);
    c.run_for(auth::kCapabilityLife + kSecond);
    CHECK(i.read(primary, grant) == Errc::no_capability);
    CHECK(is_unchanged(ours));
}

TEST_CASE_FIXTURE(TwoFiles, "a capability from when the clock was ahead ends with the correction") {
    REQUIRE(i.enter() == Errc::ok);
    step_metad_clocks(c, 400 * kDay);
    c.run_for(5 * kBeat);
    const wire::ChunkGrantT grant = grant_to_read();
    CHECK(is_unchanged(ours));
    step_metad_clocks(c, -400 * kDay);
    c.run_for(5 * kBeat);
    CHECK(i.read(grant.members[0], grant) == Errc::no_capability);
    CHECK(i.read(grant.members[0], grant_to_read()) == Errc::ok);
    CHECK(*owner->read(owner->open(theirs, 0)->handle, 0, kSize) == pattern(1, kSize));
    CHECK(made_file(*owner, kRootInode, "later", 0600, kSize));
}

TEST_CASE_FIXTURE(TwoFiles, "a request that is repeated gets no new capability") {
    REQUIRE(i.enter() == Errc::ok);
    CHECK(grant_to_write().capability);
    --i.sequence;
    CHECK(!grant_to_write().capability);
}

TEST_CASE_FIXTURE(TwoFiles, "a commit says nothing of a chunk that a snapshot has, too") {
    REQUIRE(c.order({"POST", "/snapshots", {{"path", "/"}, {"name", "then"}}}).is_ok());
    REQUIRE(i.enter() == Errc::ok);
    auto lease = about<wire::AcquireLeaseT>(ours);
    lease.mode = wire::LeaseMode::write, lease.transient = true;
    const wire::ChunkGrantT grant = *i.tell(lease).grants.at(0);
    auto commit = about<wire::CommitWriteT>(ours);
    commit.truncate_generation = c.committed(ours).truncate_generation;
    commit.written = {{grant.chunk, grant.epoch, {grant.epoch, UINT64_MAX, UINT64_MAX}}};
    REQUIRE(i.change(commit).errc == 0);
    CHECK(c.chunks(ours).at(0).reached->sequence() == grant.reached->sequence());
}

TEST_CASE_FIXTURE(TwoFiles, "an open file is read and written long after its first capability") {
    const HandleId handle = owner->open(ours)->handle;
    for (uint64_t round = 2; round < 5; ++round) {
        REQUIRE(owner->write(handle, 0, pattern(round, kSize)).is_ok());
        c.run_for(2 * auth::kCapabilityLife);
        REQUIRE(owner->fsync(handle).is_ok());
    }
    const auto reader = c.mount(key);
    const HandleId reading = reader->open(ours, 0)->handle;
    c.run_for(2 * auth::kCapabilityLife);
    CHECK(*reader->read(reading, 0, kSize) == pattern(4, kSize));
}

TEST_CASE_FIXTURE(TwoFiles, "an open file is written after its primary has given it away") {
    const HandleId handle = owner->open(ours)->handle;
    REQUIRE(owner->write(handle, 0, pattern(2, kSize)).is_ok());
    REQUIRE(owner->fsync(handle).is_ok());
    const uint64_t primary = c.chunks(ours).at(0).members[0];
    REQUIRE(c.order({"POST", "/nodes/" + std::to_string(primary) + "/decommission"}).is_ok());
    c.run_for(2 * auth::kCapabilityLife);
    REQUIRE(std::ranges::count(c.chunks(ours).at(0).members, primary) == 0);
    REQUIRE(owner->write(handle, 0, pattern(1, kSize)).is_ok());
    REQUIRE(owner->fsync(handle).is_ok());
    CHECK(is_unchanged(ours));
}

TEST_CASE_FIXTURE(TwoFiles, "a client's configuration of a chunk teaches no chunkd anything") {
    REQUIRE(i.enter() == Errc::ok);
    wire::ChunkGrantT grant = grant_to_write();
    grant.epoch += 1'000;
    grant.marks = {{grant.epoch, 0}};
    grant.members.resize(1);
    i.write(grant, kSize);
    i.read(grant.members[0], grant);
    i.tell(wire::CloseSessionT());
    CHECK(is_unchanged(ours));
    const HandleId handle = owner->open(ours)->handle;
    REQUIRE(owner->write(handle, 0, pattern(2, 9)).is_ok());
    CHECK(owner->fsync(handle).is_ok());
}

TEST_CASE_FIXTURE(TwoFiles,
                  "the key of one chunkd speaks for no other, and harms no other's copy") {
    wire::ChunkGrantT config = c.chunks(theirs).at(0);
    uint64_t taken = Cluster::chunkd_id(0);
    while (std::ranges::count(config.members, taken) != 0) ++taken;
    c.run_for(2 * kBeat);  // it has all tickets
    Intruder rogue(c, c.servers().of(taken)->key_file[0], NodeId{taken});
    for (uint64_t member : config.members) {
        const std::string address = c.address_of(member);
        rogue.keys->keep_ticket(address, *c.network.keys[taken]->pass_for(address, {}));
    }

    const auto as_another = [&](auto op) {
        wire::NodeRequestT request;
        op.node = config.members[0];
        request.op.Set(op);
        const Bytes body = wire::encode<wire::NodeRequest>(request);
        CHECK(rogue.call(rogue.leader(), Method::node, body).status.code() == Errc::perm);
    };
    std::apply([&](auto... ops) { (as_another(ops), ...); },
               std::tuple<wire::RegisterT,
                          wire::HeartbeatT,
                          wire::ReportMembersT,
                          wire::JoinDoneT,
                          wire::GetConfigsT,
                          wire::ChunkReportT,
                          wire::ChunkDigestT,
                          wire::ClonedT>());

    CHECK(rogue.write(config) == Errc::no_capability);
    const std::vector<uint64_t> members = config.members;
    config.members[0] = taken;
    for (uint64_t later : {0, 1'000}) {
        config.epoch += later;
        config.marks = {{config.epoch, 0}};
        wire::ReplicateT cut;
        cut.config = std::make_unique<wire::ChunkGrantT>(config);
        cut.incarnation = 1'000;
        cut.name = std::make_unique<wire::WriteName>(config.epoch, cut.incarnation, 1);
        cut.kind = wire::WriteKind::zero;
        cut.length = 9;
        for (size_t n = 1; n < members.size(); ++n) {
            const RpcReply reply = rogue.call(
                c.address_of(members[n]), Method::replicate, wire::encode<wire::Replicate>(cut));
            REQUIRE_MESSAGE(reply.status.is_ok(), reply.status.to_string());
            CHECK(wire::decode<wire::ReplicaReply>(reply.body)->errc != 0);
        }
    }
    c.servers().crash(*c.servers().of(members[0]), false);
    CHECK(is_unchanged(theirs));
}

}  // namespace
}  // namespace lumeofs::client_test
