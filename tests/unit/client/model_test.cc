// SPDX-License-Identifier: Apache-2.0
// Random operations against an oracle in memory, through one or two clients, with every fault that
// must not show: lost answers, changes of leader, dead and corrupt chunkds, recalls at any moment.
#include <doctest/doctest.h>

#include <ctime>

#include <cstdlib>

#include "client/inode/write_buffer.h"
#include "tests/unit/client/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

uint64_t rounds(uint64_t full) {
    const char* factor = std::getenv("LUMEO_TEST_FACTOR");
    return factor ? full * std::strtoull(factor, nullptr, 10) : short_or_long(full / 6, full);
}

TEST_CASE("a flush waits for the bytes that have replaced its own") {
    for (const bool joins_neighbour : {false, true}) {
        WriteBuffer buffer;
        const Buffer bytes = Buffer::copy_of(View(pattern(1, 100)));
        buffer.write(100, bytes);
        const uint64_t target = buffer.last_write();
        if (joins_neighbour) buffer.write(0, bytes);
        buffer.write(100, bytes);
        CHECK(!buffer.clean_up_to(target));
        buffer.finish(buffer.take_any(target).value().offset);
        CHECK(buffer.clean_up_to(target));
    }
}

TEST_CASE("a flush of many small writes does not search them all for each") {
    constexpr uint64_t kWrites = 30'000;  // their square takes ten seconds
    WriteBuffer buffer;
    const Buffer byte = Buffer::copy_of(View(Bytes{1}));
    for (uint64_t i = 0; i < 2 * kWrites; ++i) buffer.write(4 * kWrites - 2 * i, byte);
    const std::clock_t began = std::clock();
    uint64_t pieces = 0;
    for (; !buffer.clean_up_to(kWrites); ++pieces)
        buffer.finish(buffer.take_any(kWrites).value().offset);
    CHECK(pieces == kWrites);
    CHECK(std::clock() - began < CLOCKS_PER_SEC);
}

TEST_CASE("a stream leaves in aligned pieces, wherever the kernel cuts its writes") {
    constexpr uint64_t kPiece = WriteBuffer::kPieceBytes;
    const Buffer bytes = Buffer::copy_of(Bytes(kPiece));
    for (const std::vector<uint64_t>& call :
         {std::vector<uint64_t>{kPiece - 16, 16}, {kPiece - 16, kPiece, kPiece, 16}, {1'000'000}}) {
        WriteBuffer buffer;
        uint64_t written = 0, sent = 0;
        for (size_t i = 0; i < 3 * call.size(); written += call[i++ % call.size()]) {
            buffer.write(written, bytes.slice(0, call[i % call.size()]));
            while (const auto piece = buffer.take_full()) {
                CHECK(piece->offset == std::exchange(sent, piece->end()));
                CHECK(piece->data.size() == kPiece);
            }
        }
        CHECK(written - sent < kPiece);
    }
}

TEST_CASE("an unaligned stream is completed in the room that its buffers offer") {
    constexpr uint64_t kPiece = WriteBuffer::kPieceBytes, kUnit = 16 * 1024;
    const Bytes stream = pattern(1, 10 * kPiece);
    for (const std::vector<uint64_t>& call :
         {std::vector<uint64_t>{kPiece - 16, 16}, {kPiece - 16, kPiece, kPiece, 16}, {1'000'000}}) {
        WriteBuffer buffer;
        std::vector<Buffer> received;
        uint64_t written = 0, sent = 0;
        for (size_t i = 0; i < 3 * call.size(); written += call[i++ % call.size()]) {
            const uint64_t size = call[i % call.size()];
            Buffer data = received.emplace_back(Buffer::allocate(size + kUnit)).slice(0, size);
            std::memcpy(data.mutable_data(), stream.data() + written, size);
            data.offer_room();
            buffer.write(written, data);
            while (const auto piece = buffer.take_full()) {
                CHECK(piece->offset == std::exchange(sent, piece->end()));
                CHECK(piece->end() % kUnit == 0);
                CHECK(std::ranges::equal(piece->data.view(),
                                         View(stream).subspan(piece->offset, piece->data.size())));
                CHECK(std::ranges::any_of(received, [&](const Buffer& one) {
                    return one.data() + one.size() >= piece->data.data() + piece->data.size() &&
                           one.data() <= piece->data.data();
                }));
            }
        }
        CHECK(written - sent < kPiece);
    }
}

TEST_CASE("a stream of large and short writes in turn is sent without a flush") {
    WriteBuffer buffer;
    for (uint64_t written = 0; written < (40 << 20);) {
        for (const uint64_t size : {WriteBuffer::kPieceBytes - 16, uint64_t{251'440}}) {
            Buffer data = Buffer::allocate(size + 16'384).slice(0, size);
            data.offer_room();
            buffer.write(std::exchange(written, written + size), data);
            while (const auto piece = buffer.take_full()) buffer.finish(piece->offset);
        }
    }
    CHECK(buffer.bytes() < 2 * WriteBuffer::kPieceBytes);
}

TEST_CASE("many small pieces are in flight at once, but few larger ones") {
    for (const auto& [size, count] : {std::pair<uint64_t, size_t>{4096, 64}, {60'000, 8}}) {
        WriteBuffer buffer;
        for (uint64_t i = 0; i < 100; ++i) buffer.write(i << 17, Buffer::copy_of(Bytes(size)));
        while (buffer.has_room_for_short() && buffer.take_any(buffer.last_write())) {
        }
        const size_t expected = count;
        CHECK(buffer.pieces_in_flight() == expected);
    }
}

TEST_CASE("the write buffer shows the newest bytes and never sends overlapping pieces") {
    for (uint64_t seed = 1; seed <= rounds(30); ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        client::WriteBuffer buffer;
        Bytes oracle(3 << 20), below(3 << 20);  // what a reader sees; what has been sent
        std::vector<client::WriteBuffer::Piece> flying;
        for (int step = 0; step < 300; ++step) {
            const uint64_t size =
                prng.chance(1, 10) ? prng.between(1, 700'000) : prng.between(1, 9'000);
            const uint64_t at = prng.chance(1, 3) && step > 0
                                    ? buffer.last_write() * 1000 % 2'000'000
                                    : prng.below(oracle.size() - size);
            switch (prng.below(6)) {
                case 0:
                case 1: {
                    const Bytes bytes = pattern(prng.next(), std::min(size, oracle.size() - at));
                    Buffer data =
                        Buffer::allocate(bytes.size() + prng.below(20'000)).slice(0, bytes.size());
                    std::ranges::copy(bytes, data.mutable_data());
                    data.offer_room();
                    buffer.write(at, data);
                    std::copy(
                        bytes.begin(), bytes.end(), oracle.begin() + static_cast<ptrdiff_t>(at));
                    break;
                }
                case 2:
                case 3: {
                    auto piece = prng.chance(1, 2) ? buffer.take_full()
                                                   : buffer.take_any(buffer.last_write());
                    if (!piece) break;
                    CHECK(piece->offset / kChunkSize == (piece->end() - 1) / kChunkSize);
                    for (const auto& other : flying) {
                        CHECK((piece->end() <= other.offset || other.end() <= piece->offset));
                    }
                    flying.push_back(*piece);
                    break;
                }
                case 4:
                    if (flying.empty()) break;
                    {
                        const size_t one = prng.below(flying.size());
                        const auto piece = flying[one];
                        std::memcpy(
                            below.data() + piece.offset, piece.data.data(), piece.data.size());
                        buffer.finish(piece.offset);
                        flying.erase(flying.begin() + static_cast<ptrdiff_t>(one));
                    }
                    break;
                default: {
                    Bytes seen(below.begin() + static_cast<ptrdiff_t>(at),
                               below.begin() + static_cast<ptrdiff_t>(
                                                   std::min<uint64_t>(at + size, below.size())));
                    uint64_t last = at;
                    for (const auto& piece : buffer.overlay(at, seen.size())) {
                        CHECK(piece.offset >= last);
                        last = piece.end();
                        std::memcpy(seen.data() + (piece.offset - at),
                                    piece.data.data(),
                                    piece.data.size());
                    }
                    CHECK(std::equal(
                        seen.begin(), seen.end(), oracle.begin() + static_cast<ptrdiff_t>(at)));
                }
            }
        }
        while (!buffer.empty()) {
            while (auto piece = buffer.take_any(buffer.last_write())) flying.push_back(*piece);
            REQUIRE(!flying.empty());
            std::memcpy(
                below.data() + flying[0].offset, flying[0].data.data(), flying[0].data.size());
            buffer.finish(flying[0].offset);
            flying.erase(flying.begin());
        }
        CHECK(below == oracle);
        CHECK(buffer.bytes() == 0);
        CHECK(buffer.clean_up_to(buffer.last_write()));
    }
}

struct World {
    World(uint64_t seed, size_t clients, bool faults)
        : cluster(seed, faults ? 3 : 1), prng(seed * 77 + 1), with_faults(faults) {
        for (size_t i = 0; i < clients; ++i) {
            all.push_back(std::make_unique<TestClient>(cluster, seed * 10 + i));
            all.back()->start();
        }
        // Near the border of two chunks in half of the runs.
        base = prng.chance(1, 2) ? 0 : kChunkSize - 150'000;
        auto made = all[0]->create("f");
        REQUIRE(made.is_ok());
        ino = made->attr.ino;
        handles.push_back(made->handle);
        for (size_t i = 1; i < clients; ++i) handles.push_back(all[i]->open(ino)->handle);
        if (faults) {
            cluster.traffic.meta.delay_max_us = 3000;
            cluster.traffic.chunk.delay_max_us = 3000;
            cluster.traffic.meta.lose_reply_percent = prng.below(4);
            cluster.traffic.chunk.lose_reply_percent = prng.below(10);
        }
    }

    void fault() {
        if (!with_faults || !prng.chance(1, 12)) return;
        const uint64_t which = prng.below(5);
        if (which == 0) {  // it hangs for a while, and finds another leader then
            const size_t old = cluster.leader();
            cluster.pause_metad(old);
            cluster.world.at(cluster.now() + 3 * kSecond,
                             [this, old] { cluster.resume_metad(old); });
        }
        if (which == 1) cluster.change_leader();
        if (which == 2 && cluster.now() > all_chunkds_at) {
            // Restarts later; a configuration without it stays so.
            const size_t one = prng.below(Cluster::kChunkds);
            cluster.kill_chunkd(one);
            all_chunkds_at = cluster.now() + static_cast<Nanos>(prng.below(5)) * kSecond;
            cluster.world.at(all_chunkds_at, [this, one] { cluster.start_chunkd(one); });
        }
        if (which == 3) cluster.traffic.corrupt = {Cluster::chunkd_id(prng.below(3))};
        if (which == 4) cluster.run_for(static_cast<Nanos>(prng.below(6)) * kSecond);
    }

    void step() {
        const size_t who = prng.below(all.size());
        TestClient& client = *all[who];
        const HandleId handle = handles[who];
        const uint64_t limit = 300'000;
        const uint64_t size = prng.chance(1, 4) ? prng.between(1, 60'000) : prng.between(1, 5'000);
        const uint64_t at =
            (prng.chance(1, 3) ? 0 : base) + prng.below(prng.chance(1, 4) ? limit : 6'000);
        switch (prng.below(12)) {
            case 0:
            case 1:
            case 2:
            case 3: {
                const Bytes bytes = pattern(prng.next(), size);
                REQUIRE(client.write(handle, at, bytes).is_ok());
                if (oracle.size() < at + size) oracle.resize(at + size);
                std::copy(bytes.begin(), bytes.end(), oracle.begin() + static_cast<ptrdiff_t>(at));
                break;
            }
            case 4:
            case 5:
            case 6: {
                auto got = client.read(handle, at, size);
                REQUIRE(got.is_ok());
                Bytes expected;
                if (at < oracle.size()) {
                    expected.assign(oracle.begin() + static_cast<ptrdiff_t>(at),
                                    oracle.begin() + static_cast<ptrdiff_t>(std::min<uint64_t>(
                                                         at + size, oracle.size())));
                }
                REQUIRE(*got == expected);
                break;
            }
            case 7: {
                const uint64_t to = prng.chance(1, 4) ? 0 : at;
                REQUIRE(client.truncate(ino, to, prng.chance(1, 2) ? handle : 0).is_ok());
                oracle.resize(to);
                break;
            }
            case 8: {
                const bool keep = prng.chance(2, 3);
                const uint32_t mode =
                    keep ? kFallocatePunchHole | kFallocateKeepSize : kFallocateZeroRange;
                REQUIRE(client.punch(handle, mode, at, size).is_ok());
                if (!keep && oracle.size() < at + size) oracle.resize(at + size);
                for (uint64_t i = at; i < std::min<uint64_t>(at + size, oracle.size()); ++i) {
                    oracle[i] = 0;
                }
                break;
            }
            case 9: REQUIRE(client.fsync(handle).is_ok()); break;
            case 10: {
                REQUIRE(client.close(handle).is_ok());
                auto again = client.open(ino);
                REQUIRE(again.is_ok());
                handles[who] = again->handle;
                break;
            }
            default: REQUIRE(client.getattr(ino)->size == oracle.size());
        }
    }

    Cluster cluster;
    Prng prng;
    bool with_faults;
    std::vector<std::unique_ptr<TestClient>> all;
    std::vector<HandleId> handles;
    InodeId ino;
    Nanos all_chunkds_at = 0;  // from then on none is dead
    uint64_t base = 0;
    Bytes oracle;
};

void run_world(uint64_t seed, size_t clients, bool faults, int steps) {
    CAPTURE(seed);
    CAPTURE(clients);
    World world(seed, clients, faults);
    for (int i = 0; i < steps; ++i) {
        world.fault();
        world.step();
    }
    world.cluster.traffic.meta.lose_reply_percent = 0;
    world.cluster.traffic.chunk.lose_reply_percent = 0;
    world.cluster.traffic.corrupt.clear();
    for (size_t i = 0; i < clients; ++i) REQUIRE(world.all[i]->close(world.handles[i]).is_ok());
    TestClient fresh(world.cluster, 999);
    fresh.start();
    auto file = fresh.open(world.ino, 0);
    REQUIRE(file.is_ok());
    CHECK(*fresh.read(file->handle, 0, world.oracle.size() + 10) == world.oracle);
    for (const auto& client : world.all) CHECK(client->vfs->status().sessions_lost == 0);
    CHECK(world.cluster.traffic.overlaps == 0);
}

TEST_CASE("random operations of one client") {
    for (uint64_t seed = 1; seed <= rounds(10); ++seed) run_world(seed, 1, false, 150);
}

TEST_CASE("random operations of one client under faults") {
    for (uint64_t seed = 1; seed <= rounds(10); ++seed) run_world(seed, 1, true, 150);
}

TEST_CASE("random operations of two clients on one file") {
    for (uint64_t seed = 1; seed <= rounds(10); ++seed) run_world(seed, 2, false, 150);
}

TEST_CASE("random operations of two clients under faults") {
    for (uint64_t seed = 1; seed <= rounds(10); ++seed) run_world(seed, 2, true, 150);
}

}  // namespace
}  // namespace lumeofs::client_test
