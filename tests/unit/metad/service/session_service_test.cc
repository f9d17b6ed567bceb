// SPDX-License-Identifier: Apache-2.0
// Sessions, leases and their recalls over changes of leader, against a whole MetadService.
#include "tests/unit/metad/service/metad_box.h"

namespace lumeofs::metad {
namespace {

uint64_t new_file(MetadBox& box, uint64_t session, const std::string& name) {
    box.fs.as = session;
    return box.fs.file(kRoot, name);
}

// `time` passes, and these are alive.
void live(MetadBox& box, Nanos time, const std::vector<BoxClient*>& clients) {
    for (Nanos left = time; left > 0; left -= kSecond) {
        box.run(std::min(left, kSecond));
        for (BoxClient* client : clients) REQUIRE(client->renew().errc == 0);
    }
}

wire::GiveBackT give_back(uint64_t ino) {
    wire::GiveBackT op;
    op.ino = ino;
    return op;
}

wire::GetAttrT attr_of(uint64_t ino) {
    wire::GetAttrT op;
    op.ino = ino;
    return op;
}

}  // namespace

// The client takes for void what is numbered at or below a recall that it has seen [27].
TEST_CASE("grants and recalls of a new leader are numbered above all of earlier ones") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    uint64_t granted = 0, recalled = 0;
    for (int leader = 0; leader < 3; ++leader) {
        if (leader > 0) {
            box.consensus.lead();
            for (BoxClient* client : {&a, &b}) {
                client->dial();
                REQUIRE(client->attach().errc == 0);
            }
        }
        const auto opened = a.open(ino, true);
        REQUIRE(opened.lease == wire::LeaseMode::write);
        CHECK(opened.grant_number > granted);
        for (int i = leader; i < 3; ++i) {
            granted = a.open(ino, true).grant_number;  // fewer each time
        }
        const auto waiting = b.ask(BoxClient::open_of(ino, false));
        box.run(kMillisecond);
        REQUIRE(a.recalls.size() == static_cast<size_t>(leader) + 1);
        CHECK(a.recalls.back().number > recalled);
        CHECK(a.recalls.back().last_grant == granted);
        recalled = a.recalls.back().number;
        REQUIRE(a.session(give_back(ino)).errc == 0);
        REQUIRE(box.wait<wire::MetaReply>(waiting).errc == 0);
        for (BoxClient* client : {&a, &b}) {
            wire::ReleaseT release;
            release.ino = ino;
            REQUIRE(client->session(release).errc == 0);
        }
    }
}

// Its chunkds are down, say: what it has written cannot go anywhere [28].
TEST_CASE("whoever says that he is obeying a recall is waited for, however long it takes") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    const auto opened = b.ask(BoxClient::open_of(ino, false));
    for (int i = 0; i < 100; ++i) {
        box.run(kSecond);
        REQUIRE(a.renew(ino).lease_time_ns != 0);
        REQUIRE(b.renew().lease_time_ns != 0);
    }
    CHECK(*opened == nullptr);
    REQUIRE(a.session(give_back(ino)).errc == 0);
    CHECK(box.wait<wire::MetaReply>(opened).errc == 0);
    for (int i = 0; i < 40; ++i) {
        box.run(kSecond);
        REQUIRE(a.renew().lease_time_ns != 0);
    }
}

TEST_CASE("attributes are answered as the writer shows them, and his data may stay where it is") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    auto show = [&](uint64_t look, uint64_t size) {
        wire::ShowT op;
        op.look = look;
        op.attr = std::make_unique<wire::AttrT>();
        op.attr->ino = ino;
        op.attr->size = size;
        REQUIRE(a.session(std::move(op)).errc == 0);
    };
    const auto first = b.query(attr_of(ino));
    box.run(kMillisecond);
    REQUIRE(a.recalls.size() == 1);
    CHECK(a.recalls[0].kind == wire::RecallKind::show);
    show(a.recalls[0].look, 100);
    const auto shown = box.wait<wire::MetaReply>(first);
    CHECK(shown.attr->size == 100);
    CHECK(shown.kept.empty());  // good for this answer only
    CHECK(box.fs.sm->inode(InodeId{ino})->size == 0);
    CHECK(box.service->leader()->clients.leases.pending().empty());  // nobody waits any more
    // Attributes that were shown before somebody asked are too old for him [I7].
    const auto second = b.query(attr_of(ino));
    box.run(kMillisecond);
    show(a.recalls[0].look, 100);
    CHECK(*second == nullptr);
    show(a.recalls[1].look, 200);
    CHECK(box.wait<wire::MetaReply>(second).attr->size == 200);
    // Nothing is left to be shown.
    const auto third = b.query(attr_of(ino));
    box.run(kMillisecond);
    wire::RecallAckT ack;
    ack.ino = ino;
    ack.recall = a.recalls[2].number;
    REQUIRE(a.session(std::move(ack)).errc == 0);
    CHECK(box.wait<wire::MetaReply>(third).attr->size == 0);
}

// It is heard: so it keeps its session, and all that nobody asked for.
TEST_CASE(
    "who renews and neither obeys a recall nor says that he is at it loses that file after 30 s") {
    MetadBox box;
    BoxChunkd chunkd(box, 11);
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    const uint64_t kept = new_file(box, a.id, "kept");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    REQUIRE(a.open(kept, true).lease == wire::LeaseMode::write);
    const auto opened = b.ask(BoxClient::open_of(ino, false));
    live(box, 30 * kSecond, {&a, &b});
    CHECK(*opened == nullptr);
    std::vector<uint64_t> lost;
    for (int i = 0; i < 60; ++i) {  // as a client does: who is not attached tries again and again
        box.run(kSecond);
        chunkd.beat();
        b.renew();
        if (a.renew().errc == 0) continue;
        const auto attached = a.attach({BoxClient::written(ino), BoxClient::written(kept)});
        if (attached.errc == static_cast<uint16_t>(Errc::unavailable)) continue;
        REQUIRE(attached.errc == 0);
        lost.insert(lost.end(), attached.lost.begin(), attached.lost.end());
    }
    CHECK(lost == std::vector<uint64_t>{ino});
    CHECK(box.wait<wire::MetaReply>(opened).errc == 0);
    CHECK(a.renew().lease_time_ns != 0);
    CHECK(box.service->leader()->clients.leases.held(SessionId{a.id}, InodeId{kept}) ==
          Lease::write);
}

TEST_CASE("a client that stands still for 20 s keeps what it has written, and others wait for it") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    const auto opened = b.ask(BoxClient::open_of(ino, false));
    live(box, 20 * kSecond, {&b});
    CHECK(*opened == nullptr);
    REQUIRE(a.renew(ino).errc == 0);
    live(box, 3 * kSecond, {&a, &b});
    REQUIRE(a.session(give_back(ino)).errc == 0);
    CHECK(box.wait<wire::MetaReply>(opened).errc == 0);
}

TEST_CASE("what a dead client held is free when its lease is over") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    a.peer->close();
    const auto opened = b.ask(BoxClient::open_of(ino, false));
    live(box, 4 * kSecond, {&b});
    CHECK(*opened == nullptr);
    live(box, 2 * kSecond, {&b});
    CHECK(*opened != nullptr);
}

// Its connection was reset, and nobody knows whether it lives.
TEST_CASE("a client that comes back after 10 s has lost one file that others asked for, no more") {
    MetadBox box;
    BoxChunkd chunkd(box, 11);
    chunkd.stuck = true;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t kept = new_file(box, a.id, "kept");
    const uint64_t lost = new_file(box, a.id, "lost");
    REQUIRE(a.open(kept, true).lease == wire::LeaseMode::write);
    REQUIRE(a.open(lost, true).lease == wire::LeaseMode::write);
    a.peer->close();
    const auto looked = b.query(attr_of(lost));
    const auto writes = b.acquire(lost);
    auto beating = [&](int seconds) {
        for (int i = 0; i < seconds; ++i) {
            live(box, kSecond, {&b});
            chunkd.beat();
        }
    };
    beating(4);
    CHECK(*looked == nullptr);
    beating(4);
    CHECK(*looked != nullptr);
    CHECK(*writes == nullptr);  // a chunkd may still take what a has sent
    chunkd.stuck = false;
    beating(3);
    REQUIRE(*writes != nullptr);
    CHECK((*writes)->lease == wire::LeaseMode::write);
    a.dial();
    const auto attached = a.attach({BoxClient::written(kept), BoxClient::written(lost)});
    REQUIRE(attached.errc == 0);
    CHECK(attached.lost == std::vector<uint64_t>{lost});
    CHECK(attached.writer != a.id);  // what it sent before is refused from now on
    CHECK(a.renew().lease_time_ns != 0);
    CHECK(box.service->leader()->clients.leases.held(SessionId{a.id}, InodeId{kept}) ==
          Lease::write);
    live(box, 40 * kSecond, {&a, &b});
}

// It shows nothing of it once its lease is over: nobody has to wait longer, and it need not be
// ended.
TEST_CASE("names that a silent client keeps are free when its lease is over") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    const uint64_t held = new_file(box, a.id, "held");
    REQUIRE(a.open(held, true).lease == wire::LeaseMode::write);
    REQUIRE(box.wait<wire::MetaReply>(a.query(attr_of(ino))).kept.size() == 1);
    const auto opened = b.ask(BoxClient::open_of(ino, true));  // to write: others must not know it
    live(box, 4 * kSecond, {&b});
    CHECK(*opened == nullptr);
    live(box, 2 * kSecond, {&b});
    REQUIRE(*opened != nullptr);
    CHECK((*opened)->lease == wire::LeaseMode::write);
    CHECK(a.renew().errc == static_cast<uint16_t>(Errc::unavailable));  // it must drop them first
    const auto attached = a.attach({BoxClient::written(held)});
    CHECK(attached.errc == 0);
    CHECK(attached.lost.empty());
    CHECK(a.renew().lease_time_ns != 0);
}

TEST_CASE("a client that is cut off while the leader changes loses only what others asked for") {
    MetadBox box;
    BoxChunkd chunkd(box, 11);
    BoxClient a(box, 1), b(box, 2);
    const uint64_t kept = new_file(box, a.id, "kept");
    const uint64_t lost = new_file(box, a.id, "lost");
    REQUIRE(a.open(kept, true).lease == wire::LeaseMode::write);
    REQUIRE(a.open(lost, true).lease == wire::LeaseMode::write);
    box.consensus.lead();
    b.dial();
    REQUIRE(b.attach().errc == 0);
    chunkd.beat();
    const auto looked = b.query(attr_of(lost));
    live(box, 4 * kSecond, {&b});
    CHECK(*looked == nullptr);  // a may hold it, and count on it
    live(box, 2 * kSecond, {&b});
    CHECK(*looked != nullptr);
    chunkd.beat();
    chunkd.beat();
    const auto opened = b.open(lost, true);
    CHECK(opened.lease == wire::LeaseMode::write);
    live(box, 10 * kSecond, {&b});
    a.dial();
    const auto attached = a.attach({BoxClient::written(kept), BoxClient::written(lost)});
    REQUIRE(attached.errc == 0);
    CHECK(attached.lost == std::vector<uint64_t>{lost});
    const uint64_t name = attached.writer;
    CHECK(name != a.id);  // what it sent before is refused from now on
    const auto fences = box.fs.sm->fences_since(0, 10);
    REQUIRE(fences.size() == 1);
    CHECK(fences[0].session.value == a.id);
    const auto looks = b.query(attr_of(kept));  // a has it, and is asked
    box.run(kMillisecond);
    CHECK(*looks == nullptr);
    REQUIRE(!a.recalls.empty());
    CHECK(a.recalls.back().ino == kept);
    REQUIRE(a.session(give_back(kept)).errc == 0);
    CHECK(box.wait<wire::MetaReply>(looks).errc == 0);
    REQUIRE(a.open(kept, true).lease == wire::LeaseMode::write);
    // Once more: it has another name at the chunkds each time, and with a renewal it has shown that
    // it knows what it lost.
    REQUIRE(a.renew().errc == 0);
    box.consensus.lead();
    b.dial();
    REQUIRE(b.attach().errc == 0);
    live(box, 6 * kSecond, {&b});
    chunkd.beat();
    chunkd.beat();
    a.dial();
    const auto again = a.attach({BoxClient::written(kept)});
    CHECK(again.lost.empty());
    CHECK(again.writer != name);
    CHECK(box.fs.sm->fences_since(0, 10).back().session.value == name);
}

// The files that are not its own any more were committed when the first of them gave them away.
TEST_CASE("a client that misses several new leaders loses only what others asked for") {
    MetadBox box;
    BoxChunkd chunkd(box, 11);
    BoxClient a(box, 1), b(box, 2);
    const uint64_t kept = new_file(box, a.id, "kept");
    const uint64_t lost = new_file(box, a.id, "lost");
    const uint64_t late = new_file(box, a.id, "late");
    for (uint64_t ino : {kept, lost, late}) {
        REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    }
    a.peer->close();
    auto ask_for = [&](uint64_t ino) {
        const auto looked = b.query(attr_of(ino));
        for (int i = 0; i < 8; ++i) {
            live(box, kSecond, {&b});
            chunkd.beat();
        }
        REQUIRE(*looked != nullptr);
        CHECK((*looked)->errc == 0);
        CHECK(box.fs.sm->taken(InodeId{ino}) > box.fs.sm->session(SessionId{a.id})->lapsed);
    };
    auto lead = [&] {
        box.consensus.lead();
        b.dial();
        REQUIRE(b.attach().errc == 0);
        chunkd.beat();
    };
    SUBCASE("the first to ask was answered by a leader that knew the client") {}
    SUBCASE("by one that did not") { lead(); }
    ask_for(lost);
    for (int i = 0; i < 2; ++i) {
        lead();
        ask_for(late);
    }
    lead();
    a.dial();
    const std::vector<uint64_t> gone{lost, late};
    const std::vector<wire::OpenRecordT> held{
        BoxClient::written(kept), BoxClient::written(lost), BoxClient::written(late)};
    CHECK(a.attach(held).lost == gone);
    lead();  // the answer did not come
    a.dial();
    CHECK(a.attach(held).lost == gone);
    REQUIRE(a.renew().errc == 0);
    box.run(kMillisecond);
    lead();
    a.dial();
    CHECK(a.attach({BoxClient::written(kept)}).lost.empty());
    CHECK(box.service->leader()->clients.leases.held(SessionId{a.id}, InodeId{kept}) ==
          Lease::write);
}

// Of an unclean grower's data beyond the committed size nothing is ever shown [7].
TEST_CASE("what a client had written to a file that it has lost is cut before it attaches") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    box.fs.allocate(ino, 0, 1);
    REQUIRE(box.fs.sm->grower(InodeId{ino}));
    box.consensus.lead();
    b.dial();
    REQUIRE(b.attach().errc == 0);
    live(box, 6 * kSecond, {&b});
    REQUIRE(box.wait<wire::MetaReply>(b.query(attr_of(ino))).errc == 0);
    a.dial();
    CHECK(a.attach({BoxClient::written(ino)}).lost.size() == 1);
    CHECK(!box.fs.sm->grower(InodeId{ino}));
}

TEST_CASE("names and attributes are answered whatever chunkds do, data when a fence is in force") {
    MetadBox box;
    BoxChunkd chunkd(box, 11);
    chunkd.stuck = true;  // it has an undecided write, say
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    auto beating = [&](int seconds) {
        for (int i = 0; i < seconds; ++i) {
            live(box, kSecond, {&b});
            chunkd.beat();
        }
    };
    bool same_leader = true;
    SUBCASE("a session that this leader knew") {}
    SUBCASE("one that it did not know") { same_leader = false; }
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    a.peer->close();
    if (!same_leader) {
        box.consensus.lead();
        b.dial();
        REQUIRE(b.attach().errc == 0);
    }
    const auto looked = b.query(attr_of(ino));
    const auto writes = b.acquire(ino);
    beating(7);
    REQUIRE(*looked != nullptr);
    CHECK((*looked)->errc == 0);
    wire::ReadDirT list;
    list.ino = kRoot;
    list.max_bytes = 1000;
    CHECK(box.wait<wire::MetaReply>(b.query(list)).entries.size() == 1);
    box.fs.as = b.id;
    beating(60);
    CHECK(*writes == nullptr);
    chunkd.stuck = false;
    beating(3);
    REQUIRE(*writes != nullptr);
    CHECK((*writes)->lease == wire::LeaseMode::write);
}

TEST_CASE("a session declares what it has open in as many pieces as it takes") {
    MetadBox box;
    BoxClient a(box, 1);
    std::vector<uint64_t> inodes;
    for (int i = 0; i < 6; ++i) inodes.push_back(new_file(box, a.id, std::to_string(i)));
    box.consensus.lead();
    a.dial();
    auto piece = [&](uint64_t number, size_t first, bool more) {
        wire::AttachT op;
        op.number = number;
        for (size_t i = first; i < first + 2; ++i) {
            op.opens.push_back(std::make_unique<wire::OpenRecordT>(BoxClient::written(inodes[i])));
        }
        op.more = more;
        return a.session(std::move(op));
    };
    CHECK(piece(1, 4, true).errc == 0);  // of an attach that was given up
    CHECK(piece(2, 0, true).errc == 0);
    CHECK(a.renew().errc == static_cast<uint16_t>(Errc::unavailable));  // not attached yet
    CHECK(piece(2, 2, false).lease_time_ns != 0);
    CHECK(a.renew().errc == 0);
    const Leader& leader = *box.service->leader();
    for (size_t i = 0; i < inodes.size(); ++i) {
        const Lease held = leader.clients.leases.held(SessionId{a.id}, InodeId{inodes[i]});
        CHECK(held == (i < 4 ? Lease::write : Lease::none));
    }
}

// It was silent before because nobody led: it could not have been heard.
TEST_CASE("a new leader gives each session its full time, from its own election on") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    for (int changes = 1; changes < 3; ++changes) {
        a.peer->close();
        for (int leader = 0; leader < changes; ++leader) {
            live(box, 28 * kSecond, {&b});
            box.consensus.lead();
            b.dial();
            REQUIRE(b.attach().errc == 0);
        }
        live(box, 28 * kSecond, {&b});
        a.dial();
        const auto attached = a.attach({BoxClient::written(ino)});
        CHECK(attached.errc == 0);
        if (changes == 1) CHECK(attached.lost.empty());
        live(box, 35 * kSecond, {&a, &b});
    }
}

TEST_CASE("a leader that stood still does not count that time against who was to obey a recall") {
    MetadBox box;
    BoxClient a(box, 1), b(box, 2);
    const uint64_t ino = new_file(box, a.id, "f");
    const uint64_t kept = new_file(box, a.id, "kept");
    REQUIRE(a.open(ino, true).lease == wire::LeaseMode::write);
    REQUIRE(a.open(kept, true).lease == wire::LeaseMode::write);
    const auto opened = b.ask(BoxClient::open_of(ino, false));
    box.run(kSecond);
    box.loop.stand_still(60 * kSecond);
    a.peer->close();
    live(box, 10 * kSecond, {&b});
    a.dial();
    const auto attached = a.attach({BoxClient::written(ino), BoxClient::written(kept)});
    REQUIRE(attached.errc == 0);
    CHECK(attached.lost == std::vector<uint64_t>{ino});
    live(box, 35 * kSecond, {&a, &b});
}

// A host that was suspended, with all its guests [32].
TEST_CASE("a leader that stood still begins the time of all sessions anew") {
    MetadBox box;
    BoxClient a(box, 1);
    box.loop.stand_still(60 * kSecond);
    box.run(kSecond);
    CHECK(a.renew().errc == 0);
}

}  // namespace lumeofs::metad
