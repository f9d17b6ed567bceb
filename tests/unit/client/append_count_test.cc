// SPDX-License-Identifier: Apache-2.0
// Attr::appends, by which a reader knows that the bytes of a growing file are still the same.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

bool has_only_grown(const Attr& before, const Attr& after) {
    const uint32_t appends = after.appends - before.appends;
    return after.data_version == before.data_version + appends && after.size >= before.size;
}

struct GrowingFile {
    GrowingFile() {
        writer.start();
        reader.start();
        ino = writer.written("log", pattern(1, 3 * kInlineMax));
        writing = writer.open(ino)->handle;
        reading = reader.open(ino, 0)->handle;
    }
    uint64_t size() { return writer.getattr(ino, writing)->size; }
    void write(uint64_t offset, uint64_t length) {
        REQUIRE(writer.write(writing, offset, pattern(++writes, length)).is_ok());
    }
    // The read has the writer's changes committed.
    std::pair<Bytes, Attr> observe() {
        Bytes bytes = *reader.read(reading, 0, kMaxIoBytes);
        return {std::move(bytes), *reader.getattr(ino, reading)};
    }

    Cluster cluster;
    TestClient writer{cluster}, reader{cluster, 8};
    InodeId ino;
    HandleId writing = 0, reading = 0;
    uint64_t writes = 1;
};

TEST_CASE_FIXTURE(GrowingFile, "appends are counted, also across a change of the lease") {
    const Attr before = observe().second;
    for (int round = 0; round < 5; ++round) {
        write(size(), 100);
        if (round == 3)
            REQUIRE(writer.punch(writing, kFallocateKeepSize, size(), kMaxIoBytes).is_ok());
        if (round % 2 == 0) REQUIRE(writer.fsync(writing).is_ok());
        const Attr now = observe().second;
        CHECK(now.data_version > before.data_version);
        CHECK(has_only_grown(before, now));
    }
}

TEST_CASE_FIXTURE(GrowingFile,
                  "an overwrite of bytes whose commit is under way is no append (A9)") {
    const uint64_t end = size();
    write(end, 400);
    bool is_sent = false, is_synced = false;
    cluster.traffic.swallow = [&](const wire::MutationT& mutation) {
        return mutation.op.AsCommitWrite() != nullptr && !std::exchange(is_sent, true);
    };
    writer.vfs->fsync(writer.caller, writing, false, [&](const Status&) { is_synced = true; });
    REQUIRE(cluster.run_until([&] { return cluster.committed(ino).size == end + 400; }));
    const wire::AttrT before = cluster.committed(ino);
    REQUIRE(!is_synced);
    write(end + 200, 400);
    REQUIRE(writer.fsync(writing).is_ok());
    const wire::AttrT after = cluster.committed(ino);
    CHECK(after.data_version - before.data_version > after.appends - before.appends);
}

TEST_CASE_FIXTURE(GrowingFile, "a file that has only grown by the count has its earlier bytes") {
    Prng random(1);
    int unchanged = 0, changed = 0;
    for (int round = 0; round < 200; ++round) {
        CAPTURE(round);
        const auto [bytes, before] = observe();
        for (uint64_t left = random.between(1, 3); left > 0; --left) {
            const uint64_t end = size(), inside = end - random.between(1, 200);
            switch (random.below(10)) {
                case 0: write(inside, 400); break;
                case 1: REQUIRE(writer.truncate(ino, inside, writing).is_ok()); break;
                case 2:
                    REQUIRE(writer.punch(writing, kFallocateZeroRange, inside, 400).is_ok());
                    break;
                case 3: REQUIRE(writer.fsync(writing).is_ok()); break;
                case 4:
                    REQUIRE(writer.close(std::exchange(writing, 0)).is_ok());
                    writing = writer.open(ino)->handle;
                    break;
                default: write(end, 400);
            }
        }
        const auto [later, after] = observe();
        ++(has_only_grown(before, after) ? unchanged : changed);
        if (has_only_grown(before, after))
            CHECK(std::equal(bytes.begin(), bytes.end(), later.begin()));
    }
    CHECK(unchanged > 20);
    CHECK(changed > 20);
}

}  // namespace
}  // namespace lumeofs::client_test
