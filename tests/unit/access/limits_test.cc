// SPDX-License-Identifier: Apache-2.0
// What one holder of a key can do to all others: to their time, addresses, and the leader's memory.
#include "metad/server.h"
#include "metad/service/metad_service.h"
#include "metad/sessions/session_service.h"
#include "tests/unit/access/fixture.h"

namespace lumeofs::client_test {
namespace {

struct Greedy {
    Greedy() {
        for (int n = 0; n < 12; ++n)
            files.push_back(made_file(*owner, kRootInode, std::to_string(n), 0666));
        owner.reset();
        c.run_for(kMinute);
        REQUIRE(i.enter() == Errc::ok);
    }
    wire::MetaReplyT open(InodeId ino) {
        auto op = about<wire::OpenT>(ino);
        op.flags = static_cast<uint32_t>(wire::OpenFlags::open | wire::OpenFlags::write);
        return i.tell(op);
    }
    metad::LeaderParts parts() { return *c.leading().service().leadership(); }
    void allow_files(uint64_t count) {
        parts().sessions.memory().most = count * metad::KeyMemory::kBytesPerFile;
    }
    void check_others_work() {
        const auto other = c.mount(c.token({{"name", "other"}, {"root", true}}));
        CHECK(other->open(files.back()).is_ok());
    }

    Locked c;
    std::unique_ptr<TestClient> owner = c.mount(c.token({{"name", "owner"}, {"root", true}}));
    std::vector<InodeId> files;
    Intruder i{c, c.token({{"name", "i"}})};
};

TEST_CASE_FIXTURE(Greedy, "forged batches take the time a minute ahead, and no further [102]") {
    REQUIRE(open(files[0]).lease == wire::LeaseMode::write);
    const Nanos clock = parts().leader.loop.wall_now();
    for (int n = 0; n < 30; ++n) {
        wire::MutationT mutation;
        mutation.batch = std::make_unique<wire::BatchT>();
        auto& logged = mutation.batch->ops.emplace_back(std::make_unique<wire::LoggedOpT>());
        logged->op.Set(about<wire::WriteInlineT>(files[0]));
        logged->time_ns = clock + (n % 2 == 0 ? kDay : kMinute + n * kSecond);
        REQUIRE(i.send(mutation).errc == 0);
    }
    const Nanos ahead = parts().leader.cluster_time() - parts().leader.loop.wall_now();
    CHECK(ahead > kMinute / 2);  // they were carried out
    CHECK(ahead < kMinute + kSecond);
}

TEST_CASE_FIXTURE(Greedy, "a key that is full opens no further file [101]") {
    allow_files(5);
    for (size_t n = 0; n < 5; ++n) REQUIRE(open(files[n]).errc == 0);
    c.run_for(kBeat);
    CHECK(errc_of(open(files[5])) == Errc::nfile);
    CHECK(errc_of(open(files[0])) == Errc::ok);
    check_others_work();
    i.tell(about<wire::ReleaseT>(files[0]));
    c.run_for(kBeat);
    CHECK(errc_of(open(files[5])) == Errc::ok);
}

TEST_CASE_FIXTURE(Greedy, "a session that takes memory in other ways is ended [101]") {
    allow_files(5);
    wire::LocksT locks = about<wire::LocksT>(files[0]);
    locks.serial = 1;
    locks.void_grants = UINT64_MAX;
    for (uint64_t n = 0; n < 100; ++n) locks.held.emplace_back(n, 2 * n, 2 * n, 0, 0, 1, false);
    SUBCASE("locks") {
        REQUIRE(open(files[0]).errc == 0);
        REQUIRE(i.tell(locks).errc == 0);
    }
    SUBCASE("an attach without an end") {
        wire::AttachT piece;
        piece.number = 2;
        piece.more = true;
        for (int n = 0; n < 100; ++n) piece.opens.push_back(std::make_unique<wire::OpenRecordT>());
        REQUIRE(i.tell(piece).errc == 0);
    }
    c.run_for(kBeat);
    CHECK(errc_of(i.tell(locks)) == Errc::busy);
    check_others_work();
    c.run_for(kSessionTimeout / 2);
    CHECK(!c.lives(i.session));
    CHECK(parts().sessions.locks().locks_of(SessionId{i.session}) == 0);
    i.session = 0;
    CHECK(i.enter() == Errc::ok);
}

TEST_CASE_FIXTURE(Greedy, "locks of a file that is not open are not kept") {
    wire::AttachT attach;
    attach.number = 2;
    auto& record = attach.opens.emplace_back(std::make_unique<wire::OpenRecordT>());
    record->ino = files[0].value;
    record->locks = std::make_unique<wire::LocksT>();
    record->locks->held.emplace_back(1, 0, 9, 0, 0, 1, false);
    REQUIRE(i.tell(attach).errc == 0);
    CHECK(!parts().sessions.locks().files().contains(files[0]));
}

TEST_CASE("opens count as operations of a key") {
    Locked c;
    Intruder i(c, c.token({{"name", "i"}, {"max_ops", 10}}));
    REQUIRE(i.enter() == Errc::ok);
    int served = 0;
    for (const Nanos end = c.now() + kSecond; c.now() < end;)
        served += errc_of(i.tell(about<wire::OpenT>(kRootInode))) != Errc::busy;
    CHECK((served >= 10 && served <= 21));
    CHECK(i.tell(wire::RenewT()).errc == 0);
}

TEST_CASE("a chunkd cannot register the address of another daemon [103]") {
    Locked c(1, 3);
    const uint64_t taken = Cluster::chunkd_id(0);
    const std::string other = c.address_of(Cluster::chunkd_id(1));
    Intruder rogue(c, c.servers().of(taken)->key_file[0], NodeId{taken});
    const auto answer_to = [&](const std::string& address) {
        wire::NodeRequestT request;
        request.op.Set(with<wire::RegisterT>([&](auto& op) {
            op.node = taken;
            op.address = address;
        }));
        const RpcReply reply =
            rogue.call(rogue.leader(), Method::node, wire::encode<wire::NodeRequest>(request));
        return wire::decode<wire::RegisterReply>(reply.body)->text;
    };
    for (const std::string& metad : c.metads()) {
        CHECK(answer_to(metad).find("may lead to master-") != std::string::npos);
        CHECK(answer_to("vip" + metad.substr(metad.find(':'))) != "");
    }
    CHECK(answer_to(other).find("which chunkd-12 already uses") != std::string::npos);
    c.kill_chunkd(1);
    c.run_for(kMinute);
    CHECK(answer_to(other).find("lumeofs node remove chunkd-12") != std::string::npos);
    CHECK(answer_to("10.9.9.9:10101") == "");
}

}  // namespace
}  // namespace lumeofs::client_test
