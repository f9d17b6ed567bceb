// SPDX-License-Identifier: Apache-2.0
// A disk whose log was emptied, deleted, cut short, damaged or put back to an earlier state
// must know it: each chunk is then as it was acknowledged, or in doubt. Old contents are never
// served without a word.
#include <doctest/doctest.h>

#include <functional>

#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kChunks = 8;
constexpr uint64_t kBytes = 60'000;

void put_back(sim::SimDisk& disk, const std::string& path, const Bytes& bytes) {
    auto file = disk.open(path, {.create = true, .truncate = true});
    REQUIRE(file.is_ok());
    REQUIRE((*file)->write_at(0, bytes).is_ok());
}

using Image = std::map<std::string, Bytes>;

// Chunks with old contents that a checkpoint has carried home, and newer ones that are in the log
// only.
struct Written : StoreFixture {
    Written() {
        REQUIRE(open().is_ok());
        for (uint64_t id = 1; id <= kChunks; ++id) {
            REQUIRE(create(ChunkId{id}).is_ok());
            write(id, 1);
        }
        loop.run_for(kSecond);
        image = take_image();
        REQUIRE(store->checkpoint_now().is_ok());
        for (uint64_t id = 1; id <= kChunks; id += 2) write(id, 2);
        loop.run_for(2 * kSecond);  // the witness has told of them
        stop();
    }
    void write(uint64_t id, uint64_t version) {
        newest[id] = pattern(kBytes, 100 * version + id);
        REQUIRE(put(ChunkId{id}, 0, newest[id]).is_ok());
    }
    void stop() {
        store.reset();
        loop.drop_all();
        disk.kill_process();
    }
    Image take_image() {
        Image taken;
        for (const std::string& path : disk.files()) taken[path] = disk.content(path);
        return taken;
    }
    std::vector<std::string> files(const std::string& part) {
        std::vector<std::string> found;
        for (const std::string& path : disk.files()) {
            if (path.find(part) != std::string::npos) found.push_back(path);
        }
        return found;
    }
    // How many chunks are in doubt; all others are as they were acknowledged.
    uint64_t check() {
        uint64_t doubtful = 0;
        for (uint64_t id = 1; id <= kChunks; ++id) {
            CAPTURE(id);
            if (store->doubt(ChunkId{id}) == Doubt::all) {
                ++doubtful;
                continue;
            }
            auto got = get(ChunkId{id}, 0, kBytes);
            REQUIRE(got.is_ok());
            REQUIRE(*got == newest[id]);
        }
        return doubtful;
    }
    Image image;
    std::map<uint64_t, Bytes> newest;
};

struct Damage {
    std::string name;
    std::function<void(Written&)> act;
};

const std::vector<Damage> kLogDamages = {
    {"deleted",
     [](Written& f) {
         for (const auto& path : f.files("/wal/")) REQUIRE(f.disk.remove(path).is_ok());
     }},
    {"emptied",
     [](Written& f) {
         for (const auto& path : f.files("/wal/")) put_back(f.disk, path, {});
     }},
    {"zeroed",
     [](Written& f) {
         for (const auto& path : f.files("/wal/")) {
             put_back(f.disk, path, Bytes(f.disk.content(path).size(), 0));
         }
     }},
    {"cut short",
     [](Written& f) {
         for (const auto& path : f.files("/wal/")) {
             Bytes bytes = f.disk.content(path);
             size_t end = bytes.size();
             while (end > 0 && bytes[end - 1] == 0) --end;
             if (end < 200'000) continue;  // not in use yet
             bytes.resize(end - 100'000);
             put_back(f.disk, path, bytes);
         }
     }},
    {"put back to an earlier state",
     [](Written& f) {
         for (const auto& path : f.files("/wal/")) REQUIRE(f.disk.remove(path).is_ok());
         for (const auto& [path, bytes] : f.image) {
             if (path.find("/wal/") != std::string::npos) put_back(f.disk, path, bytes);
         }
     }},
};

TEST_CASE("a log that lost what was synced puts every copy in doubt, over restarts") {
    Quiet quiet;
    for (const Damage& damage : kLogDamages) {
        CAPTURE(damage.name);
        Written f;
        damage.act(f);
        REQUIRE(f.open().is_ok());
        CHECK(f.check() == kChunks);
        CHECK(f.store->list(ChunkId{}, 100).front().doubt == Doubt::all);
        REQUIRE(f.power_cycle(1).is_ok());
        CHECK(f.check() == kChunks);
        // A copy that is made anew is not in doubt, nor what was filled from another member.
        REQUIRE(f.create(ChunkId{99}).is_ok());
        CHECK(f.store->doubt(ChunkId{99}) == Doubt::none);
        f.write(1, 3);
        WriteRecord record = f.named(ChunkId{1}, RecordKind::set_epoch);
        CHECK(f.apply(record).is_ok());
        CHECK(f.store->doubt(ChunkId{1}) == Doubt::all);
        record.whole = true;
        CHECK(f.apply(record).is_ok());
        CHECK(f.store->doubt(ChunkId{1}) == Doubt::none);
        REQUIRE(f.reopen().is_ok());
        CHECK(f.check() == kChunks - 1);
        REQUIRE(f.store->checkpoint_now().is_ok());
        REQUIRE(f.power_cycle(2).is_ok());
        CHECK(f.check() == kChunks - 1);
        CHECK(f.store->doubt(ChunkId{99}) == Doubt::none);
    }
}

const std::vector<std::string> kAnyDamage = {
    "deleted", "emptied", "zeroed", "flipped", "cut in half", "older"};

// False: there is no such state.
bool harm(Written& f, const std::string& path, const std::string& how) {
    Bytes bytes = f.disk.content(path);
    if (how == "older") {
        if (!f.image.contains(path) || f.image[path] == bytes) return false;
        bytes = f.image[path];
    } else if (bytes.empty()) {
        return how == "deleted" && f.disk.remove(path).is_ok();
    } else if (how == "emptied") {
        bytes.clear();
    } else if (how == "zeroed") {
        std::fill(bytes.begin(), bytes.end(), uint8_t{0});
    } else if (how == "flipped") {
        size_t end = bytes.size();
        while (end > 1 && bytes[end - 1] == 0) --end;
        for (size_t i = 0; i < 20; ++i) bytes[end * i / 20] ^= 16;
    } else if (how == "cut in half") {
        bytes.resize(bytes.size() / 2);
    }
    REQUIRE(f.disk.remove(path).is_ok());
    if (how != "deleted") put_back(f.disk, path, bytes);
    return true;
}

// One file at a time: whatever is served is what was acknowledged. The rest is refused, in doubt or
// known to be missing, so that it comes from other members; or the start fails and says what to do.
TEST_CASE("no damage of a single file makes old or wrong contents") {
    Quiet quiet;
    const std::vector<std::string> paths = Written().disk.files();
    int refused = 0;
    for (const std::string& path : paths) {
        for (const std::string& how : kAnyDamage) {
            CAPTURE(path);
            CAPTURE(how);
            Written f;
            if (!harm(f, path, how)) continue;
            const Status opened = f.open();
            INFO(opened.to_string());
            if (!opened.is_ok()) {
                ++refused;
                REQUIRE(path.find("/index/") != std::string::npos);
                REQUIRE(opened.to_string().find("re-replicate its chunks from the other chunkds") !=
                        std::string::npos);
                continue;
            }
            const bool small = path.find("/wal/") == std::string::npos &&
                               path.find("/index/") == std::string::npos &&
                               path.find("/home/") == std::string::npos;
            for (uint64_t id = 1; id <= kChunks; ++id) {
                CAPTURE(id);
                const ChunkId chunk{id};
                if (small) REQUIRE(f.store->doubt(chunk) == Doubt::none);
                if (!f.store->has(chunk) || f.store->doubt(chunk) == Doubt::all) continue;
                const auto got = f.get(chunk, 0, kBytes);
                if (!got.is_ok()) {
                    REQUIRE(!small);
                    REQUIRE((got.code() == Errc::corrupt || got.code() == Errc::not_found));
                    continue;
                }
                REQUIRE(*got == f.newest[id]);
            }
            // It goes on, and what it takes now is there after the next crash.
            REQUIRE(f.create(ChunkId{50}).is_ok());
            REQUIRE(f.put(ChunkId{50}, 0, pattern(kBytes, 50)).is_ok());
            REQUIRE(f.store->checkpoint_now().is_ok());
            REQUIRE(f.put(ChunkId{50}, 5000, pattern(10, 51)).is_ok());
            const Bytes expected = *f.get(ChunkId{50}, 0, kBytes);
            REQUIRE(f.power_cycle(3).is_ok());
            REQUIRE(*f.get(ChunkId{50}, 0, kBytes) == expected);
        }
    }
    CHECK(refused > 0);
    CHECK(refused < 8);
}

TEST_CASE(
    "a home file that lacks what only the log knows is there again, and its blocks are damaged") {
    Quiet quiet;
    Written f;
    REQUIRE(f.open().is_ok());
    REQUIRE(f.store->checkpoint_now().is_ok());
    const std::string home = f.files("/home/").back();
    const size_t before = f.disk.content(home).size();
    constexpr ChunkId kLarge{77};
    const Bytes piece = pattern(1 << 20, 3);
    REQUIRE(f.create(kLarge).is_ok());
    for (uint64_t i = 0; i < 6; ++i) REQUIRE(f.put(kLarge, i << 20, piece).is_ok());
    f.loop.run_for(2 * kSecond);  // the witness has told of them
    f.stop();
    Bytes bytes = f.disk.content(home);
    REQUIRE(bytes.size() > before);
    bytes.resize(before);
    put_back(f.disk, home, bytes);
    const Status opened = f.open();
    REQUIRE_MESSAGE(opened.is_ok(), opened.to_string());
    f.check();
    int damaged = 0;
    for (uint64_t i = 0; i < 6; ++i) {
        const auto got = f.get(kLarge, i << 20, piece.size());
        if (got.code() == Errc::corrupt)
            ++damaged;
        else
            CHECK(*got == piece);
        REQUIRE(f.put(kLarge, i << 20, piece).is_ok());
        CHECK(*f.get(kLarge, i << 20, piece.size()) == piece);
    }
    CHECK(damaged > 0);
}

TEST_CASE("one page of the log that goes bad is a loss, wherever it is") {
    Quiet quiet;
    int lost = 0;
    int corrupt = 0;
    for (uint64_t page = 0; page < 160; page += 3) {
        CAPTURE(page);
        Written f;
        REQUIRE(f.disk.flip_bit(f.files("/wal/").front(), page * 4096 + 70, 2));
        REQUIRE(f.open().is_ok());
        for (uint64_t id = 1; id <= kChunks; ++id) {
            if (f.store->doubt(ChunkId{id}) == Doubt::all) {
                ++lost;
                continue;
            }
            auto got = f.get(ChunkId{id}, 0, kBytes);
            if (!got.is_ok()) {
                REQUIRE(got.code() == Errc::corrupt);
                ++corrupt;
                continue;
            }
            REQUIRE(*got == f.newest[id]);
        }
    }
    CHECK(lost > 0);
    CHECK(corrupt > 0);
}

TEST_CASE("a batch that only a crash could have torn is as if it had never been written") {
    Quiet quiet;
    Written f;
    REQUIRE(f.open().is_ok());
    const Bytes before = f.newest[3];
    f.write(3, 5);  // and dies before the witness knows
    const Bytes log = f.disk.content(f.files("/wal/").front());
    f.stop();
    const auto at =
        std::search(log.begin(), log.end(), f.newest[3].begin(), f.newest[3].begin() + 64);
    REQUIRE(at != log.end());
    const auto offset = static_cast<uint64_t>(at - log.begin());
    REQUIRE(f.disk.flip_bit(f.files("/wal/").front(), offset + 5000, 1));
    REQUIRE(f.open().is_ok());
    CHECK(f.store->doubt(ChunkId{3}) == Doubt::none);
    CHECK(*f.get(ChunkId{3}, 0, kBytes) == before);
}

TEST_CASE("power cuts and kills are no loss") {
    Quiet quiet;
    for (uint64_t seed = 1; seed <= 40; ++seed) {
        CAPTURE(seed);
        Written f;
        REQUIRE(f.open().is_ok());
        for (uint64_t id = 1; id <= 4; ++id) f.write(id, seed);
        if (seed % 4 == 0) REQUIRE(f.store->checkpoint_now().is_ok());
        f.loop.run_for(seed % 3 * 300 * kMillisecond);
        ignore(f.submit(f.named(ChunkId{1}, RecordKind::set_epoch), {}), "may be lost");
        REQUIRE(f.power_cycle(seed).is_ok());
        CHECK(f.check() == 0);
    }
}

}  // namespace
}  // namespace lumeofs::store
